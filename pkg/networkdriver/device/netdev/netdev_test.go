// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
)

// host is a fake node: a sysfs in a temporary directory, and links that exist only in the fake kernel.
type host struct {
	tb       testing.TB
	root     string
	links    []netlink.Link
	routes   []hostnet.DefaultRoute
	addrs    []hostnet.Address
	pools    []v2alpha1.CiliumNetworkDriverDevicePoolConfig
	prepared map[string]bool
	// shared is a device that claims have shares of.
	shared string
	// nodeIPs are the addresses in the Node's status.
	nodeIPs []netip.Addr
	err     error
}

func newHost(tb testing.TB) *host {
	h := &host{tb: tb, root: tb.TempDir(), prepared: map[string]bool{}, nodeIPs: []netip.Addr{netip.MustParseAddr("198.51.100.1")}}
	require.NoError(tb, os.MkdirAll(filepath.Join(h.root, "bus/pci/devices"), 0o755))
	return h
}

func (h *host) write(path, text string) {
	h.tb.Helper()
	path = filepath.Join(h.root, path)
	require.NoError(h.tb, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(h.tb, os.WriteFile(path, []byte(text+"\n"), 0o600))
}

// card adds a PCI function. Unless its interface is in a pod, the interface has the given name and belongs to the bus
// device.
func (h *host) card(addr, name, bus, device string) {
	h.tb.Helper()
	dir := filepath.Join("bus/pci/devices", addr)
	h.write(dir+"/vendor", "0x8086")
	h.write(dir+"/device", "0x10c9")
	of := dir
	if bus != "pci" {
		of = filepath.Join(dir, device)
	}
	require.NoError(h.tb, os.MkdirAll(filepath.Join(h.root, of, "net"), 0o755))
	require.NoError(h.tb, os.Symlink("../../drivers/igb", filepath.Join(h.root, of, "driver")))
	if name == "" {
		return
	}
	h.write("class/net/"+name+"/speed", "25000")
	h.link(name, &netlink.Device{LinkAttrs: netlink.LinkAttrs{ParentDev: device, ParentDevBus: bus}})
}

func (h *host) link(name string, l netlink.Link) int {
	a := l.Attrs()
	a.Name = name
	a.Index = len(h.links) + 2
	a.MTU = 9000
	a.NetNsID = -1
	a.HardwareAddr = net.HardwareAddr{2, 0, 0, 0, 0, byte(a.Index)}
	h.links = append(h.links, l)
	return a.Index
}

func (h *host) Links() ([]hostnet.Link, error) {
	var links []hostnet.Link
	for _, l := range h.links {
		links = append(links, hostnet.Link{Index: l.Attrs().Index, Name: l.Attrs().Name, Master: l.Attrs().MasterIndex})
	}
	return links, h.err
}
func (h *host) DefaultRoutes() ([]hostnet.DefaultRoute, error) { return h.routes, nil }
func (h *host) Addresses() ([]hostnet.Address, error)          { return h.addrs, nil }

func (h *host) manager(c *config) *Manager {
	m := newManager(types.Node{
		Logger: slog.New(slog.DiscardHandler), SysfsPath: h.root,
		Addresses: func() ([]netip.Addr, <-chan struct{}) { return h.nodeIPs, nil },
		Prepared:  func(device string) bool { return h.prepared[device] },
		Shared:    func(device string) bool { return device == h.shared },
		Pools:     func() []v2alpha1.CiliumNetworkDriverDevicePoolConfig { return h.pools },
	}, c, &nic.Speeds{}, newDrivers(nil), ownership.NICs{Dir: nicowner.Dir(h.tb.TempDir())})
	m.readHost = func(nodeIPs []netip.Addr) ([]netlink.Link, *hostnet.View, error) {
		view, err := hostnet.Scan(h, nodeIPs)
		return h.links, view, err
	}
	return m
}

// scan returns the devices and the reasons for skipped devices, both by name.
func (h *host) scan(m *Manager) (devices map[string]*NIC, skipped map[string]string) {
	h.tb.Helper()
	s, err := m.scan()
	require.NoError(h.tb, err)
	devices = map[string]*NIC{}
	skipped = map[string]string{}
	for _, d := range s.Devices {
		devices[device.InfoOf(d).Name] = d.(*NIC)
	}
	for _, d := range s.Skipped {
		skipped[d.Device] = d.Reason
	}
	return devices, skipped
}

// NICs that the node or VFs depend on are not published, and the reason names the dependency.
func TestScan(t *testing.T) {
	h := newHost(t)
	h.card("0000:03:00.0", "ens1f0", "pci", "0000:03:00.0")
	h.card("0000:03:00.1", "ens1f1", "pci", "0000:03:00.1")
	for _, vf := range []string{"0", "1", "2", "3"} {
		h.write("bus/pci/devices/0000:03:00.1/virtfn"+vf, "")
	}
	h.card("0000:03:00.2", "ens1f2", "pci", "0000:03:00.2")
	h.card("0000:03:10.0", "ens1v0", "pci", "0000:03:10.0")
	require.NoError(t, os.Symlink("../0000:03:00.1", filepath.Join(h.root, "bus/pci/devices/0000:03:10.0/physfn")))
	h.card("0000:00:04.0", "eth1", "virtio", "virtio1")
	h.card("0000:04:00.0", "member", "pci", "0000:04:00.0")
	bond := h.link("bond0", &netlink.Bond{})
	h.links[len(h.links)-2].Attrs().MasterIndex = bond
	h.card("0000:05:00.0", "uplink", "pci", "0000:05:00.0")
	h.routes = []hostnet.DefaultRoute{{Index: h.links[len(h.links)-1].Attrs().Index}}
	h.card("0000:06:00.0", "port0", "pci", "0000:06:00.0")
	h.link("port1", &netlink.Device{LinkAttrs: netlink.LinkAttrs{ParentDev: "0000:06:00.0", ParentDevBus: "pci"}})
	h.card("0000:07:00.0", "", "pci", "0000:07:00.0")
	h.card("0000:08:00.0", "", "pci", "0000:08:00.0")
	h.prepared["0000-08-00-0"] = true
	h.write("bus/pci/devices/0000:09:00.0/vendor", "0x1234") // no NIC
	h.pools = []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{PoolName: "p", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{
		DeviceManagers: []string{"netdev"}, IfNames: []string{"bond0", "ens1f0"},
	}}}

	h.card("0000:0a:00.0", "shared0", "pci", "0000:0a:00.0")
	h.shared = "macvlan-shared0"

	devices, skipped := h.scan(h.manager(&config{needed: map[string]string{"ens1f2": "is configured as an SR-IOV PF"}}))
	require.Len(t, devices, 3)
	require.Equal(t, map[string]string{
		"0000-03-00-1": "its interface ens1f1 has 4 VFs, which would lose their physical function",
		"0000-03-00-2": "its interface ens1f2 is configured as an SR-IOV PF",
		"0000-04-00-0": "its interface member is part of the node's own network: it has the upper device bond0",
		"0000-05-00-0": "its interface uplink is part of the node's own network: it carries a default route",
		"0000-06-00-0": "it has several interfaces, port0 and port1, which cannot be published separately",
		"0000-0a-00-0": "pods have links on its interface shared0",
		"0000-07-00-0": "its interface is not in the host's network namespace",
		"bond0":        "it is a link of kind bond and not a hardware device: the kernel would refuse to move it, or delete it with the pod",
	}, skipped)

	d := devices["0000-03-00-0"]
	require.Equal(t, "ens1f0", d.Info().KernelIfName)
	require.Equal(t, nic.PCI("0000:03:00.0"), d.Link())
	attrs := d.Info().Attributes()
	require.Equal(t, int64(25000), *attrs["linkSpeed"].IntValue)
	require.Equal(t, int64(9000), *attrs["mtu"].IntValue)
	require.False(t, *attrs["virtual"].BoolValue)
	require.Equal(t, "igb", *attrs["driver"].StringValue)
	require.Equal(t, nic.Identity{Bus: "virtio", Device: "virtio1"}, devices["0000-00-04-0"].Link())
	require.Empty(t, devices["0000-08-00-0"].Info().KernelIfName, "it is in a pod; Merge completes it")

	h.nodeIPs = nil
	devices, skipped = h.scan(h.manager(nil))
	require.NotContains(t, devices, "0000-03-00-0")
	require.Contains(t, skipped["0000-03-00-0"], "the Node has no address in its status yet")

	h.err = errors.New("boom")
	_, err := h.manager(nil).scan()
	require.ErrorIs(t, err, h.err, "nobody knows what the node needs")
}

