// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package reach explains whether network policy lets one pod connect to another. It reads the API server with the
// caller's permissions, and sends no packet.
package reach

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
)

// This file decides, for example, whether the pod web may connect to port 5432 of the pod db. Both are on the network
// lan, with 10.0.0.5 and 10.0.0.6. That pair of addresses is one path, and each of its two ends decides alone:
//
//   - No policy isolates web for egress, so its side is allowed.
//   - Two policies isolate db for ingress. One has a rule for web and port 5432, and the other has none. One matching
//     rule is enough, so this side is allowed too.
//
// If the rule selected namespaces by labels that the caller may not read, db's side would be unknown. A path is denied
// if either side is denied, and otherwise unknown if either side is unknown.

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
	Network string `json:"network"`
	// ToNetwork is set if the destination is on another network than the source.
	ToNetwork string `json:"toNetwork,omitempty"`
	From      string `json:"from"`
	To        string `json:"to"`
	// FromPod and ToPod are namespace/name, or empty for a host outside the cluster.
	FromPod string  `json:"fromPod,omitempty"`
	ToPod   string  `json:"toPod,omitempty"`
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
	// Rule names the first rule that allows the connection. NearestMiss describes one that almost allows it.
	Rule        string `json:"rule,omitempty"`
	NearestMiss string `json:"nearestMiss,omitempty"`
	// Note is the message of the condition PolicyEnforced, if that is false.
	Note string `json:"note,omitempty"`
}

// Explain answers for each network and IP family that both ends have. If they share no network, it answers for all
// pairs of their addresses. An end is [NAMESPACE/]POD or an address. The port is NUMBER[/PROTOCOL] or NAME[/PROTOCOL].
func (c Cluster) Explain(ctx context.Context, from, to, port string) ([]Path, error) {
	sources, sourceErr := c.read(ctx, from, to)
	targets, targetErr := c.read(ctx, to, from)
	if err := errors.Join(sourceErr, targetErr); err != nil {
		return nil, err
	}
	meaning, err := c.readNames(ctx, slices.Concat(sources, targets))
	if err != nil {
		return nil, err
	}
	var within, across [][2]endpoint
	for _, a := range endpoints(sources, targets) {
		for _, b := range endpoints(targets, sources) {
			switch {
			case a.addr.Is4() != b.addr.Is4():
			case a.Network == b.Network:
				within = append(within, [2]endpoint{a, b})
			default:
				across = append(across, [2]endpoint{a, b})
			}
		}
	}
	if len(within) == 0 {
		within = across
	}
	if len(within) == 0 {
		return nil, fmt.Errorf("%s and %s have no addresses of one IP family on the driver's interfaces", from, to)
	}
	var paths []Path
	for _, pair := range within {
		service, err := pair[1].parsePort(port)
		if err != nil {
			return nil, err
		}
		paths = append(paths, meaning.path(pair[0], pair[1], service))
	}
	return paths, nil
}

