// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// node is a namespace with a NIC that has an address, a route, and a default route in a policy table. The NIC is a
// veth, so it differs from hardware only in its identity.
type node struct {
	*Manager
	*netlink.Handle
	path string
	nic  *NIC
}

func newNode(t *testing.T) *node {
	path := testenv.NetNS(t)
	ns, err := netns.GetFromPath(path)
	require.NoError(t, err)
	defer ns.Close()
	h, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	require.NoError(t, err)
	t.Cleanup(h.Close)
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "rail0"
	require.NoError(t, h.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "leaf"}))
	for _, name := range []string{"rail0", "leaf"} {
		l, err := h.LinkByName(name)
		require.NoError(t, err)
		require.NoError(t, h.LinkSetUp(l))
	}
	fake := newHost(t)
	fake.card("0000:03:00.0", "", "pci", "0000:03:00.0")
	n := &node{Manager: fake.manager(nil), Handle: h, path: path}
	n.open = func() (*nic.Place, error) { return nic.Open(slog.New(slog.DiscardHandler), path, fake.root) }
	n.readHost = n.readHostNetwork
	n.isHardware = isRail

	link := n.link(t, "rail0")
	addr, err := netlink.ParseAddr("10.1.2.5/31")
	require.NoError(t, err)
	require.NoError(t, h.AddrAdd(link, addr))
	for to, table := range map[string]int{"192.0.2.0/24": 0, "0.0.0.0/0": 101} {
		require.NoError(t, h.RouteAdd(&netlink.Route{
			LinkIndex: link.Attrs().Index, Dst: netipx.PrefixIPNet(netip.MustParsePrefix(to)), Gw: netip.MustParseAddr("10.1.2.4").AsSlice(), Table: table,
		}))
	}
	c, err := n.sysfs.card("0000:03:00.0")
	require.NoError(t, err)
	n.nic = n.device(c)
	n.describe(n.nic, link)
	host, err := n.open()
	require.NoError(t, err)
	defer host.Close()
	n.nic.id = host.Identify(link)
	return n
}

func (n *node) link(t *testing.T, name string) netlink.Link {
	t.Helper()
	l, err := n.LinkByName(name)
	require.NoError(t, err)
	return l
}

// addressing returns the NIC's addresses and routes on the host.
func (n *node) addressing(t *testing.T) nic.Addressing {
	t.Helper()
	host, err := n.open()
	require.NoError(t, err)
	defer host.Close()
	own, err := host.Addressing(n.link(t, "rail0").Attrs().Index)
	require.NoError(t, err)
	own.Read = 0
	// The kernel recreates the link-local address.
	own.Addresses = own.Addresses[:1]
	return own
}

// A NIC moves into a pod with its addresses. After a restart of the agent, the journal is enough to restore it.
func TestLife(t *testing.T) {
	n := newNode(t)
	cfg := types.DeviceConfig{PodIfName: "net1", KeepAddresses: true}
	_, err := n.nic.Setup(t.Context(), cfg)
	require.ErrorContains(t, err, "its interface rail0 is part of the node's own network: it carries a default route", "no pool has allowed that")
	owner, err := n.owners.Owner(n.nic.Info().OwnerKey)
	require.NoError(t, err)
	require.Nil(t, owner)

	n.nic.PolicyRouted = true
	found, err := devicetest.From(n.nic.Remember(t.Context(), cfg))
	require.NoError(t, err)
	prepared, err := devicetest.From(found.Setup(t.Context(), cfg))
	require.NoError(t, err)
	require.Equal(t, found, prepared)
	owner, err = n.owners.Owner(n.nic.Info().OwnerKey)
	require.NoError(t, err)
	require.Equal(t, "a claim that has device 0000-03-00-0", owner.For)

	state := nic.Read(n.link(t, "rail0"))
	own := n.addressing(t)
	require.Len(t, own.Routes, 2)
	check := func() error {
		return n.Check(t.Context(), []types.Prepared{{Device: prepared, Config: cfg}})[0]
	}
	require.NoError(t, check())
	needed := &netlink.Route{LinkIndex: n.link(t, "rail0").Attrs().Index, Gw: netip.MustParseAddr("10.1.2.4").AsSlice()}
	require.NoError(t, n.RouteAdd(needed))
	require.ErrorContains(t, check(), "it carries a default route", "the node has come to need it before the pod's sandbox started")
	_, err = prepared.Setup(t.Context(), cfg)
	require.ErrorContains(t, err, "it carries a default route")
	require.NoError(t, n.RouteDel(needed))
	pod := testenv.NetNS(t)
	mover := links.New(slog.New(slog.DiscardHandler), links.Config{HostNetNS: n.path, Sysfs: t.TempDir()})
	att, err := mover.Attach(t.Context(), pod, prepared, 0, cfg, nil)
	require.NoError(t, err)
	require.Equal(t, "net1", att.IfName)
	require.Contains(t, att.IPs, "10.1.2.5/31")

	data, err := prepared.Encode(device.Journal)
	require.NoError(t, err)
	restored, err := devicetest.From(n.Decode(data, device.Journal))
	require.NoError(t, err)
	restored.(*NIC).id = n.nic.id
	require.Equal(t, prepared, restored)
	again, err := devicetest.From(restored.Setup(t.Context(), cfg))
	require.NoError(t, err)
	require.Equal(t, restored, again, "it keeps what it remembers while the NIC is in the pod")
	require.NoError(t, check())

	require.NoError(t, mover.Detach(t.Context(), pod, restored))
	for range 2 {
		require.NoError(t, restored.Free(t.Context(), cfg))
		require.Equal(t, state, nic.Read(n.link(t, "rail0")))
		require.Equal(t, own, n.addressing(t))
		owner, err = n.owners.Owner(n.nic.Info().OwnerKey)
		require.NoError(t, err)
		require.Nil(t, owner)
	}
}