// A NIC with a default route in a policy table is published only for pools that set policyRouted.
func TestPolicyRouted(t *testing.T) {
	h := newHost(t)
	h.card("0000:03:00.0", "rail0", "pci", "0000:03:00.0")
	h.routes = []hostnet.DefaultRoute{{Index: h.links[0].Attrs().Index, Policy: true}}
	filter := &v2alpha1.CiliumNetworkDriverDeviceFilter{}
	h.pools = []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{PoolName: "none"}, {PoolName: "p", Filter: filter}}
	m := h.manager(nil)
	devices, skipped := h.scan(m)
	require.Empty(t, devices)
	require.Equal(t, map[string]string{
		"0000-03-00-0": "its interface rail0 carries a default route of a policy table, and no matching pool sets policyRouted",
	}, skipped)
	snapshot, err := m.scan()
	require.NoError(t, err)
	require.Equal(t, "p", snapshot.Skipped[0].WantedBy)
	filter.PolicyRouted = true
	devices, skipped = h.scan(m)
	require.Empty(t, skipped)
	require.True(t, devices["0000-03-00-0"].Info().Match(filter))
	require.False(t, devices["0000-03-00-0"].Info().Match(&v2alpha1.CiliumNetworkDriverDeviceFilter{}))

	// A NIC that is back from a pod but not released yet still counts as having that route.
	h.routes = nil
	h.prepared["0000-03-00-0"] = true
	devices, _ = h.scan(m)
	require.Empty(t, devices["0000-03-00-0"].Info().KernelIfName, "by which the inventory keeps what it has until the next scan")
}

