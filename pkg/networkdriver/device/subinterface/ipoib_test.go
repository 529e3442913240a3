// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

func shareOfKind(kind types.DeviceManagerType, mode string) *link {
	p := &parent{kernel: kernel{kind: kind.String()}, manager: kind, Parent: Parent{IfName: "ib0", Mode: mode}, mtu: 2044}
	return p.newShare(p.name()+"-0", "claim").(*link)
}

func joined(n types.Network) types.DeviceConfig { return types.DeviceConfig{Network: "ib", Joined: &n} }

func TestIPoIBChild(t *testing.T) {
	card := cardmodel.NewNode(t, cardmodel.MLX5InfiniBand(), 0)
	port := card.IPoIBPort()
	l := shareOfKind(types.DeviceManagerTypeIPoIB, "datagram")
	require.Empty(t, l.kernel.unsuitable(port, nil))
	require.NotEmpty(t, kernel{kind: "macvlan"}.unsuitable(port, nil))
	attrs := netlink.LinkAttrs{ParentIndex: port.Index, Alias: l.Link().Alias}
	for key, want := range map[uint16]uint16{0: 0xffff, 1: 0x8001, 0x8001: 0x8001, 2: 0x8002} {
		cfg := joined(types.Network{PartitionKey: key})
		require.NoError(t, l.Validate(cfg))
		request, err := l.ipoibChild(attrs, port, cfg)
		require.NoError(t, err)
		child, err := card.IPoIBChild(*request.(*netlink.IPoIB), 0xffff, 0x8001)
		require.NoError(t, err)
		require.Equal(t, want, child.Pkey)
		require.Equal(t, l.mode(), modeOf(child), "a repeated Prepare must keep the child")
		require.True(t, l.Link().Matches(child))
		require.False(t, nic.PCI(cardmodel.PFAddr).Matches(child))
		require.Contains(t, l.kernel.unsuitable(child, nil), "name its port")
		_, faulty := (&observed{path: path{parent: port}, own: child}).partitionFault()
		require.Equal(t, want == 0x8002, faulty)
	}
	_, err := shareOfKind(l.manager, "connected").ipoibChild(attrs, port, types.DeviceConfig{})
	require.ErrorContains(t, err, "does not support the mode connected")

	l.index = 7
	data, err := l.Encode(device.Journal)
	require.NoError(t, err)
	stored, err := devicetest.From((&Manager{kernel: l.kernel, kind: l.manager}).Decode(data, device.Journal))
	require.NoError(t, err)
	require.Equal(t, l, stored)
}

func TestIPoIBRefusals(t *testing.T) {
	l := shareOfKind(types.DeviceManagerTypeIPoIB, "datagram")
	l.rdma.Name = "mlx5_0"
	for want, cfg := range map[string]types.DeviceConfig{
		"cannot be confined to a VLAN":         joined(types.Network{VLAN: 5}),
		"uses DHCP":                            joined(types.Network{DHCP: &v2alpha1.NetworkDHCP{}}),
		"mac: an IPoIB child does not support": {MAC: "02:00:00:00:00:01"},
		"which is for RoCE":                    {RDMA: true, Joined: &types.Network{TrafficClass: new(uint8)}},
	} {
		require.ErrorContains(t, l.Validate(cfg), want)
	}
	require.ErrorContains(t, shareOfKind(macvlan, "bridge").Validate(joined(types.Network{PartitionKey: 1})),
		"has a partitionKey")
}

// The parent's MTU is that of the default partition, which says nothing about the child's.
func TestIPoIBChildHasItsPartitionsMTU(t *testing.T) {
	const small, large = 2044, 4092
	card := cardmodel.NewNode(t, cardmodel.MLX5InfiniBand(), 0)
	port := card.IPoIBPort()
	l := shareOfKind(types.DeviceManagerTypeIPoIB, "datagram")
	port.MTU = small
	cfg := joined(types.Network{PartitionKey: 1, MTU: large})
	require.NoError(t, l.Validate(cfg))
	require.NoError(t, path{parent: port}.check(cfg))

	child, err := card.IPoIBChild(netlink.IPoIB{LinkAttrs: netlink.LinkAttrs{ParentIndex: port.Index}, Pkey: 1}, 0x8001)
	require.NoError(t, err)
	o := &observed{share: share{link: l, config: cfg}, path: path{parent: port}, own: child}
	child.MTU = large
	_, faulty := o.partitionFault()
	require.False(t, faulty)
	port.MTU, child.MTU = large, small
	fault, _ := o.partitionFault()
	require.Contains(t, fault.Message, "raise the MTU of the partition 0x8001")
}
