// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface/ciliumvlan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// attachCilium gives an interface a program with the name of Cilium's.
func (h *host) attachCilium(name string) {
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Type: ebpf.SchedCLS, License: "GPL", Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()},
	})
	require.NoError(h.t, err)
	defer program.Close()
	index := h.link(name).Attrs().Index
	require.NoError(h.t, h.QdiscAdd(&netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{
		LinkIndex: index, Parent: netlink.HANDLE_CLSACT, Handle: netlink.MakeHandle(0xffff, 0),
	}}))
	require.NoError(h.t, h.FilterAdd(&netlink.BpfFilter{
		FilterAttrs: netlink.FilterAttrs{LinkIndex: index, Parent: netlink.HANDLE_MIN_INGRESS, Priority: 1, Protocol: unix.ETH_P_ALL},
		Fd:          program.FD(), Name: "cil_from_netdev-" + name, DirectAction: true,
	}))
}

func TestCiliumOnTheUplinksOfABridge(t *testing.T) {
	h := newBridgeHost(t, "")
	h.k.state.cilium = ciliumvlan.New(h.k.log, false)
	isReported := func(parameters string) bool {
		dev, config := h.claim(1, parameters)
		faults, err := CiliumVLANFilter()(types.Prepared{Device: dev, Config: config})
		require.NoError(t, err)
		return len(faults) > 0
	}
	const tagged, trunk = `"vlan": 10,`, `"bridgePort": {"trunk": [10, 20]},`
	h.attachCilium("br0")
	require.False(t, isReported(tagged), "the frames between ports do not pass the bridge's own program")
	h.attachCilium("up0")
	require.True(t, isReported(tagged))
	require.True(t, isReported(trunk))
	require.False(t, isReported(""))
	h.ip("link add name up1 link nic0 master br0 type macvlan")
	require.True(t, isReported(tagged))
	h.ip("link set up1 up")
	require.False(t, isReported(tagged))
	h.shell("bridge link set dev up1 state disabled")
	require.True(t, isReported(tagged), "the bridge has disabled the other uplink")
	h.shell("bridge link set dev up1 state forwarding")

	t.Run("VLANs of the uplinks", func(t *testing.T) {
		h.t = t
		h.needsVLANFiltering()
		h.ip("link set br0 type bridge vlan_filtering 1")
		require.NoError(t, h.BridgeVlanAdd(h.link("up0"), 10, false, false, false, true))
		require.NoError(t, h.BridgeVlanAdd(h.link("up0"), 20, true, true, false, true))
		require.True(t, isReported(tagged), "the other uplink does not carry the VLAN")
		require.False(t, isReported(`"vlan": 20,`), "the uplink removes that tag")
		require.False(t, isReported(trunk))
		require.True(t, isReported(`"bridgePort": {"trunk": [10, 30]},`), "no uplink carries the second")
		require.True(t, isReported(`"bridgePort": {"trunk": ["1-10"]},`), "the default VLAN is not tagged")
		require.False(t, isReported(`"bridgePort": {"trunk": [1]},`))
		require.False(t, isReported(`"bridgePort": {"trunk": [1, 10], "taggedOnly": true},`), "the uplinks untag VLAN 1")
		require.NoError(t, h.BridgeVlanAdd(h.link("up0"), 1, false, false, false, true))
		require.NoError(t, h.BridgeVlanDel(h.link("up1"), 1, false, false, false, true))
		require.True(t, isReported(`"bridgePort": {"trunk": [1]},`), "the only uplink of the default VLAN tags it")
	})
}

func TestCiliumVLANFilter(t *testing.T) {
	h := newHost(t, types.DeviceManagerTypeMacvlan)
	synctest.Test(t, func(t *testing.T) { testCiliumVLANFilter(t, h) })
}

func testCiliumVLANFilter(t *testing.T, h *host) {
	h.k.state.cilium = ciliumvlan.New(h.k.log, false)
	share := &link{kernel: h.k, placement: &placement{Parent: "nic0"}}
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

	h.attachCilium("nic0")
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
