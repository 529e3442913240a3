// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func newManager(kind types.DeviceManagerType, parents ...Parent) *Manager {
	return &Manager{log: slog.New(slog.DiscardHandler), kind: kind, parents: parents}
}

func macvlanParent() *parent {
	p := &parent{manager: types.DeviceManagerTypeMacvlan, Parent: Parent{IfName: "bond0.7", Mode: "bridge", Links: 2}, mtu: 1500}
	p.kernelName = p.Parent.IfName
	return p
}

func TestNames(t *testing.T) {
	for ifName, want := range map[string]string{"eth0": "macvlan-eth0", "Bond_0.7": "macvlan-bond-0-v7", "_x-": "macvlan-x"} {
		require.Equal(t, want, nameOf(types.DeviceManagerTypeMacvlan, ifName))
	}
	require.NotEqual(t, types.NumberedShareName(device.ParentsOn("bond0")[0], 7), device.ParentsOn("bond0.7")[0])
	require.Equal(t, "eth0.4094", vlanName("eth0", 4094))
	require.Len(t, vlanName("enp129s0f0np0", 100), 15, "an interface name has 15 characters at most")
	require.Len(t, hostName("macvlan-eth0-0"), 14)
}

// A subinterface gets the same MAC address for the same allocation, and never the address of a physical NIC.
func TestAddress(t *testing.T) {
	p := macvlanParent()
	one := p.newShare("macvlan-bond0-v7-0", "uid/net/0").(*link)
	again := p.newShare("macvlan-bond0-v7-1", "uid/net/0").(*link)
	other := p.newShare("macvlan-bond0-v7-1", "uid/net/1").(*link)
	require.Equal(t, one.mac, again.mac)
	require.NotEqual(t, one.mac, other.mac)
	one.index = 7
	require.NoError(t, one.checkCreated())
}

func TestMatch(t *testing.T) {
	type filter = v2alpha1.CiliumNetworkDriverDeviceFilter
	for _, c := range []struct {
		filter *filter
		want   bool
	}{
		{nil, false},
		{&filter{}, true},
		{&filter{DeviceManagers: []string{"dummy", "macvlan"}, ParentIfNames: []string{"eth0", "bond0.7"}}, true},
		{&filter{DeviceManagers: []string{"ipvlan"}}, false},
		{&filter{ParentIfNames: []string{"bond0"}}, false},
		{&filter{PfNames: []string{"eth0"}}, false},
		{&filter{IfNames: []string{"bond0.7"}}, false},
		{&filter{PciAddrs: []string{"0000:03:00.1"}}, false},
		{&filter{Drivers: []string{"igb"}}, false},
	} {
		require.Equal(t, c.want, macvlanParent().Info().Match(c.filter), "%+v", c.filter)
	}
}

func TestValidate(t *testing.T) {
	l := macvlanParent().newShare("macvlan-bond0-v7-0", "")
	vlan := 7
	trust := true
	for want, cfg := range map[string]types.DeviceConfig{
		"driver":        {Driver: v2alpha1.DriverVFIO},
		"keepAddresses": {KeepAddresses: true},
		"rdma":          {RDMA: true},
		"settings":      {Network: "n", Joined: &types.Network{VF: types.VFRights{Trust: &trust}}},
		"priority":      {Network: "n", Joined: &types.Network{VLAN: 7, VLANPriority: 3}},
		"protocol":      {Network: "n", Joined: &types.Network{VLAN: 7, VLANProtocol: v2alpha1.VlanProtocol8021ad}},
		"mtu":           {Network: "n", Joined: &types.Network{MTU: 1501}},
	} {
		require.ErrorContains(t, l.Validate(cfg), want)
		_, err := l.Setup(t.Context(), cfg)
		require.ErrorContains(t, err, want, "nothing is touched")
	}
	require.NoError(t, l.Validate(types.DeviceConfig{Vlan: &vlan, PodIfName: "net1"}))
	routed := &parent{manager: types.DeviceManagerTypeIPvlan, Parent: Parent{IfName: "eth1", Mode: "L3", Links: 2}, mtu: 1500}
	require.ErrorContains(t, routed.newShare("ipvlan-eth1-0", "").Validate(types.DeviceConfig{Vlan: &vlan}), "vlan")
	require.NoError(t, l.Validate(types.DeviceConfig{Network: "n", Joined: &types.Network{VLAN: 7, VLANProtocol: v2alpha1.VlanProtocol8021Q, MTU: 1500}}))
}

