// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
)

// The driver does not change a VLAN interface that it did not create. It refuses new pods and reports running ones.
func TestForeignVLAN(t *testing.T) {
	forBothKinds(t, func(t *testing.T, h *host, mode string) {
		require.NoError(t, h.LinkAdd(&netlink.Vlan{LinkAttrs: h.on("nic0", "nic0.100"), VlanId: 100}))
		before := h.names()
		const down = "its VLAN interface nic0.100 is down; to fix it: on the node, run: ip link set nic0.100 up"
		_, err := h.prepare("one", mode, network(100, 0))
		require.ErrorContains(t, err, down)
		require.Equal(t, before, h.names())

		require.NoError(t, h.LinkSetUp(h.link("nic0.100")))
		running := h.run("one", mode, network(100, 0))
		running.becomesHealthy()
		waiting, err := h.prepare("two", mode, network(100, 0))
		require.NoError(t, err)
		h.setMTU("nic0", 9000)
		_, err = h.prepare("three", mode, network(100, 9000))
		require.ErrorContains(t, err, "its VLAN interface nic0.100 has MTU 1500, but the claim needs 9000")

		require.NoError(t, h.LinkSetDown(h.link("nic0.100")))
		require.Equal(t, []string{"PFDown: " + down}, running.health())
		require.NoError(t, running.drift())
		require.EqualError(t, waiting.drift(), down)
		_, err = waiting.Device.Setup(t.Context(), waiting.Config)
		require.ErrorContains(t, err, down)
		require.False(t, isUp(h.link("nic0.100").Attrs()))
		require.Equal(t, 1500, h.link("nic0.100").Attrs().MTU)
	})
}

// A second pod can have a larger MTU than the VLAN interface was created with, and the first pod keeps its own.
func TestVLANIsRaised(t *testing.T) {
	forBothKinds(t, func(t *testing.T, h *host, mode string) {
		first := h.run("one", mode, network(200, 0))
		h.setMTU("nic0", 9000)
		second := h.run("two", mode, network(200, 9000))
		require.Equal(t, 9000, h.link("nic0.200").Attrs().MTU)
		require.Equal(t, 9000, second.link().Attrs().MTU)
		require.Equal(t, 1500, first.link().Attrs().MTU)
	})
}

func TestVLANIsRepaired(t *testing.T) {
	forBothKinds(t, func(t *testing.T, h *host, mode string) {
		p := h.run("one", mode, network(200, 1500))
		require.NoError(t, h.LinkSetDown(h.link("nic0.200")))
		p.repair()
		p.becomesHealthy()

		h.setMTU("nic0", 1400)
		require.Equal(t, []string{
			"MTUTooSmall: its parent nic0 has MTU 1400, but the claim needs 1500; to fix it: on the node, run: ip link set nic0 mtu 1500",
		}, p.health())
		require.NoError(t, p.drift())
		h.setMTU("nic0", 1500)
		p.repair()
		require.Equal(t, 1500, p.link().Attrs().MTU)
		require.Empty(t, p.health())

		require.NoError(t, h.LinkSetDown(h.link("nic0")))
		require.Equal(t, []string{"PFDown: its parent nic0 is down; to fix it: on the node, run: ip link set nic0 up"}, p.health())
		require.NoError(t, p.drift())
	})
}

// The driver neither changes nor deletes its own VLAN interface while somebody else uses it.
func TestVLANInUse(t *testing.T) {
	for name, use := range map[string]func(h *host) (stop func()){
		"address": func(h *host) func() {
			address, err := netlink.ParseAddr("192.0.2.1/24")
			require.NoError(h.t, err)
			require.NoError(h.t, h.AddrAdd(h.link("nic0.7"), address))
			return func() { require.NoError(h.t, h.AddrDel(h.link("nic0.7"), address)) }
		},
		"pod of a CNI plugin": func(h *host) func() {
			return h.addForeign(&netlink.Macvlan{LinkAttrs: h.on("nic0.7", "cni0")})
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, macvlan)
			h.needs("vlan")
			parents := []Parent{{IfName: "nic0"}}
			p := h.run("one", "bridge", network(7, 0))
			stop := use(h)
			h.setMTU("nic0", 9000)
			_, err := h.prepare("two", "bridge", network(7, 9000))
			require.ErrorContains(t, err, "nic0.7 has MTU 1500")
			require.NoError(t, h.LinkSetDown(h.link("nic0.7")))
			require.NoError(t, p.drift())

			p.stop()
			require.NoError(t, h.k.sweepVLANs(t.Context(), parents))
			require.Contains(t, h.names(), "nic0.7")
			stop()
			require.NoError(t, h.k.sweepVLANs(t.Context(), parents))
			require.NotContains(t, h.names(), "nic0.7")
		})
	}
}

// Others may have the name of the VLAN interface, or the VLAN itself.
func TestVLANIsTaken(t *testing.T) {
	h := newHost(t, macvlan)
	h.needs("vlan")
	require.NoError(t, h.LinkAdd(&netlink.Vlan{
		LinkAttrs: h.on("nic0", "nic0.7"), VlanId: 7, VlanProtocol: netlink.VLAN_PROTOCOL_8021AD,
	}))
	before := h.names()
	p := h.run("one", "bridge", network(7, 0))
	require.Equal(t, h.link(hashedVLANName("nic0.7")).Attrs().Index, p.link().Attrs().ParentIndex)
	p.stop()
	require.Equal(t, before, h.names())

	h.addForeign(&netlink.Vlan{LinkAttrs: h.on("nic0", "cni0"), VlanId: 8})
	_, err := h.prepare("two", "bridge", network(8, 0))
	require.ErrorContains(t, err, "the interface for VLAN 8 of nic0 is in another network namespace")
}
