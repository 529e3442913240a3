// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// becomesHealthy waits, because the kernel passes a carrier on to upper interfaces in the background.
func (p *pod) becomesHealthy() {
	p.h.t.Helper()
	require.Eventually(p.h.t, func() bool { return len(p.health()) == 0 }, time.Minute, 20*time.Millisecond)
}

// A problem is reported for the lowest interface that explains it.
func TestPathCheck(t *testing.T) {
	const down, noCarrier, running = 0, unix.IFF_UP, unix.IFF_UP | unix.IFF_LOWER_UP
	hop := func(name string, flags uint32, mtu int) netlink.Link {
		return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name, RawFlags: flags, MTU: mtu}}
	}
	for _, c := range []struct {
		path path
		want string
	}{
		{path{hop("eth0", running, 9000), hop("eth0.7", down, 9000)}, "VLAN interface eth0.7 is down"},
		{path{hop("eth0", noCarrier, 9000), hop("eth0.7", down, 9000)}, "VLAN interface eth0.7 is down"},
		{path{hop("eth0", down, 9000), hop("eth0.7", down, 9000)}, "parent eth0 is down"},
		{path{hop("eth0", running, 9000), hop("eth0.7", running, 1500)}, "VLAN interface eth0.7 has MTU 1500"},
		{path{hop("eth0", running, 1500), hop("eth0.7", running, 1500)}, "parent eth0 has MTU 1500"},
	} {
		require.ErrorContains(t, c.path.check(network(7, 9000)), c.want)
	}
	// A claim can tolerate the taints of its parent.
	require.NoError(t, path{hop("eth0", noCarrier, 1500), hop("eth0.7", noCarrier, 1500)}.check(network(7, 0)))
	require.NoError(t, path{parent: hop("eth0", down, 1500)}.check(network(0, 0)))
}

// A subinterface reports its parent by the parent's present name, and a link event announces the change.
func TestParentHealth(t *testing.T) {
	h := newHost(t, macvlan)
	p := h.run("one", "bridge", network(0, 0))
	require.Empty(t, p.health())

	ctx, cancel := context.WithCancel(t.Context())
	events := make(chan struct{}, 100)
	done := make(chan error)
	go func() { done <- h.manager().WatchLinks(ctx, func() { events <- struct{}{} }) }()
	<-events // it has subscribed
	require.NoError(t, h.LinkSetDown(h.link("nic0")))
	select {
	case <-events:
	case <-time.After(time.Minute):
		t.Error("no event for the parent")
	}
	cancel()
	<-done

	require.NoError(t, h.LinkSetName(h.link("nic0"), "uplink"))
	require.Equal(t, []string{"PFDown: its parent uplink is down; to fix it: on the node, run: ip link set uplink up"}, p.health())
	require.NoError(t, p.drift(), "the parent is not the driver's")
	require.NoError(t, h.LinkSetDown(h.link("switch")))
	require.NoError(t, h.LinkSetUp(h.link("uplink")))
	require.Equal(t, []string{"NoCarrier: its parent uplink has no carrier; to fix it: check the cable and the switch"}, p.health())
}

// The kernel lowers a pod's MTU with the parent's and does not raise it again.
func TestParentMTU(t *testing.T) {
	h := newHost(t, macvlan)
	h.setMTU("nic0", 9000)
	p := h.run("one", "bridge", network(0, 9000))
	waiting, err := h.prepare("two", "bridge", network(0, 9000))
	require.NoError(t, err)

	h.setMTU("nic0", 1500)
	const message = "its parent nic0 has MTU 1500, but the claim needs 9000; to fix it: on the node, run: ip link set nic0 mtu 9000"
	require.Equal(t, []string{"MTUTooSmall: " + message}, p.health())
	require.NoError(t, p.drift())
	require.EqualError(t, waiting.drift(), message)
	_, err = waiting.Device.Setup(t.Context(), waiting.Config)
	require.ErrorContains(t, err, message)
	_, err = h.prepare("three", "bridge", network(0, 9000))
	require.ErrorContains(t, err, "parent nic0, which is 1500")

	h.setMTU("nic0", 9000)
	p.repair()
	require.Equal(t, 9000, p.link().Attrs().MTU)
	require.Empty(t, p.health())

	require.NoError(t, p.conn().Change(p.Attachment.IfIndex, rtlink.Change{MTU: 1500}))
	require.NoError(t, p.drift(), "the pod has chosen this MTU")
}

func TestParentsMAC(t *testing.T) {
	h := newHost(t, macvlan)
	_, err := h.prepare("one", "bridge", types.DeviceConfig{MAC: h.link("nic0").Attrs().HardwareAddr.String()})
	require.ErrorContains(t, err, "is the address of nic0 itself")
}

func TestAlternativeNames(t *testing.T) {
	h := newHost(t, macvlan)
	require.NoError(t, h.LinkAddAltName(h.link("nic0"), "enp1s0"))
	s, err := h.manager(Parent{IfName: "enp1s0", Mode: "bridge", Links: 2}, Parent{IfName: "nic0", Mode: "bridge", Links: 2}).scan()
	require.NoError(t, err)
	require.Equal(t, []types.Problem{{
		Field:   "macvlan.parents[1].ifName",
		Message: "nic0 is the same interface as enp1s0; to fix it: remove one of the two entries", Interface: "nic0",
	}}, s.Problems)
	require.Len(t, s.Devices, 1)
	info := device.InfoOf(s.Devices[0])
	require.Equal(t, []string{"nic0"}, info.Uplinks(), "the VFs of this NIC are on the same L2 segment")
	for name, want := range map[string]bool{"nic0": true, "enp1s0": true, "switch": false} {
		filter := &v2alpha1.CiliumNetworkDriverDeviceFilter{ParentIfNames: []string{name}}
		require.Equal(t, want, info.Match(filter), name)
	}
	require.False(t, info.Match(&v2alpha1.CiliumNetworkDriverDeviceFilter{IfNames: []string{"enp1s0"}}))
	dev, err := devicetest.From(info.NewShare(info.Name+"-0", "owner").Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	require.Equal(t, h.link("nic0").Attrs().Index, h.link(dev.Info().KernelIfName).Attrs().ParentIndex)
}

// Others can use an interface in ways that the host's list of interfaces does not show.
func TestUsers(t *testing.T) {
	h := newHost(t, macvlan)
	host, err := h.k.openHost()
	require.NoError(t, err)
	defer host.Close()
	user := func() string {
		u, err := h.k.usersOf(t.Context(), host, h.link("nic0"))
		require.NoError(t, err)
		require.Len(t, u.subinterfaces, 1)
		return u.foreign
	}
	h.run("one", "bridge", network(0, 0))
	require.Empty(t, user())

	remove := h.addForeign(&netlink.Macvlan{LinkAttrs: h.on("nic0", "secret")})
	require.Equal(t, "an interface in another network namespace", user())
	remove()
	require.NoError(t, h.LinkAdd(&netlink.Macvlan{LinkAttrs: h.on("nic0", "shim")}))
	require.Equal(t, "the host's interface shim", user())
	require.NoError(t, h.LinkDel(h.link("shim")))
	address, err := netlink.ParseAddr("192.0.2.1/24")
	require.NoError(t, err)
	require.NoError(t, h.AddrAdd(h.link("nic0"), address))
	require.Equal(t, "the host's address 192.0.2.1", user())
}
