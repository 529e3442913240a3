// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package netpolicy defines what MultiNetworkPolicies mean, for the agent, the operator and kubectl ndev.
//
//	Parse        reads one policy
//	Attachments  decides which networks a policy names
//	NewScope     collects the policies of one namespace for one network, and applies the limits
//	Scope.Peers  resolves their selectors to addresses; the operator stores the result in peer sets
//	Scope.Rules  computes what one pod may do; the agent installs the result
//
// Whatever is invalid, too large or not resolved yet still isolates the selected pods, and allows nothing.
package netpolicy

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/problem"
)

// Kind and Resource identify MultiNetworkPolicy in the API.
var (
	Kind     = schema.GroupVersionKind{Group: "k8s.cni.cncf.io", Version: "v1beta1", Kind: "MultiNetworkPolicy"}
	Resource = Kind.GroupVersion().WithResource("multi-networkpolicies")
)

// ForAnnotation lists the networks of a policy, separated by commas.
const ForAnnotation = "k8s.v1.cni.cncf.io/policy-for"

// maxFor limits the entries of [ForAnnotation].
const maxFor = 64

// The condition of a device in its claim's status, and its reasons. Only ReasonEnforced makes it true.
const (
	ConditionPolicyEnforced = "PolicyEnforced"

	ReasonEnforced          = "Enforced"
	ReasonBypassable        = "Bypassable"
	ReasonPolicyRefused     = "PolicyRefused"
	ReasonAddressHeld       = "AddressHeld"
	ReasonRulesOutdated     = "RulesOutdated"
	ReasonNotEnforced       = "NotEnforced"
	ReasonBridgeNotFiltered = "BridgeNotFiltered"
	ReasonBridgeBlocked     = "BridgeBlocked"
)

// IsolatedBy precedes the names of the policies that select the pod, in the message of the condition.
const IsolatedBy = "the pod is isolated by "

// Direction is the direction of a connection, as seen from the selected pod.
type Direction int

// The directions are the indexes of arrays.
const (
	Ingress Direction = iota
	Egress
	Directions
)

func (d Direction) String() string {
	if d == Ingress {
		return "ingress"
	}
	return "egress"
}

// Policy is a parsed MultiNetworkPolicy.
type Policy struct {
	Namespace, Name string
	// For holds the entries of [ForAnnotation].
	For []string
	// Invalid is the reason why the policy allows nothing, or nil.
	Invalid error

	// forKey identifies the entries of For.
	forKey   string
	pods     labels.Selector
	isolates [Directions]bool
	rules    [Directions][]rule
	// size is the policy's share of [MaxSize].
	size int
}

// rule allows each of its peers on each of its ports.
type rule struct {
	peers []peer
	ports []PortRange
	// named holds port names, as keys of [NamedPorts].
	named []string
}

// peer has either a selector or a block.
type peer struct {
	selector *selector
	block    *netipx.IPSet
}

// Parse reads a policy. If it cannot tell which pods or directions an invalid policy means, the policy isolates all.
func Parse(object *unstructured.Unstructured) *Policy {
	p := &Policy{
		Namespace: object.GetNamespace(), Name: object.GetName(),
		pods: labels.Everything(), isolates: [Directions]bool{true, true}, size: 1,
	}
	forErr := p.readFor(object.GetAnnotations()[ForAnnotation])
	p.forKey = digest(fmt.Sprintf("%q", slices.Sorted(slices.Values(p.For))))
	var spec networkingv1.NetworkPolicySpec
	raw, err := json.Marshal(object.Object["spec"])
	if err == nil {
		err = json.Unmarshal(raw, &spec)
	}
	if err == nil {
		err = p.read(spec)
	}
	p.Invalid = err
	if err == nil {
		p.Invalid = forErr
	}
	if p.Invalid != nil || p.size > MaxSize {
		p.rules = [Directions][]rule{} // It allows nothing, so its rules need no memory.
	}
	return p
}

// Size returns the policy's share of [MaxSize].
func (p *Policy) Size() int { return p.size }

// readFor keeps each entry once, and at most maxFor, because each pod is compared with each entry.
func (p *Policy) readFor(annotation string) error {
	for entry := range strings.FieldsSeq(strings.ReplaceAll(annotation, ",", " ")) {
		switch {
		case slices.Contains(p.For, entry):
		case len(p.For) == maxFor:
			return problem.Errorf("the annotation %s names more than %d networks, and the others have no effect", ForAnnotation, maxFor).
				Fix("divide them among several policies")
		default:
			p.For = append(p.For, strings.Clone(entry))
		}
	}
	return nil
}

