// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestReachableFromNodeIsRefused(t *testing.T) {
	macvlan := shareOfKind(types.DeviceManagerTypeMacvlan, "bridge")
	reachable := joined(types.Network{ReachableFromNode: true})
	require.NoError(t, Permit(macvlan, reachable, poolConfig{}))
	require.NoError(t, checkReachable(shareOfKind(types.DeviceManagerTypeIPvlan, "L2"), reachable))
	for _, c := range []struct {
		dev   types.Device
		cause string
	}{
		{&parent{}, "is only for macvlan and ipvlan"},
		{shareOfKind(types.DeviceManagerTypeBridge, ""), "is only for macvlan and ipvlan"},
		{shareOfKind(types.DeviceManagerTypeIPoIB, "datagram"), "is only for macvlan and ipvlan"},
		{shareOfKind(types.DeviceManagerTypeMacvlan, "vepa"), "does not work in macvlan mode vepa"},
		{shareOfKind(types.DeviceManagerTypeIPvlan, "L3"), "does not work in ipvlan mode L3"},
	} {
		require.ErrorContains(t, Permit(c.dev, reachable, poolConfig{}), c.cause)
		require.NoError(t, checkReachable(c.dev, joined(types.Network{})))
	}
	for cause, change := range map[string]func(*types.DeviceConfig){
		"a bond":              func(c *types.DeviceConfig) { c.Bond = &types.Bond{} },
		"a virtual machine":   func(c *types.DeviceConfig) { c.Guest = types.GuestWithPodNetwork },
		"the network assigns": func(c *types.DeviceConfig) { c.AllocateOnly = true },
	} {
		cfg := reachable
		change(&cfg)
		require.ErrorContains(t, Permit(macvlan, cfg, poolConfig{}), cause)
	}
}

func (p *pod) lowerName() string {
	p.h.t.Helper()
	conn, err := p.h.k.open()
	require.NoError(p.h.t, err)
	defer conn.Close()
	lower, err := p.Device.(*link).Lower(conn, p.Attachment)
	require.NoError(p.h.t, err)
	if lower == nil {
		return ""
	}
	return lower.Attrs().Name
}

func TestLowerStaysWhenAnotherNICTakesItsName(t *testing.T) {
	h := newHost(t, macvlan)
	p := h.run("a", "bridge", network(0, 0))
	h.replaceNIC()
	require.Equal(t, "former", p.lowerName())
	h.restartAgent()
	require.Equal(t, "former", p.lowerName())
}

func TestLowerIsNoInterfaceOfThePod(t *testing.T) {
	h := newHost(t, macvlan)
	p := h.run("a", "bridge", network(0, 0))
	testenv.IP(t, p.Attachment.NetNS, "link del net1",
		fmt.Sprint("link add name own index ", h.link("switch").Attrs().Index, " type bridge"),
		fmt.Sprint("link add name net1 index ", p.Attachment.IfIndex, " link own type macvlan"),
		"link set net1 alias "+p.Device.Link().Alias)
	require.Equal(t, "nic0", p.lowerName())
	h.restartAgent()
	require.Empty(t, p.lowerName())
}

func TestLower(t *testing.T) {
	h := newHost(t, types.DeviceManagerTypeMacvlan)
	p := h.run("a", "bridge", types.DeviceConfig{PodIfName: "net1"})
	other := h.run("b", "bridge", types.DeviceConfig{PodIfName: "net1"})
	conn, err := h.k.open()
	require.NoError(t, err)
	defer conn.Close()
	for _, name := range []string{"nic0", "renamed"} {
		testenv.IP(t, h.k.netns, "link set nic0 down", "link set nic0 name "+name+" up")
		lower, err := p.Device.(*link).Lower(conn, p.Attachment)
		require.NoError(t, err)
		require.Equal(t, name, lower.Attrs().Name)
	}

	record, err := p.Device.(*link).Encode(device.ClaimStatus)
	require.NoError(t, err)
	untrusted, err := h.manager().RestoreDevice(record)
	require.NoError(t, err)
	lower, err := untrusted.(*link).Lower(conn, p.Attachment)
	require.NoError(t, err)
	require.Equal(t, "renamed", lower.Attrs().Name, "the kernel knows it without the journal")

	lower, err = untrusted.(*link).Lower(conn, other.Attachment)
	require.NoError(t, err)
	require.Nil(t, lower, "the record is that of another pod's interface")
}
