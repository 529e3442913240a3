// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodepath

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// newUnprobedPod returns a pod whose network has duplicate address detection.
func (s *site) newUnprobedPod(addresses ...string) *tables.DRAAllocation {
	row := s.newPod(addresses...)
	row.Config.Joined.Detection = ""
	return row
}

func probed(row *tables.DRAAllocation, conflicts string) *tables.DRAAllocation {
	return row.With(func(r *tables.DRAAllocation) {
		r.Probe = tables.ProbeResult{Conflicts: conflicts, Decided: r.ProbeSubject()}
	})
}

// unlocated returns the row as an agent restores it from the journal.
func unlocated(row *tables.DRAAllocation) *tables.DRAAllocation {
	return row.With(func(r *tables.DRAAllocation) {
		r.State = tables.StateUnlocated
		r.Attachment = nil
		r.Probe = tables.ProbeResult{}
	})
}

func (s *site) restartAgent() {
	s.reconciler = &Reconciler{Logger: s.reconciler.Logger, Remarks: s, Sysctls: s.reconciler.Sysctls}
}

func TestNodeKeepsItsConnectionToHostWithThePodsAddress(t *testing.T) {
	s := newSite(t, types.DeviceManagerTypeMacvlan)
	s.ip(s.lan, "address add "+pod4+"/24 dev switch")
	toServer := s.keepOpen(s.node, s.lan, pod4)
	row := s.newUnprobedPod(pod4+"/24", pod6+"/64")
	skipped := row.With(func(r *tables.DRAAllocation) { r.Probe.Skipped = "it has no carrier" })
	// The pod starts, the conflict is found, the agent restarts, and its first probe fails.
	for i, state := range []*tables.DRAAllocation{row, probed(row, "the server"), unlocated(row), row, skipped} {
		s.pass(state)
		require.Empty(t, s.routed(), i)
		toServer()
	}
	require.Contains(t, s.events[len(s.events)-1], "it has no carrier")
}

func TestRemarkLastsAsLongAsItsCause(t *testing.T) {
	s := newSite(t, types.DeviceManagerTypeMacvlan)
	row := s.newPod(pod4 + "/24")
	s.mustPass(row)
	s.ip(s.node, "address delete "+node4+"/24 dev nic")
	require.False(t, s.pass(row))
	require.Contains(t, s.remarks["pod1"], "it has no address in that subnet on nic")

	s.restartAgent()
	s.pass(unlocated(row))
	require.NotEmpty(t, s.remarks["pod1"], "the agent knows nothing new yet")
	s.pass(row)
	require.Len(t, s.events, 1)

	s.ip(s.node, "address add "+node4+"/24 dev nic")
	s.mustPass(row)
	require.Empty(t, s.remarks["pod1"])
}

func TestRouteWaitsForProbe(t *testing.T) {
	s := newSite(t, types.DeviceManagerTypeMacvlan)
	row := s.newUnprobedPod(pod4 + "/24")
	s.mustPass(row)
	require.Empty(t, s.routed())
	s.mustPass(probed(row, ""))
	require.Equal(t, node4, s.connect(s.node, row.Attachment.NetNS, pod4))
}

func TestRestartKeepsPaths(t *testing.T) {
	forBothKinds(t, func(s *site) {
		row := s.newUnprobedPod(pod4+"/24", pod6+"/64")
		s.mustPass(unlocated(row))
		require.Empty(s, s.routed(), "a device that is not found gets no route")

		// The routers have given the IPv6 address, so the journal does not have it.
		row.Config.Joined.Addresses = row.Config.Joined.Addresses[:1]
		row.Config.Joined.SLAAC = &types.SLAAC{InterfaceID: netip.MustParseAddr("::10")}
		s.mustPass(probed(row, ""))
		before := s.state()
		over4 := s.keepOpen(s.node, row.Attachment.NetNS, pod4)
		over6 := s.keepOpen(s.node, row.Attachment.NetNS, pod6)
		s.restartAgent()
		withoutLease := unlocated(row).With(func(r *tables.DRAAllocation) {
			r.Config.Joined = &types.Network{ReachableFromNode: true}
			r.FormerIPs = row.Attachment.IPs
		})
		skipped := row.With(func(r *tables.DRAAllocation) { r.Probe.Skipped = "it has no carrier" })
		for i, state := range []*tables.DRAAllocation{unlocated(row), withoutLease, row, skipped} {
			s.mustPass(state)
			require.Equal(s, before, s.state(), i)
			over4()
			over6()
		}
	})
}

func TestIncompleteTableRemovesOnlyPathsOfKnownPods(t *testing.T) {
	s := newSite(t, types.DeviceManagerTypeMacvlan)
	known, unknown := s.newPod(pod4+"/24"), s.newPod("192.0.2.11/24", pod6+"/64")
	before := s.state()
	s.mustPass(known, unknown)
	toUnknown := s.keepOpen(s.node, unknown.Attachment.NetNS, pod6)

	s.restartAgent()
	s.isTableIncomplete = true
	s.ip(s.node, fmt.Sprint("route del ", pod4, " table ", linkmark.NodeTable), "rule del iif lo")
	s.mustPass(known)
	require.Equal(t, node4, s.connect(s.node, known.Attachment.NetNS, pod4))
	s.mustPass()
	require.Equal(t, []string{"192.0.2.11", pod6}, s.routed())
	toUnknown()

	s.isTableIncomplete = false
	s.mustPass()
	require.Equal(t, before, s.state())
}

func TestPathEndsWithThePod(t *testing.T) {
	s := newSite(t, types.DeviceManagerTypeMacvlan)
	row := s.newPod(pod4 + "/24")
	for name, change := range map[string]func(*tables.DRAAllocation){
		"released": func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease) },
		"detached": func(r *tables.DRAAllocation) { r.Attachment = nil },
		"moved":    func(r *tables.DRAAllocation) { r.Attachment = &types.Attachment{Moved: true} },
	} {
		s.mustPass(row)
		require.Equal(t, name != "moved", s.pass(row.With(change)), name)
		require.NotContains(t, s.ip(s.node, "link"), linkName, name)
	}
}