func (p *Policy) read(spec networkingv1.NetworkPolicySpec) error {
	pods, err := metav1.LabelSelectorAsSelector(&spec.PodSelector)
	if err != nil {
		return fmt.Errorf("spec.podSelector: %w", err)
	}
	p.pods = pods
	defaulted := len(spec.PolicyTypes) == 0
	isolates := [Directions]bool{Ingress: defaulted, Egress: defaulted && len(spec.Egress) > 0}
	for i, written := range spec.PolicyTypes {
		d := slices.Index([]string{Ingress.String(), Egress.String()}, strings.ToLower(string(written)))
		if d < 0 {
			return fmt.Errorf("spec.policyTypes[%d]: %.64q is neither Ingress nor Egress", i, written)
		}
		isolates[d] = true
	}
	p.isolates = isolates
	for i, r := range spec.Ingress {
		if err := p.addRule(Ingress, "from", r.From, r.Ports); err != nil {
			return fmt.Errorf("spec.ingress[%d].%w", i, err)
		}
	}
	for i, r := range spec.Egress {
		if err := p.addRule(Egress, "to", r.To, r.Ports); err != nil {
			return fmt.Errorf("spec.egress[%d].%w", i, err)
		}
	}
	return nil
}

func (p *Policy) addRule(d Direction, field string, peers []networkingv1.NetworkPolicyPeer,
	ports []networkingv1.NetworkPolicyPort) error {
	if !p.isolates[d] {
		return nil
	}
	var r rule
	p.size += max(len(peers), 1) * max(len(ports), 1)
	for i, written := range peers {
		if written.IPBlock != nil {
			p.size += len(written.IPBlock.Except)
		}
		parsed, err := parsePeer(written)
		if err != nil {
			return fmt.Errorf("%s[%d]: %w", field, i, err)
		}
		if s := parsed.selector; s != nil {
			s.remoteKey = digest(s.key + p.forKey)
		}
		r.peers = append(r.peers, parsed)
	}
	if len(peers) == 0 {
		var all netipx.IPSetBuilder
		all.Complement()
		block, _ := all.IPSet() // only invalid input is an error
		r.peers = []peer{{block: block}}
	}
	for i, written := range ports {
		if err := r.addPort(written); err != nil {
			return fmt.Errorf("ports[%d].%w", i, err)
		}
	}
	if len(ports) == 0 {
		r.ports = []PortRange{{Protocol: AnyProtocol}}
	}
	p.rules[d] = append(p.rules[d], r)
	return nil
}

func parsePeer(written networkingv1.NetworkPolicyPeer) (peer, error) {
	selects := written.PodSelector != nil || written.NamespaceSelector != nil
	if selects == (written.IPBlock != nil) {
		return peer{}, errors.New("set either ipBlock, or podSelector and/or namespaceSelector")
	}
	if selects {
		s, err := parseSelector(written.NamespaceSelector, written.PodSelector)
		return peer{selector: s}, err
	}
	var builder netipx.IPSetBuilder
	for i, text := range append([]string{written.IPBlock.CIDR}, written.IPBlock.Except...) {
		prefix, err := netip.ParsePrefix(text)
		if addr, notAddr := netip.ParseAddr(text); notAddr == nil {
			prefix, err = addr.Prefix(addr.BitLen())
		}
		switch {
		case err != nil || prefix.Addr().Is4In6():
			return peer{}, fmt.Errorf("ipBlock: %.64q is not a CIDR such as 192.0.2.0/24", text)
		case i == 0:
			builder.AddPrefix(prefix.Masked())
		default:
			builder.RemovePrefix(prefix.Masked())
		}
	}
	block, err := builder.IPSet()
	return peer{block: block}, err
}

func (r *rule) addPort(written networkingv1.NetworkPolicyPort) error {
	protocol, err := ParseProtocol(string(ptr.Deref(written.Protocol, "")))
	if err != nil {
		return fmt.Errorf("protocol: %w", err)
	}
	text := written.Port.String()
	first, notNumber := strconv.Atoi(text)
	last := int(ptr.Deref(written.EndPort, int32(first)))
	switch {
	case notNumber != nil && written.EndPort != nil:
		return errors.New("endPort: requires a port number")
	case written.Port == nil:
		r.ports = append(r.ports, PortRange{protocol, 0, math.MaxUint16})
	case len(validation.IsValidPortName(text)) == 0:
		r.named = append(r.named, PortKey(protocol, text))
	case first < 1 || first > math.MaxUint16:
		return fmt.Errorf("port: %.64q is neither in 1..65535 nor a port name", text)
	case last < first || last > math.MaxUint16:
		return fmt.Errorf("endPort: %d is not in %d..65535", last, first)
	default:
		r.ports = append(r.ports, PortRange{protocol, uint16(first), uint16(last)})
	}
	return nil
}

// ParseProtocol accepts TCP, UDP and SCTP in any case. The default is TCP.
func ParseProtocol(text string) (corev1.Protocol, error) {
	switch protocol := cmp.Or(corev1.Protocol(strings.ToUpper(text)), corev1.ProtocolTCP); protocol {
	case corev1.ProtocolTCP, corev1.ProtocolUDP, corev1.ProtocolSCTP:
		return protocol, nil
	}
	return "", fmt.Errorf("%.64q is not TCP, UDP or SCTP", text)
}

// Selects reports whether the policy selects a pod of its own namespace.
func (p *Policy) Selects(pod Pod) bool { return p.pods.Matches(pod.Labels) }