// A configuration can name a NIC by an alternative name, as ip(8) can.
func TestAlternativeNames(t *testing.T) {
	h := newHost(t)
	h.card("0000:03:00.0", "rail0", "pci", "0000:03:00.0")
	h.card("0000:04:00.0", "parent0", "pci", "0000:04:00.0")
	h.card("0000:05:00.0", "shared0", "pci", "0000:05:00.0")
	h.card("0000:06:00.0", "", "pci", "0000:06:00.0")
	h.link("bond0", &netlink.Bond{})
	for _, l := range h.links {
		l.Attrs().AltNames = []string{"alt-" + l.Attrs().Name}
	}
	h.shared = "macvlan-alt-shared0"
	h.prepared["0000-06-00-0"] = true
	filter := &v2alpha1.CiliumNetworkDriverDeviceFilter{
		DeviceManagers: []string{"netdev"}, IfNames: []string{"alt-rail0", "alt-rail1", "alt-bond0"},
	}
	h.pools = []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{PoolName: "p", Filter: filter}}
	m := h.manager(&config{needed: map[string]string{"alt-parent0": "is a subinterface parent"}})
	devices, skipped := h.scan(m)
	require.True(t, devices["0000-03-00-0"].Info().Match(filter))
	require.Equal(t, "its interface alt-parent0 is a subinterface parent", skipped["0000-04-00-0"])
	require.Equal(t, "pods have links on its interface alt-shared0", skipped["0000-05-00-0"])
	require.Contains(t, skipped["bond0"], "it is a link of kind bond")

	// A NIC stays in its pool while it is in a pod, also after a restart of the agent.
	prepared, err := devicetest.From(m.Decode([]byte(`{"pciAddr": "0000:06:00.0", "kernelIfName": "rail1",
		"original": {"link": {"name": "rail1", "altNames": ["alt-rail1"]}}}`), device.ClaimStatus))
	require.NoError(t, err)
	require.True(t, device.From(devices["0000-06-00-0"].Merge(prepared)).Info().Match(filter))
}

