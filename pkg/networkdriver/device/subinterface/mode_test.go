// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestExcludes(t *testing.T) {
	l2 := mode{ipvlan, "L2"}
	bridge := mode{macvlan, "bridge"}
	for _, c := range []struct {
		present            netlink.Link
		excludesL2, bridge bool
	}{
		{&netlink.Vlan{}, false, false},
		{&netlink.IPVlan{Mode: netlink.IPVLAN_MODE_L2}, false, true},
		{&netlink.IPVlan{Mode: netlink.IPVLAN_MODE_L3}, true, true},
		{&netlink.IPVlan{Mode: netlink.IPVLAN_MODE_L2, Flag: netlink.IPVLAN_FLAG_PRIVATE}, true, true},
		{&netlink.IPVtap{IPVlan: netlink.IPVlan{Mode: netlink.IPVLAN_MODE_L3S}}, true, true},
		{&netlink.Macvlan{Mode: netlink.MACVLAN_MODE_PRIVATE}, true, false},
		{&netlink.Macvtap{Macvlan: netlink.Macvlan{Mode: netlink.MACVLAN_MODE_PASSTHRU}}, true, true},
	} {
		require.Equal(t, c.excludesL2, modeOf(c.present).excludes(l2), "%+v", c.present)
		require.Equal(t, c.bridge, modeOf(c.present).excludes(bridge), "%+v", c.present)
	}
}

// A new ipvlan mode waits for the running pods, and does not alter them.
func TestIPvlanModeChange(t *testing.T) {
	h := newHost(t, ipvlan)
	h.needs("ipvlan")
	running := h.run("one", "L2", network(0, 0))
	h.hasPods(running)
	require.Empty(t, h.problems(Parent{IfName: "nic0", Mode: "L2"}))
	require.Equal(t, []types.Problem{{Field: "ipvlan.parents[0].mode", Message: "nic0 has pods in ipvlan mode L2, " +
		"so the change to ipvlan mode L3 is pending; to fix it: delete those pods, or undo the change", Interface: "nic0"}},
		h.problems(Parent{IfName: "nic0", Mode: "L3"}))
	_, err := h.prepare("two", "L3", network(0, 0))
	require.ErrorContains(t, err, "another pod uses nic0 in ipvlan mode L2, which rules out ipvlan mode L3")
	require.Equal(t, "L2", modeOf(running.link()).name)
	require.True(t, running.hasARP())

	running.stop()
	require.Equal(t, "L3", modeOf(h.run("two", "L3", network(0, 0)).link()).name)
}

// The driver does not change the mode or the flags of another program's ipvlan interface. It restores its own mode once
// that interface is gone.
func TestForeignIPvlan(t *testing.T) {
	for name, foreign := range map[string]netlink.IPVlan{
		"L3": {Mode: netlink.IPVLAN_MODE_L3}, "L2 private": {Flag: netlink.IPVLAN_FLAG_PRIVATE},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, ipvlan)
			h.needs("ipvlan")
			running := h.run("one", "L2", network(0, 0))
			foreign.LinkAttrs = h.on("nic0", "secret")
			remove := h.addForeign(&foreign)
			require.Equal(t, []string{"WrongMode: another interface has switched nic0 from ipvlan mode L2 to " +
				"ipvlan mode " + name + "; to fix it: delete the ipvlan interfaces there that need the new mode"}, running.health())
			require.NoError(t, running.drift())
			_, err := h.prepare("two", "L2", network(0, 0))
			require.ErrorContains(t, err, "uses nic0 in ipvlan mode "+name)
			require.Equal(t, name, modeOf(running.link()).name)

			remove()
			running.repair()
			require.Empty(t, running.health())
			require.True(t, running.hasARP())
		})
	}
}

// An ipvlan interface takes each new MTU of its parent.
func TestIPvlanKeepsMTU(t *testing.T) {
	h := newHost(t, ipvlan)
	h.needs("ipvlan")
	p := h.run("one", "L2", network(0, 1400))
	h.setMTU("nic0", 9000)
	p.repair()
	require.Equal(t, 1400, p.link().Attrs().MTU)
}

// Each macvlan interface has its own mode, but a parent has only one kind.
func TestMacvlanModeChange(t *testing.T) {
	h := newHost(t, macvlan)
	running := h.run("one", "bridge", network(0, 0))
	h.hasPods(running)
	require.Empty(t, h.problems(Parent{IfName: "nic0", Mode: "private"}))
	require.Equal(t, "private", modeOf(h.run("two", "private", network(0, 0)).link()).name)
	require.Equal(t, "bridge", modeOf(running.link()).name)

	h.k.kind = ipvlan.String()
	problems := h.problems(Parent{IfName: "nic0", Mode: "L2"})
	require.Len(t, problems, 1)
	require.Contains(t, problems[0].Message,
		"has pods in macvlan mode bridge, so the change to ipvlan mode L2 is pending")
	_, err := h.prepare("three", "L2", network(0, 0))
	require.ErrorContains(t, err, "another pod uses nic0 in macvlan mode bridge, which rules out ipvlan mode L2")
}

func TestPassthru(t *testing.T) {
	h := newHost(t, macvlan)
	require.NoError(t, h.LinkAdd(&netlink.Macvlan{LinkAttrs: h.on("nic0", "vm0"), Mode: netlink.MACVLAN_MODE_PASSTHRU}))
	problems := h.problems(Parent{IfName: "nic0", Mode: "bridge"})
	require.Len(t, problems, 1)
	require.Contains(t, problems[0].Message, "nic0 carries the interface vm0 in macvlan mode passthru")
	_, err := h.prepare("one", "bridge", network(0, 0))
	require.ErrorContains(t, err, "the host's interface vm0 uses nic0 in macvlan mode passthru")
}
