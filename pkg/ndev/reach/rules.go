// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package reach

import (
	"fmt"
	"math"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// ruleSearch finds the rule that allows a connection, or that comes nearest.
type ruleSearch struct {
	direction  netpolicy.Direction
	self, peer endpoint
	to         service
	// allowing allows the connection, forPeer allows its peer on other ports, and forPort its port for other peers.
	allowing, forPeer, forPort string
}

// examine tries each rule of a scope that has one policy.
func (s *ruleSearch) examine(scope netpolicy.Scope, members map[string]netpolicy.Network) {
	server := s.self.pod
	if s.direction == netpolicy.Egress {
		server = s.peer.pod
	}
	for n, rule := range scope.EachRule(s.direction) {
		policy := rule.Policies[0]
		name := fmt.Sprintf("spec.%s[%d] of %s/%s", s.direction, n, policy.Namespace, policy.Name)
		peers, _ := rule.Peers(members) // a refused scope has rules that allow nothing
		rules, _ := rule.Rules(s.self.pod, peers)
		switch filter := rules[s.direction]; {
		case filter.Allows(s.peer.addr, s.to.protocol, s.to.port):
			setOnce(&s.allowing, name)
		case len(filter.PortsFor(s.peer.addr)) > 0:
			setOnce(&s.forPeer, name+" allows this peer, but only on "+describePorts(filter.PortsFor(s.peer.addr)))
		case policy.HasPort(s.direction, server, s.to.protocol, s.to.port):
			setOnce(&s.forPort, name+" allows this port, but only for other peers")
		}
	}
}

func setOnce(text *string, value string) {
	if *text == "" {
		*text = value
	}
}

func describePorts(ports []netpolicy.PortRange) string {
	var texts []string
	for _, r := range ports {
		switch {
		case r.First == r.Last:
			texts = append(texts, fmt.Sprintf("%d/%s", r.First, r.Protocol))
		case r.First == 0 && r.Last == math.MaxUint16:
			texts = append(texts, string(r.Protocol))
		default:
			texts = append(texts, fmt.Sprintf("%d-%d/%s", r.First, r.Last, r.Protocol))
		}
	}
	return advice.Some(texts)
}
