// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/ciliumvlan"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/agent/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestCiliumVLANFilter(t *testing.T) {
	h := newHost(t, types.DeviceManagerTypeMacvlan)
	synctest.Test(t, func(t *testing.T) { testCiliumVLANFilter(t, h) })
}

func testCiliumVLANFilter(t *testing.T, h *host) {
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Type: ebpf.SchedCLS, License: "GPL", Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()},
	})
	if err != nil {
		t.Skipf("the kernel does not load a program: %v", err)
	}
	defer program.Close()
	h.k.state.cilium = ciliumvlan.New(h.k.log, false)
	share := device.Row(&link{kernel: h.k, placement: &placement{Parent: "nic0"}})
	examine := CiliumVLANFilter()
	faults := func(vlan int32) []types.Fault {
		var config types.DeviceConfig
		require.NoError(t, json.Unmarshal(fmt.Appendf(nil, `{"vlan": %d}`, vlan), &config))
		found, err := examine(types.Prepared{Device: share, Config: config})
		require.NoError(t, err)
		return found
	}
	problems := func() []v2alpha1.Problem {
		h.k.state.managers = netmanager.New("")
		_, err := h.manager(Parent{IfName: "nic0", Mode: "bridge", Links: 1}).scan()
		require.NoError(t, err)
		found, _ := h.k.state.managers.Problems()
		return found
	}
	require.Empty(t, faults(7))
	require.Empty(t, problems())

	nic, err := h.LinkByName("nic0")
	require.NoError(t, err)
	index := nic.Attrs().Index
	require.NoError(t, h.QdiscAdd(&netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{
		LinkIndex: index, Parent: netlink.HANDLE_CLSACT, Handle: netlink.MakeHandle(0xffff, 0),
	}}))
	require.NoError(t, h.FilterAdd(&netlink.BpfFilter{
		FilterAttrs: netlink.FilterAttrs{LinkIndex: index, Parent: netlink.HANDLE_MIN_INGRESS, Priority: 1, Protocol: unix.ETH_P_ALL},
		Fd:          program.FD(), Name: "cil_from_netdev-nic0", DirectAction: true,
	}))
	require.Empty(t, faults(0))
	require.Empty(t, faults(7), "a VLAN that has passed is not examined again in the same round")
	require.Len(t, faults(8), 1)
	<-time.After(2 * roundLength)
	require.Len(t, faults(7), 1)
	// The machine of this test runs no Cilium whose settings the agent could read.
	require.Equal(t, types.CauseVLANMaybeFiltered, faults(7)[0].Cause)
	require.Contains(t, faults(7)[0].Message, "VLAN 7 on nic0; this is a guess")
	require.Contains(t, faults(7)[0].Message, "rollout restart daemonset/cilium")
	found := problems()
	require.Len(t, found, 1)
	require.Equal(t, v2alpha1.Problem{
		Reason: "VLANMaybeFiltered", Impact: v2alpha1.ImpactNotice, Message: found[0].Message, Manager: "macvlan",
		Interface: "nic0", VLANs: []v2alpha1.VLANRange{{From: 1, To: 4094}},
	}, found[0])
}
