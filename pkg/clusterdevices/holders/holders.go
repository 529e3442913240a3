// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package holders says which pod has the address of each Service, and why an address does not move.
package holders

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Service is a Service that has addresses on a network.
type Service struct {
	Namespace string   `json:"namespace"`
	Name      string   `json:"name"`
	Network   string   `json:"network"`
	Addresses []string `json:"addresses"`
	// Holder has the addresses, and Standby would take them next.
	Holder  Pod `json:"holder,omitzero"`
	Standby Pod `json:"standby,omitzero"`
	// Trouble says why no ready pod has the addresses, or why the standby cannot protect them.
	Trouble advice.Advice `json:"trouble,omitzero"`
	Blame   Blame         `json:"-"`
	// UnreadySince is zero while the holder is ready.
	UnreadySince time.Time `json:"-"`
}

// Pod is in the namespace of its Service.
type Pod struct {
	Name string `json:"name"`
	Node string `json:"node"`
}

// String returns the pod with its node.
func (p Pod) String() string {
	if p.Name == "" {
		return "no pod"
	}
	return "pod " + p.Name + " on " + p.Node
}

// Blame is where the cause of a [Service.Trouble] lies.
type Blame int

const (
	// OnService means that the Service's owner can correct it.
	OnService Blame = iota + 1
	// OnAgent means that an agent has not done its step of a move.
	OnAgent
	// OnWiring means that two nodes or pods do not reach each other. A ready pod has the addresses.
	OnWiring
)

// Read returns the Services for which wanted is true, sorted by namespace and name.
func Read(ctx context.Context, read *reader.Reader, wanted func(Service) bool) ([]Service, error) {
	var all []Service
	err := read.ServiceAddresses(ctx, func(a *v2alpha1.CiliumNetworkDriverAddress) {
		// The object of a Service's second address has no status.
		if s := serviceOf(a); len(s.Addresses) > 0 && wanted(s) {
			all = append(all, s)
		}
	})
	slices.SortFunc(all, func(a, b Service) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return all, err
}

func serviceOf(a *v2alpha1.CiliumNetworkDriverAddress) Service {
	status := a.Status
	s := Service{
		Namespace: a.Spec.Namespace, Name: a.Spec.Service, Network: a.Spec.Network, Addresses: status.Addresses,
		Holder: Pod{status.Holder.Name, status.Holder.Node}, Standby: Pod{status.Standby.Name, status.Standby.Node},
		UnreadySince: status.UnreadySince.Time,
	}
	switch {
	case !status.Holder.Exists():
		s.judgeFree(status)
	case status.LeaveReason != "":
		s.judgeUnready(status)
	default:
		s.judgeStandby(status)
	}
	return s
}

// Subject names the addresses and their Service.
func (s *Service) Subject() string {
	return fmt.Sprintf("%s of Service %s/%s", strings.Join(s.Addresses, " and "), s.Namespace, s.Name)
}

func (s *Service) blame(b Blame, fix, format string, args ...any) {
	s.Blame = b
	s.Trouble = advice.Advice{Cause: fmt.Sprintf(format, args...), Fix: fix}
}

func checkAgent(node string) string {
	return "check that the agent of node " + node + " runs and reaches the API server"
}

const makeReady = "make a pod of the Service ready on the network; its events name any pod that cannot have the address"

func (s *Service) judgeFree(status serviceaddress.Status) {
	switch {
	case status.Obstacle != "":
		obstacle := advice.Split(status.Obstacle, "read the events of the Service")
		s.blame(OnService, obstacle.Fix, "no pod can take %s: %s", s.Subject(), obstacle.Cause)
	case status.Standby.Exists():
		s.blame(OnAgent, checkAgent(s.Standby.Node), "%s has not taken %s", s.Standby, s.Subject())
	default:
		s.blame(OnService, makeReady, "no pod has %s, because none is ready", s.Subject())
	}
}

func (s *Service) judgeUnready(status serviceaddress.Status) {
	stays := fmt.Sprintf("%s stays with %s although %s", s.Subject(), s.Holder, serviceaddress.Explain(status.LeaveReason))
	switch {
	case serviceaddress.MustLeave(status) || status.Handshake == v2alpha1.HandshakeRefused:
		s.blame(OnAgent, checkAgent(s.Holder.Node)+"; the address also moves once that pod stops answering",
			"%s, because its agent has not given it up, and two pods must not answer", stays)
	case status.Standby.Exists():
		s.blame(OnAgent, checkAgent(s.Standby.Node), "%s, because the agent of %s has not accepted it", stays, s.Standby)
	default:
		s.blame(OnService, makeReady, "%s, because no other pod is ready", stays)
	}
}

func (s *Service) judgeStandby(status serviceaddress.Status) {
	checkPorts := "check that the switch ports of both nodes carry the network: kubectl ndev connectivity " + s.Network
	switch {
	case status.Handshake == v2alpha1.HandshakeRefused:
		s.blame(OnWiring, checkPorts, "%s cannot reach %s, which has %s, and may not replace it", s.Standby, s.Holder, s.Subject())
	case status.Handshake == v2alpha1.HandshakeCutOff:
		s.blame(OnWiring, checkPorts, "%s reaches neither its gateway nor %s, which has %s, and cannot replace it",
			s.Standby, s.Holder, s.Subject())
	case len(status.FormerNodes) > 0:
		node := status.FormerNodes[0]
		s.blame(OnWiring, checkAgent(node)+", or delete that Node if it is gone for good; "+
			"if the agent's log says that a device stays in its pod, delete that pod",
			"node %s has lost %s while it was silent, and may still answer for it", node, s.Subject())
	}
}
