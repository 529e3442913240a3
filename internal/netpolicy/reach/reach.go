// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package reach explains whether network policy lets one pod connect to another. It reads the API server with the
// caller's permissions, and sends no packet.
package reach

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/internal/claimdevices"
	"github.com/cilium/networkdriver/internal/netpolicy"
)

// Verdict is the answer for one end or for both.
type Verdict string

const (
	// Allowed means that no policy stops the connection.
	Allowed Verdict = "allowed"
	// Denied means that the rules drop the connection.
	Denied Verdict = "denied"
	// Unknown means that the answer depends on something that the caller cannot see.
	Unknown Verdict = "unknown"
)

// Path is the answer for one pair of addresses.
type Path struct {
	Network string  `json:"network"`
	From    string  `json:"from"`
	To      string  `json:"to"`
	Verdict Verdict `json:"verdict"`
	Egress  Side    `json:"egress"`
	Ingress Side    `json:"ingress"`
}

// Side is the decision of one end.
type Side struct {
	Verdict Verdict `json:"verdict"`
	Reason  string  `json:"reason"`
	// Policies allow the connection, or otherwise isolate the pod.
	Policies []string `json:"policies,omitempty"`
	// Note is the message of the condition PolicyEnforced, if that is false.
	Note string `json:"note,omitempty"`
}

// Explain answers for each network and IP family that both ends have. An end is [NAMESPACE/]POD or the address of a host
// outside the cluster. The port is NUMBER[/PROTOCOL] or NAME[/PROTOCOL].
func (c Cluster) Explain(ctx context.Context, from, to, port string) ([]Path, error) {
	source, sourceErr := c.read(ctx, from)
	target, targetErr := c.read(ctx, to)
	if err := errors.Join(sourceErr, targetErr); err != nil {
		return nil, err
	}
	service, err := target.parsePort(port)
	if err != nil {
		return nil, err
	}
	var paths []Path
	for _, a := range source.addresses(target) {
		for _, b := range target.addresses(source) {
			if a.Network != b.Network || a.addr.Is4() != b.addr.Is4() {
				continue
			}
			p := Path{
				Network: a.Network, From: a.addr.String(), To: b.addr.String(), Verdict: Allowed,
				Egress: decide(netpolicy.Egress, a, b, service), Ingress: decide(netpolicy.Ingress, b, a, service),
			}
			for _, v := range []Verdict{Unknown, Denied} {
				if p.Egress.Verdict == v || p.Ingress.Verdict == v {
					p.Verdict = v
				}
			}
			paths = append(paths, p)
		}
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("%s and %s have no addresses of one IP family on a common network; "+
			"for a routed connection, give one end as an address", from, to)
	}
	return paths, nil
}

type service struct {
	protocol corev1.Protocol
	port     uint16
}

func (e *end) parsePort(text string) (service, error) {
	name, written, _ := strings.Cut(text, "/")
	protocol, err := netpolicy.ParseProtocol(written)
	if err != nil {
		return service{}, fmt.Errorf("port: %w; write 80 or 53/UDP", err)
	}
	number, err := strconv.ParseUint(name, 10, 16)
	if err != nil {
		number = uint64(e.pod.Ports[netpolicy.PortKey(protocol, name)])
	}
	if number == 0 {
		return service{}, fmt.Errorf("port: %q is neither in 1..65535 nor a %s port of the destination", name, protocol)
	}
	return service{protocol, uint16(number)}, nil
}

// endpoint is one address of an end.
type endpoint struct {
	*end
	claimdevices.Device
	addr netip.Addr
}

// addresses returns the end's addresses. An outside host counts as present on each network of the other end.
func (e *end) addresses(other *end) (all []endpoint) {
	for _, d := range e.devices {
		for _, addr := range d.Addresses {
			all = append(all, endpoint{e, d, addr})
		}
	}
	for _, d := range other.devices {
		if e.outside.IsValid() && !slices.ContainsFunc(all, func(o endpoint) bool { return o.Network == d.Network }) {
			all = append(all, endpoint{e, claimdevices.Device{Network: d.Network}, e.outside})
		}
	}
	return all
}

func decide(d netpolicy.Direction, self, peer endpoint, to service) Side {
	switch {
	case self.outside.IsValid():
		return Side{Verdict: Allowed, Reason: "the address is taken for a host outside the cluster"}
	case self.Pod == peer.Pod:
		return Side{Verdict: Allowed, Reason: "a pod can always reach itself"}
	case self.Policy == nil:
		return Side{Verdict: Allowed, Reason: "the network enforced no policy when the pod joined it"}
	case self.Attached && self.Interface == "":
		return Side{Verdict: Allowed, Reason: "the device has no kernel interface, so nothing is filtered"}
	case self.PolicyProblem.Reason == netpolicy.ReasonAddressHeld:
		return Side{Verdict: Denied, Reason: self.PolicyProblem.Message}
	case self.policiesHidden:
		return Side{Verdict: Unknown, Reason: "you may not list the MultiNetworkPolicies of namespace " + self.namespace}
	}
	side := byPolicies(d, self, peer, to)
	side.Note = self.PolicyProblem.Message
	// The agent's rules then differ from what the policies ask for.
	if reason := self.PolicyProblem.Reason; reason == netpolicy.ReasonRulesOutdated ||
		reason == netpolicy.ReasonPolicyRefused && side.Verdict == Allowed && len(side.Policies) > 0 {
		side.Verdict = Unknown
	}
	return side
}

// byPolicies runs the code of the operator and the agent on each policy alone.
func byPolicies(d netpolicy.Direction, self, peer endpoint, to service) Side {
	var members []netpolicy.Namespace
	if !peer.outside.IsValid() {
		pods := map[netip.Addr]netpolicy.Pod{peer.addr: peer.pod}
		members = []netpolicy.Namespace{{Name: peer.namespace, Labels: peer.labels, Pods: pods}}
	}
	names := map[Verdict][]string{}
	for _, scope := range netpolicy.NewScope(self.policies, self.Network, self.Policy.Attachments).Each() {
		peers, _ := scope.Peers(members) // a refused scope has rules that allow nothing
		rules, _ := scope.Rules(self.pod, peers)
		policy, verdict := scope.Policies[0], Denied
		switch {
		case !rules[d].Isolated:
			continue
		case peer.labelsHidden && policy.ReadsNamespaceLabels(d):
			verdict = Unknown
		case rules[d].Allows(peer.addr, to.protocol, to.port):
			verdict = Allowed
		}
		names[verdict] = append(names[verdict], policy.Namespace+"/"+policy.Name)
	}
	for _, side := range []Side{
		{Verdict: Allowed, Reason: "a rule matches"},
		{Verdict: Unknown, Reason: "you may not read the labels of namespace " + peer.namespace},
		{Verdict: Denied, Reason: "the pod is isolated and no rule matches"},
	} {
		if side.Policies = names[side.Verdict]; len(side.Policies) > 0 {
			return side
		}
	}
	return Side{Verdict: Allowed, Reason: "no policy isolates the pod"}
}
