// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serviceaddress

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func podOn(name, node string) Pod {
	return Pod{AddressOwner: v2alpha1.AddressOwner{Name: name, UID: name}, Node: node}
}

func TestChoiceOfStandby(t *testing.T) {
	holder := podOn("holder", "node1")
	newest := podOn("newest", "node1")
	elsewhere := podOn("elsewhere", "node2")
	addresses := []string{"10.0.0.53"}
	service := Service{Now: time.Unix(1000, 0), Addresses: addresses, Pods: []Candidate{
		{podOn("unready", "node3"), v2alpha1.MovePodUnready}, {Pod: newest}, {Pod: elsewhere}, {Pod: holder},
	}}

	s, again := Plan(Status{Addresses: addresses, Holder: holder}, service)
	require.Equal(t, elsewhere, s.Standby, "only a pod on another node replaces a dead node")
	require.Zero(t, again)

	service.Pods[3].Flaw = v2alpha1.MovePodTerminating
	s, again = Plan(s, service)
	require.Equal(t, newest, s.Standby, "a planned move prefers the newest ready pod")

	service.Now = again
	s, _ = Plan(s, service)
	require.Equal(t, elsewhere, s.Standby, "the agent of the newest pod has not answered")
	require.Equal(t, holder, s.Holder)
}

func TestGoneNodeLosesItsPart(t *testing.T) {
	held := Status{Addresses: []string{"10.0.0.53"}, Holder: podOn("a", "node1"), FormerNodes: []string{"node2"}}
	s, _ := Plan(held, Service{})
	require.True(t, MayBeInUse(s))
	s, _ = Plan(held, Service{GoneNodes: []string{"node1", "node2"}})
	require.False(t, MayBeInUse(s))
}
