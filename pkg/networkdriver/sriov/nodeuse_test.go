// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// addAddress gives an interface an address.
func (t *tree) addAddress(index int, a nic.Address) {
	t.kernel.addresses = append(t.kernel.addresses, hostnet.Address{Index: index, Addr: a.Local})
	t.kernel.addressing = map[int]nic.Addressing{index: {Addresses: []nic.Address{a}}}
}

// connect opens a real connection between two loopback addresses that no other test uses, and returns them.
func connect(t *testing.T) (client, server netip.Addr) {
	client = netip.MustParseAddr("127.150.5.1")
	server = netip.MustParseAddr("127.150.5.2")
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: server.AsSlice()})
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	conn, err := net.DialTCP("tcp", &net.TCPAddr{IP: client.AsSlice()}, listener.Addr().(*net.TCPAddr))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return client, server
}

func TestVFThatTheNodeUses(t *testing.T) {
	client, server := connect(t)
	static := nic.Address{Local: netip.MustParseAddr("10.9.0.5"), Valid: nic.Forever}
	staticIPv6 := nic.Address{Local: netip.MustParseAddr("2001:db8::5"), Valid: nic.Forever}
	advertised := nic.Address{Local: staticIPv6.Local, Valid: nic.Forever, Flags: unix.IFA_F_MANAGETEMPADDR}
	linkLocal := nic.Address{Local: netip.MustParseAddr("fe80::5"), Valid: nic.Forever, Scope: unix.RT_SCOPE_LINK}
	type filter = v2alpha1.CiliumNetworkDriverDeviceFilter
	ordinary := poolConfig{PoolName: "p", Filter: &filter{}}
	forPlugin := poolConfig{PoolName: "p", Filter: &filter{}, Mode: v2alpha1.ModeAllocateOnly}
	routed := poolConfig{PoolName: "p", Filter: &filter{PolicyRouted: true}}
	otherRouted := poolConfig{PoolName: "p", Filter: &filter{PolicyRouted: true, PfNames: []string{"other"}}}
	const connected = "it carries a connection of the node to 127.150.5.2:"
	for name, tc := range map[string]struct {
		address nic.Address
		pool    poolConfig
		refusal string
	}{
		"a static address":               {static, ordinary, "it has the static address 10.9.0.5"},
		"a static IPv6 address":          {staticIPv6, ordinary, "it has the static address 2001:db8::5"},
		"a static address, for a plugin": {static, forPlugin, ""},
		"a static address, routed":       {static, routed, ""},
		"a static address, in no pool":   {static, otherRouted, "it has the static address 10.9.0.5"},
		"a lease":                        {nic.Address{Local: static.Local, Valid: 60}, ordinary, ""},
		"an advertised prefix":           {advertised, ordinary, ""},
		"a link-local address":           {linkLocal, ordinary, ""},
		"an inbound connection":          {nic.Address{Local: server, Valid: 60}, ordinary, ""},
		"a connection from a lease":      {nic.Address{Local: client, Valid: 60}, ordinary, connected},
		"a connection, for a plugin":     {nic.Address{Local: client, Valid: nic.Forever}, forPlugin, connected},
		"a connection, routed":           {nic.Address{Local: client, Valid: nic.Forever}, routed, connected},
	} {
		t.Run(name, func(t *testing.T) {
			node := newNode(t)
			m := node.manager(Params{pools: func() []poolConfig { return []poolConfig{tc.pool} }})
			before, _ := node.scan(m)
			node.addAddress(node.indexOf(firstVF), tc.address)

			devices, skipped := node.scan(m)
			_, err := before[vf0].Setup(t.Context(), withVLAN(5))
			if tc.refusal == "" {
				require.Len(t, devices, 2)
				require.NoError(t, err)
				return
			}
			require.NotContains(t, devices, vf0)
			require.Len(t, devices, 1)
			require.Contains(t, skipped[vf0], "its interface ens1f0v0 is part of the node's own network: "+tc.refusal)
			require.ErrorContains(t, err, tc.refusal)
			require.Empty(t, node.kernel.changes)
		})
	}
}

// A lease without an end looks like a static address, and a tenant can give one to a VF that waits on the host.
func TestAddressesBlockNoClaimThatHasTheVF(t *testing.T) {
	client, _ := connect(t)
	node := newNode(t)
	isHeld := false
	m := node.manager(Params{Prepared: func(name string) bool { return isHeld && name == vf0 }})
	free, _ := node.scan(m)
	cfg := types.DeviceConfig{}
	prepared, err := devicetest.From(free[vf0].Setup(t.Context(), cfg))
	require.NoError(t, err)
	isHeld = true
	node.addAddress(node.indexOf(firstVF), nic.Address{Local: client, Valid: nic.Forever})

	devices, _ := node.scan(m)
	require.Contains(t, devices, vf0)
	_, err = prepared.Setup(t.Context(), cfg)
	require.NoError(t, err)
	require.NoError(t, prepared.Free(t.Context(), cfg))

	isHeld = false
	devices, _ = node.scan(m)
	require.NotContains(t, devices, vf0)
}

func TestUnmanagedPoolLeavesAConnectedVF(t *testing.T) {
	client, _ := connect(t)
	n := newManagedNode(t)
	vf := n.addVFs()
	n.lease(vf)
	n.addAddress(vf, nic.Address{Local: client, Valid: 60})
	require.Contains(t, n.round(), "leave it out of the pool")
	require.Empty(t, n.kernel.changes)
}

func TestLinkLocalAddressReadsNoConnections(t *testing.T) {
	linkLocal := []nic.Address{{Local: netip.MustParseAddr("fe80::5")}}
	reason, err := connectionOf(linkLocal, func() (hostnet.Connections, error) {
		return hostnet.Connections{}, unix.EIO
	})
	require.NoError(t, err)
	require.Empty(t, reason)
}