func TestMatch(t *testing.T) {
	d := &NIC{Addr: "0000:03:00.0", KernelIfaceName: "ens1f0", Vendor: "0x8086", DeviceID: "0x10c9", Driver: "igb"}
	type filter = v2alpha1.CiliumNetworkDriverDeviceFilter
	for _, f := range []filter{
		{}, {DeviceManagers: []string{"netdev"}}, {IfNames: []string{"x", "ens1f0"}}, {PciAddrs: []string{"0000:03:00.0"}},
		{VendorIDs: []string{"0x8086"}, DeviceIDs: []string{"0x10c9"}, Drivers: []string{"igb"}}, {PolicyRouted: true},
	} {
		require.True(t, d.Info().Match(&f), "%+v", f)
	}
	for _, f := range []filter{
		{DeviceManagers: []string{"sr-iov"}}, {IfNames: []string{"ens1f1"}}, {PfNames: []string{"ens1f0"}}, {ParentIfNames: []string{"ens1f0"}},
		{PciAddrs: []string{"0000:03:00.1"}}, {Drivers: []string{"igbvf"}},
	} {
		require.False(t, d.Info().Match(&f), "%+v", f)
	}
	require.False(t, d.Info().Match(nil))
}

// A physical NIC cannot be confined to a VLAN.
func TestValidate(t *testing.T) {
	d := &NIC{Addr: "0000:03:00.0"}
	five := 5
	for want, cfg := range map[string]types.DeviceConfig{
		"vlan: a physical NIC does not support this parameter":                        {Vlan: &five},
		"network: storage is VLAN 5, but a physical NIC cannot be confined to a VLAN": {Network: "storage", Joined: &types.Network{VLAN: 5}},
		"network: storage has settings for VFs":                                       {Network: "storage", Joined: &types.Network{VF: types.VFRights{LinkState: "Enable"}}},
		"mac: nothing can enforce":                                                    {Driver: v2alpha1.DriverVFIO, MAC: "02:00:00:00:00:01"},
		"vhost: a physical NIC supports it only":                                      {Vhost: true},
		"rdma: 0000-03-00-0 has no RDMA device":                                       {RDMA: true},
		"podIfName: ":                                                                 {PodIfName: "lo"},
	} {
		require.ErrorContains(t, d.Validate(cfg), want)
	}
	require.NoError(t, d.Validate(types.DeviceConfig{PodIfName: "net1", KeepAddresses: true, Network: "flat", Joined: &types.Network{MTU: 9000}}))
}

// NICs that other device managers use are not published, unless those managers are disabled.
func TestNeeded(t *testing.T) {
	require.Equal(t, map[string]string{
		"pf0":  "is configured as an SR-IOV PF (deviceManagerConfigs.sriov.ifaces)",
		"eth1": "is a subinterface parent (deviceManagerConfigs.macvlan.parents)",
	}, neededBy(v2alpha1.CiliumNetworkDriverDeviceManagerConfig{
		SRIOV:   &v2alpha1.SRIOVDeviceManagerConfig{Enabled: true, Ifaces: []v2alpha1.SRIOVDeviceConfig{{IfName: "pf0", VfCount: 4}, {IfName: "pf1"}}},
		Macvlan: &v2alpha1.MacvlanDeviceManagerConfig{Enabled: true, Parents: []v2alpha1.MacvlanParent{{IfName: "eth1"}}},
		IPvlan:  &v2alpha1.IPvlanDeviceManagerConfig{Parents: []v2alpha1.IPvlanParent{{IfName: "eth2"}}},
	}))
}

func TestOnlyTheFirstVFOfACardCausesAScan(t *testing.T) {
	const pf, vf = "0000:03:00.0", "0000:03:10.0"
	h := newHost(t)
	m := h.manager(nil)
	h.card(pf, "ens1f0", "pci", pf)
	h.scan(m)

	h.card(vf, "ens1v0", "pci", vf)
	h.write("bus/pci/devices/"+pf+"/virtfn0", "")
	require.NoError(t, os.Symlink("../"+pf, filepath.Join(h.root, "bus/pci/devices", vf, "physfn")))
	ofPF, ofVF := h.links[0], h.links[1]
	require.True(t, m.eventMatters(ofVF), "the card can no longer go to a pod")

	h.scan(m)
	require.False(t, m.eventMatters(ofVF))
	require.True(t, m.eventMatters(ofPF))
}