// The claim status is untrusted, so only the journal stores a subinterface's parent.
func TestRestore(t *testing.T) {
	m := newManager(types.DeviceManagerTypeMacvlan)
	l := macvlanParent().newShare("macvlan-bond0-v7-0", "uid/net/0").(*link)
	l.index = 7
	note, err := l.Encode(device.Journal)
	require.NoError(t, err)
	record, err := l.Encode(device.ClaimStatus)
	require.NoError(t, err)
	require.NotContains(t, string(record), `"on"`)

	for _, data := range [][]byte{record, note} {
		restored, err := devicetest.From(m.Decode(data, device.ClaimStatus))
		require.NoError(t, err)
		require.Equal(t, "macvlan-bond0-v7", restored.Info().ShareOf)
		require.Nil(t, restored.(*link).placement)
		_, err = restored.Setup(t.Context(), types.DeviceConfig{})
		require.ErrorContains(t, err, "the parent NIC of the subinterface is no longer known")
		restored, err = devicetest.From(restored.(*link).withJournalData(note))
		require.NoError(t, err)
		require.Equal(t, l, restored)
	}
	_, err = l.withJournalData([]byte(strings.Replace(string(note), `"bond0.7"`, `"eth0"`, 1)))
	require.Error(t, err)

	for _, bad := range []string{
		"", "null", "[]", "{}", string(record) + "{}",
		strings.Replace(string(record), "macvlan-bond0-v7-0", "eth0", 1),
		strings.Replace(string(record), "macvlan-bond0-v7-0", "macvlan-bond0-v7", 1),
		strings.ReplaceAll(string(record), "macvlan-", "ipvlan-"),
		strings.Replace(string(record), "macvlan-bond0-v7-0", "macvlan-bond0-v7-/../x", 1),
		strings.Replace(string(record), ":7,", ":0,", 1),
		strings.Replace(string(record), ":7,", ":4294967297,", 1),
		strings.Replace(string(record), ":1500", ":0", 1),
		strings.Replace(string(record), l.mac, "00:00:00:00:00:01", 1),
		strings.Replace(string(record), l.mac, "", 1),
	} {
		_, err := m.Decode([]byte(bad), device.ClaimStatus)
		require.Error(t, err, bad)
	}
	unfinished, err := devicetest.From(m.Decode([]byte(strings.Replace(string(note), ":7,", ":0,", 1)), device.UncommittedJournal))
	require.NoError(t, err)
	require.Equal(t, l.Link().Alias, unfinished.Link().Alias)
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"name":"macvlan-eth0-1","of":"macvlan-eth0","ifIndex":7,"mtu":1500,"mac":"02:00:00:00:00:01"}`))
	f.Add([]byte(`{"name":"eth0","on":{"parent":"eth0","mode":"bridge"}}`))
	m := newManager(types.DeviceManagerTypeMacvlan)
	f.Fuzz(func(t *testing.T, data []byte) {
		dev, err := devicetest.From(m.Decode(data, device.ClaimStatus))
		if err != nil {
			return
		}
		if !strings.HasPrefix(dev.Info().Name, "macvlan-") || dev.Link().Index <= 0 || dev.(*link).mtu <= 0 || dev.(*link).placement != nil {
			t.Errorf("%q restores %+v", data, dev)
		}
		raw, err := dev.Encode(device.ClaimStatus)
		require.NoError(t, err)
		again, err := devicetest.From(m.Decode(raw, device.ClaimStatus))
		require.NoError(t, err)
		require.Equal(t, dev, again)
	})
}

// An 802.1ad link with the claim's VLAN ID is not the claim's VLAN link.
func TestVLANProtocol(t *testing.T) {
	l := &netlink.Vlan{LinkAttrs: netlink.LinkAttrs{ParentIndex: 2, NetNsID: -1}, VlanId: 7, VlanProtocol: netlink.VLAN_PROTOCOL_8021Q}
	require.True(t, isVLAN(l, 2, 7))
	l.VlanProtocol = netlink.VLAN_PROTOCOL_8021AD
	require.False(t, isVLAN(l, 2, 7))
}

// Subinterfaces of a bond or bridge are on the same L2 segment as the VFs of its ports.
func TestWire(t *testing.T) {
	ports := portsOf([]netlink.Link{
		&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 2, Name: "pf0", MasterIndex: 5}},
		&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 3, Name: "pf1", MasterIndex: 5}},
		&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 4, Name: "pf2"}},
		&netlink.Bond{LinkAttrs: netlink.LinkAttrs{Index: 5, Name: "bond0", MasterIndex: 6}},
		&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Index: 6, Name: "br0"}},
		&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Index: 7, Name: "pod", MasterIndex: 6}},
	}, "device")
	bridge := &parent{Parent: Parent{IfName: "uplink"}, kernelName: "br0", ports: ports[6]}
	require.Equal(t, map[string][]string{"shared": {"br0", "pf0", "pf1"}}, pools.Assignment{"shared": {{Dev: bridge}}}.PFs())
}

// All tenants know the names of numbered shares, and a pod can set the alias of its own link.
func TestAliasIsTheClaims(t *testing.T) {
	p := macvlanParent()
	earlier := p.newShare("macvlan-bond0-v7-0", "one/net/0").Link()
	present := p.newShare("macvlan-bond0-v7-0", "other/net/0").Link()
	left := &netlink.Macvlan{LinkAttrs: netlink.LinkAttrs{Alias: earlier.Alias}}
	require.True(t, earlier.Matches(left))
	require.False(t, present.Matches(left))
}