// The claim status stores no addresses, because anyone who can write it could otherwise choose the node's.
func TestRecordHasNoAddresses(t *testing.T) {
	n := newNode(t)
	n.nic.PolicyRouted = true
	prepared, err := devicetest.From(n.nic.Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	data, err := prepared.Encode(device.ClaimStatus)
	require.NoError(t, err)
	require.NotContains(t, string(data), "10.1.2.5")
	restored, err := devicetest.From(n.Decode(data, device.ClaimStatus))
	require.NoError(t, err)
	require.Nil(t, restored.(*NIC).Original.Own)
}

func TestRestoreRefuses(t *testing.T) {
	h := newHost(t)
	h.card("0000:03:00.0", "", "pci", "0000:03:00.0")
	h.write("bus/pci/devices/0000:03:10.0/physfn", "")
	gone, err := devicetest.From(h.manager(nil).Decode([]byte(`{"pciAddr": "0000:09:00.0", "kernelIfName": "x", "original": {"link": {"name": "x"}}}`), device.ClaimStatus))
	require.NoError(t, err)
	require.Equal(t, nic.PCI("0000:09:00.0"), gone.Link())
	for want, data := range map[string]string{
		"decode NIC: ":                                   `{`,
		"pciAddr: \"../x\" is not a PCI address":         `{"pciAddr": "../x"}`,
		"original: is missing, the device was not":       `{"pciAddr": "0000:03:00.0"}`,
		"original.link.name: is missing":                 `{"pciAddr": "0000:03:00.0", "original": {}}`,
		"kernelIfName: ":                                 `{"pciAddr": "0000:03:00.0", "kernelIfName": "a/b", "original": {"link": {"name": "x"}}}`,
		"original.link.altNames[0]: ":                    `{"pciAddr": "0000:03:00.0", "kernelIfName": "x", "original": {"link": {"name": "x", "altNames": ["a/b"]}}}`,
		"original.permanentMAC: \"x\" is not a hardware": `{"pciAddr": "0000:03:00.0", "kernelIfName": "x", "original": {"link": {"name": "x"}, "permanentMAC": "x"}}`,
		"0000:03:10.0: the PCI device is a VF":           `{"pciAddr": "0000:03:10.0", "kernelIfName": "x", "original": {"link": {"name": "x"}}}`,
	} {
		_, err := h.manager(nil).Decode([]byte(data), device.ClaimStatus)
		require.ErrorContains(t, err, want)
	}
}

func FuzzDecode(f *testing.F) {
	h := newHost(f)
	h.card("0000:03:00.0", "", "pci", "0000:03:00.0")
	m := h.manager(nil)
	f.Add([]byte(`{"pciAddr":"0000:03:00.0","kernelIfName":"ens1f0","mtu":1500,"mac":"02:00:00:00:00:01","vendor":"0x8086","deviceID":"0x10c9","driver":"igb",` +
		`"original":{"link":{"name":"ens1f0","mtu":1500,"up":true},"permanentMAC":"02:00:00:00:00:01"},"own":{"addresses":[{"local":"10.1.2.5","prefixLen":31}]}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		dev, err := devicetest.From(m.Decode(data, device.ClaimStatus))
		if err != nil {
			return
		}
		require.NotContains(t, dev.Info().Name, "/")
		require.NoError(t, dev.HostState().Validate())
		require.NotEmpty(t, dev.Link().Device)
		if noted, err := dev.(*NIC).withJournalData(data); err == nil {
			require.NoError(t, device.InfoOf(noted).Addressing.Validate())
		}
	})
}

// Routes are restored on the host even if the kernel rejects them in their listed form or order.
func TestRoutesComeBack(t *testing.T) {
	for name, add := range map[string]func(*testing.T, *node){
		"beside that of another NIC": func(t *testing.T, n *node) {
			require.NoError(t, n.LinkSetUp(n.link(t, "lo")))
			require.NoError(t, n.RouteAppend(&netlink.Route{
				LinkIndex: n.link(t, "lo").Attrs().Index, Dst: netipx.PrefixIPNet(netip.MustParsePrefix("192.0.2.0/24")),
			}))
		},
		"from an IPv6 address": func(t *testing.T, n *node) {
			addr, err := netlink.ParseAddr("2001:db8::5/64")
			require.NoError(t, err)
			rail := n.link(t, "rail0")
			require.NoError(t, n.AddrAdd(rail, addr))
			route := &netlink.Route{LinkIndex: rail.Attrs().Index, Dst: netipx.PrefixIPNet(netip.MustParsePrefix("2001:db8:1::/48")), Src: addr.IP}
			require.Eventually(t, func() bool { return n.RouteAdd(route) == nil }, time.Minute, 50*time.Millisecond, "the address stays tentative")
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			cfg := types.DeviceConfig{}
			add(t, n)
			before := n.addressing(t)
			n.nic.PolicyRouted = true
			prepared, err := devicetest.From(n.nic.Setup(t.Context(), cfg))
			require.NoError(t, err)
			pod := testenv.NetNS(t)
			mover := links.New(n.log, links.Config{HostNetNS: n.path, Sysfs: t.TempDir()})
			_, err = mover.Attach(t.Context(), pod, prepared, 0, cfg, nil)
			require.NoError(t, err)
			require.NoError(t, mover.Detach(t.Context(), pod, prepared))
			require.NoError(t, prepared.Free(t.Context(), cfg))
			require.Equal(t, before, n.addressing(t))
		})
	}
}

// A NIC without a carrier is unhealthy, unless it is down or a claim has just released it.
func TestExamine(t *testing.T) {
	n := newNode(t)
	skipReason := func(dev types.Device) []types.Fault {
		faults, errs := n.Examine(t.Context(), []types.Prepared{{Device: dev}}, true)
		require.NoError(t, errs[0])
		return faults[0]
	}
	require.Empty(t, skipReason(n.nic))
	require.NoError(t, n.LinkSetDown(n.link(t, "leaf")))
	fault := []types.Fault{{Cause: types.CauseNoCarrier, Of: types.OfPF, Message: "its interface rail0 has no carrier; to fix it: check the cable and the switch"}}
	require.Equal(t, fault, skipReason(n.nic))

	prepared := *n.nic
	prepared.Original = &Original{}
	require.Empty(t, skipReason(&prepared))
	require.Empty(t, skipReason(n.nic), "its link is being trained")
	n.idleTracker.busy[n.nic.Addr] = time.Now().Add(-linkTrainingTime)
	require.Equal(t, fault, skipReason(n.nic))

	require.NoError(t, n.LinkSetDown(n.link(t, "rail0")))
	require.Empty(t, skipReason(n.nic))
}

func TestSysctlsOfOtherFiles(t *testing.T) {
	require.NoError(t, Sysctls{"ipv6/accept_ra": "0"}.validate())
	require.Error(t, Sysctls{"ipv4/../all/forwarding": "0"}.validate())
}

// The NIC's holder could read the frames of a pod that a CNI plugin gave a link on it.
func TestLinkOfAnotherPod(t *testing.T) {
	n, other := newNode(t), newNode(t)
	n.nic.PolicyRouted = true
	pod := testenv.HeldNetNS(t)
	stack := func(on *node, name string) {
		require.NoError(t, on.LinkAdd(&netlink.Macvlan{LinkAttrs: netlink.LinkAttrs{
			Name: name, ParentIndex: on.link(t, "rail0").Attrs().Index, Namespace: netlink.NsFd(pod),
		}}))
	}
	stack(other, "net1")
	_, err := n.nic.Remember(t.Context(), types.DeviceConfig{})
	require.NoError(t, err, "that is a link with the same index elsewhere")
	stack(n, "net2")
	_, err = n.nic.Remember(t.Context(), types.DeviceConfig{})
	require.ErrorContains(t, err, `its interface rail0 carries the macvlan link "net2" of the network namespace`)
}