func (n names) path(a, b endpoint, to service) Path {
	p := Path{
		Network: a.Network, From: a.addr.String(), To: b.addr.String(), Verdict: Allowed,
		FromPod: path.Join(a.namespace, a.name), ToPod: path.Join(b.namespace, b.name),
		Egress: n.decide(netpolicy.Egress, a, b, to), Ingress: n.decide(netpolicy.Ingress, b, a, to),
	}
	if b.Network != a.Network {
		p.ToNetwork = b.Network
	}
	switch {
	case p.Egress.Verdict == Denied || p.Ingress.Verdict == Denied:
		p.Verdict = Denied
	case p.Egress.Verdict == Unknown || p.Ingress.Verdict == Unknown:
		p.Verdict = Unknown
	}
	return p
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

// endpoints returns the addresses of the ends. An outside host counts as present on each network of the other ends.
func endpoints(ends, others []*end) (all []endpoint) {
	for _, e := range ends {
		for _, d := range e.devices {
			for _, addr := range d.Addresses {
				all = append(all, endpoint{e, d, addr})
			}
		}
		for _, other := range others {
			for _, d := range other.devices {
				if e.outside.IsValid() && !slices.ContainsFunc(all, func(o endpoint) bool { return o.Network == d.Network }) {
					all = append(all, endpoint{e, claimdevices.Device{Network: d.Network}, e.outside})
				}
			}
		}
	}
	return all
}

func (n names) decide(d netpolicy.Direction, self, peer endpoint, to service) Side {
	switch {
	case self.claimsHidden:
		return Side{Verdict: Unknown, Reason: "you may not read all pods and claims, and the address may belong to a pod"}
	case self.outside.IsValid():
		return Side{Verdict: Allowed, Reason: "no pod has the address, so it is taken for a host outside the cluster"}
	case self.Pod == peer.Pod:
		return Side{Verdict: Allowed, Reason: "a pod can always reach itself"}
	case self.Network == "":
		return Side{Verdict: Allowed, Reason: "the device is on no network, so no policy applies", Note: self.PolicyProblem.Message}
	case self.Attached && self.Interface == "":
		return Side{Verdict: Allowed, Reason: "the device has no kernel interface, so nothing is filtered"}
	case self.PolicyProblem.Reason == netpolicy.ReasonAddressHeld, self.PolicyProblem.Reason == netpolicy.ReasonBridgeBlocked:
		return Side{Verdict: Denied, Reason: "the agent blocks the interface", Note: self.PolicyProblem.Message}
	case self.lacksCRD:
		return Side{Verdict: Allowed, Reason: "the cluster has no CRD for MultiNetworkPolicy, so no policy exists"}
	case self.policiesHidden:
		return Side{Verdict: Unknown, Reason: "you may not list the MultiNetworkPolicies of namespace " + self.namespace}
	}
	side := n.byPolicies(d, self, peer, to)
	if n.hidden && len(side.Policies) > 0 {
		side.Reason += ", as far as the pods' claims show which network a policy names"
	}
	side.Note = self.PolicyProblem.Message
	if agentMayDiffer(self.PolicyProblem.Reason, side) {
		side.Verdict = Unknown
	}
	return side
}

// agentMayDiffer reports whether, with this problem, the agent's rules may decide otherwise than the policies do.
func agentMayDiffer(reason string, byPolicies Side) bool {
	switch reason {
	case netpolicy.ReasonRulesOutdated:
		return true
	case netpolicy.ReasonBridgeNotFiltered:
		return byPolicies.Verdict == Denied
	case netpolicy.ReasonPolicyRefused:
		return byPolicies.Verdict == Allowed && len(byPolicies.Policies) > 0
	default:
		return false
	}
}

// byPolicies runs the code of the operator and the agent on each policy alone.
func (n names) byPolicies(d netpolicy.Direction, self, peer endpoint, to service) Side {
	// Selectors match only on the networks that admit the policy's namespace.
	mayBeClosed := (n.hidden || self.labelsHidden) && peer.Network != self.Network && peer.namespace != self.namespace
	members := map[string]netpolicy.Network{}
	if !peer.outside.IsValid() {
		pods := map[netip.Addr]netpolicy.Pod{peer.addr: peer.pod}
		members[peer.Network] = netpolicy.Network{
			Namespaces: []netpolicy.Namespace{{Name: peer.namespace, Labels: peer.labels, Pods: pods}},
			Admits: func(string) bool {
				return mayBeClosed || peer.namespace == self.namespace || netpolicy.Selects(n.networks[peer.Network], self.labels)
			},
		}
	}
	deciding := map[Verdict][]string{}
	search := ruleSearch{direction: d, self: self, peer: peer, to: to}
	for _, scope := range netpolicy.NewScope(self.policies, self.Network, n.attachments).Each() {
		peers, _ := scope.Peers(members) // a refused scope has rules that allow nothing
		rules, _ := scope.Rules(self.pod, peers)
		policy := scope.Policies[0]
		verdict := Denied
		switch {
		case !rules[d].Isolated:
			continue
		case peer.labelsHidden && policy.ReadsNamespaceLabels(d),
			mayBeClosed && len(peers) > 0 && rules[d].Allows(peer.addr, to.protocol, to.port):
			verdict = Unknown
		case rules[d].Allows(peer.addr, to.protocol, to.port):
			verdict = Allowed
		case peer.claimsHidden && policy.SelectsPeers(d):
			verdict = Unknown
		}
		if verdict != Unknown {
			search.examine(scope, members)
		}
		deciding[verdict] = append(deciding[verdict], policy.Namespace+"/"+policy.Name)
	}
	switch {
	case len(deciding[Allowed]) > 0:
		return Side{Verdict: Allowed, Policies: deciding[Allowed], Reason: "a rule matches", Rule: search.allowing}
	case len(deciding[Unknown]) > 0:
		reason := "you may not read the labels of namespace " + peer.namespace
		if peer.claimsHidden || (mayBeClosed && !peer.labelsHidden) {
			reason = "a selector may match the other end"
		}
		return Side{Verdict: Unknown, Policies: deciding[Unknown], Reason: reason}
	case len(deciding[Denied]) > 0:
		nearestMiss := search.forPeer
		if nearestMiss == "" {
			nearestMiss = search.forPort
		}
		return Side{
			Verdict: Denied, Policies: deciding[Denied], Reason: "the pod is isolated and no rule matches",
			NearestMiss: nearestMiss,
		}
	default:
		return Side{Verdict: Allowed, Reason: "no policy isolates the pod"}
	}
}
