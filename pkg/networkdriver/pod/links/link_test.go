// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

func withLink(link types.LinkSettings) types.DeviceConfig {
	config := podtest.WithAddresses(false)
	config.Joined.Link = &link
	return config
}

func TestMACAndMTU(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("nic0")
	config := types.DeviceConfig{PodIfName: "net1", MAC: "02:00:5e:10:00:01", PodMTU: 1400}
	att, err := f.Attach(f.ctx, f.pod.Path, dev, config)
	require.NoError(t, err)
	require.Equal(t, config.MAC, att.MAC)
	require.Equal(t, config.MAC, f.pod.Link("net1").Attrs().HardwareAddr.String())
	require.Equal(t, 1400, f.pod.Link("net1").Attrs().MTU)
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	f.host.RequireRestored(dev)
}

// What the kernel refuses because of a claim is the pod's problem, and leaves the parent unchanged.
func TestRefusedMACAndMTU(t *testing.T) {
	f := setup(t)
	parent := f.host.AddLink("parent0")
	require.NoError(t, f.host.LinkSetUp(f.host.Link("parent0")))
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "sub0"
	attrs.ParentIndex = parent.ID.Index
	require.NoError(t, f.host.LinkAdd(&netlink.Macvlan{LinkAttrs: attrs}))
	require.NoError(t, f.host.LinkSetAlias(f.host.Link("sub0"), "sub"))
	id := nic.Identity{Kind: "macvlan", Index: f.host.Link("sub0").Attrs().Index, Alias: "sub"}
	dev := f.host.Prepared(podtest.FakeDevice{Name: "sub0", ID: id}, "sub0")

	for words, config := range map[string]types.DeviceConfig{
		"is in use on the parent NIC":        {MAC: parent.Host.MAC},
		"mtu: the NIC's driver refuses 9000": {PodMTU: 9000},
		"raise that of its PF":               {PodMTU: 9000},
	} {
		_, err := f.Attach(f.ctx, f.pod.Path, dev, config)
		require.ErrorContains(t, err, words)
		require.ErrorIs(t, err, ErrPodConflict)
		f.host.RequireRestored(dev)
		require.Equal(t, 1500, f.host.Link("parent0").Attrs().MTU)
	}

	att, err := f.Mover.Attach(f.ctx, f.pod.Path, dev, 0,
		types.DeviceConfig{MAC: parent.Host.MAC, MACIsDerived: true},
		func() { t.Error("A VF would enter the pod outside its VLAN.") })
	require.NoError(t, err, "no claim has asked for a derived address")
	require.Equal(t, dev.Host.MAC, att.MAC)
}

// staleVF behaves like igbvf after a reset of its PF: it refuses a MAC address until its link has been up and down.
type staleVF struct {
	up, wasReset bool
	mac          net.HardwareAddr
}

func (v *staleVF) ChangeInPlace(_ int, change rtlink.Change) error {
	if change.MAC != nil {
		if !v.wasReset {
			return unix.EADDRNOTAVAIL
		}
		v.mac = change.MAC
	}
	up := change.Flags&unix.IFF_UP != 0
	v.wasReset = v.wasReset || v.up && !up
	v.up = up
	return nil
}

func (v *staleVF) AwaitMAC(_ int, mac net.HardwareAddr) error {
	if !slices.Equal(v.mac, mac) {
		return nic.ErrMACNotTaken
	}
	return nil
}

// The VF would refuse a second request for the address.
func TestPendingMACIsNotRequestedAgain(t *testing.T) {
	change := rtlink.Change{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}, Flags: unix.IFF_UP, Mask: unix.IFF_UP}
	vf := &staleVF{mac: change.MAC}
	sent := time.Now().Add(-2 * time.Second)
	require.NoError(t, retryAfterMove(vf, 1, change, unix.EAGAIN, sent))
	require.True(t, vf.up)
	require.True(t, refusesMAC(retryAfterMove(&staleVF{}, 1, change, unix.EAGAIN, sent)))

	busy := &staleVF{wasReset: true}
	require.NoError(t, retryAfterMove(busy, 1, change, unix.EAGAIN, time.Now()), "a quick refusal is repeated")
	require.Equal(t, change.MAC, busy.mac)
}

func TestMACAfterResetOfPF(t *testing.T) {
	vf := &staleVF{}
	change := rtlink.Change{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}, Mask: unix.IFF_UP}
	require.ErrorIs(t, retryAfterMove(vf, 1, change, unix.EINVAL, time.Now()), unix.EINVAL)
	require.Equal(t, &staleVF{}, vf, "another error causes no reset")

	require.NoError(t, retryAfterMove(vf, 1, change, vf.ChangeInPlace(1, change), time.Now()))
	require.Equal(t, &staleVF{wasReset: true, mac: change.MAC}, vf)
}

func TestClaimSysctls(t *testing.T) {
	f := setup(t)
	f.pod.AddLink("eth0")
	config := withLink(types.LinkSettings{SysctlIPv4: map[string]string{"arp_ignore": "2", "arp_notify": "1"}})
	config.PodIfName = "net.1"
	config.InterfaceSysctlIPv4 = map[string]string{"arp_ignore": "1"}
	config.InterfaceSysctlIPv6 = map[string]string{"hop_limit": "17"}
	_, err := f.Attach(f.ctx, f.pod.Path, f.host.AddLink("nic0"), config)
	require.NoError(t, err)
	require.Equal(t, "1", f.pod.Sysctl("ipv4/conf/net.1/arp_ignore"), "the claim overrides the network")
	require.Equal(t, "1", f.pod.Sysctl("ipv4/conf/net.1/arp_notify"))
	require.Equal(t, "17", f.pod.Sysctl("ipv6/conf/net.1/hop_limit"))
	require.Equal(t, "64", f.pod.Sysctl("ipv6/conf/eth0/hop_limit"))
	require.Equal(t, "64", f.host.Sysctl("ipv6/conf/all/hop_limit"))

	dev := f.host.AddLink("nic1")
	_, err = f.Attach(f.ctx, f.pod.Path, dev,
		types.DeviceConfig{InterfaceSysctlIPv6: map[string]string{"hop_limit": "999"}})
	require.ErrorContains(t, err, "hop_limit")
	require.ErrorIs(t, err, ErrPodConflict)
	f.host.RequireRestored(dev)
}

func TestLinkSettings(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("nic0")
	_, err := f.Attach(f.ctx, f.pod.Path, dev, withLink(types.LinkSettings{
		AllMulticast: true, Promiscuous: true, Sizes: netsettings.Sizes{GSO: 131072, GRO: 32768},
		Features: map[string]bool{"tx": false, "rx-gro": true},
	}))
	require.NoError(t, err)
	now := nic.Read(f.pod.Link("net1"))
	require.True(t, now.AllMulti && now.Promisc)
	require.EqualValues(t, 131072, now.Sizes.GSO)
	require.EqualValues(t, 32768, now.Sizes.GRO)

	// The kernel's oldest requests report an offload independently of the code that set it.
	conn := f.pod.Dial()
	defer conn.Close()
	for command, want := range map[byte]byte{unix.ETHTOOL_GTXCSUM: 0, unix.ETHTOOL_GGRO: 1} {
		request := []byte{command, 0, 0, 0, 9, 0, 0, 0}
		require.NoError(t, conn.Ethtool("net1", request))
		require.Equal(t, want, request[4], "command %#x", command)
	}
	require.ErrorContains(t, setFeatures(conn, "net1", map[string]bool{"tx-tcp-segmentation": true}),
		"depends on another feature")

	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	f.host.RequireRestored(dev)
}

func TestRefusedFeatures(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("nic0")
	for feature, words := range map[string]string{"rx-grow": "the kernel has no feature", "lro": "lro cannot be set to true"} {
		_, err := f.Attach(f.ctx, f.pod.Path, dev,
			withLink(types.LinkSettings{Features: map[string]bool{feature: true}}))
		require.ErrorContains(t, err, words)
		require.ErrorIs(t, err, ErrPodConflict)
		f.host.RequireRestored(dev)
	}
}

// skipWithoutKind skips the test if the attach failed only because the kernel lacks the kind of master. That failure
// must name the module and undo the move.
func (f *fixture) skipWithoutKind(t *testing.T, err error, dev podtest.FakeDevice) {
	t.Helper()
	if errors.Is(err, unix.EOPNOTSUPP) {
		require.ErrorContains(t, err, "install the kernel module")
		f.host.RequireRestored(dev)
		t.Skip(err)
	}
	require.NoError(t, err)
}

func TestBond(t *testing.T) {
	f := setup(t)
	devices := []podtest.FakeDevice{f.host.AddLink("nic0"), f.host.AddLink("nic1")}
	configs := make([]types.DeviceConfig, len(devices))
	var att *types.Attachment
	for _, i := range []int{1, 0, 0} { // any order, and twice
		configs[i] = podtest.WithAddresses(false)
		configs[i].Bond = &types.Bond{Mode: types.BondActiveBackup}
		configs[i].BondMember = i
		var err error
		att, err = f.Attach(f.ctx, f.pod.Path, devices[i], configs[i])
		f.skipWithoutKind(t, err, devices[i])
	}
	bond := f.pod.Link("net1").(*netlink.Bond)
	require.Equal(t, netlink.BOND_FAIL_OVER_MAC_ACTIVE, bond.FailOverMac)
	require.Equal(t, bond.Index, f.pod.Link("net1_1").Attrs().MasterIndex)
	require.Equal(t, "net1", att.IfName)
	require.Equal(t, f.pod.Link("net1_0").Attrs().Index, att.DeviceIndex())
	require.Contains(t, att.IPs, "192.0.2.10/24")

	for i, dev := range devices {
		require.Contains(t, f.pod.Names(), "net1", "the bond stays while it has a member")
		require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
		require.NoError(t, f.RemoveRules(f.pod.Path, dev, configs[i]))
		f.host.RequireRestored(dev)
	}
	require.Empty(t, f.pod.Names())
}

func TestVRF(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("nic0")
	config := withLink(types.LinkSettings{VRF: types.VRF{Name: "red", Table: 7}})
	config.Joined.Routes = []types.Route{{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("192.0.2.1")}}
	att, err := f.Attach(f.ctx, f.pod.Path, dev, config)
	f.skipWithoutKind(t, err, dev)
	require.Contains(t, f.pod.RoutesOf(att.IfIndex, 7), "0.0.0.0/0 via 192.0.2.1")
	require.Empty(t, f.pod.RoutesOf(att.IfIndex, unix.RT_TABLE_MAIN))
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	require.NoError(t, f.RemoveRules(f.pod.Path, dev, config))
	require.Empty(t, f.pod.Names())
}

// Attach writes the sysctls that the network specifies. By default, it ignores router advertisements.
func TestInterfaceSettings(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	one := 1
	yes := true
	config := types.DeviceConfig{PodIfName: "net1", Network: "storage", Joined: &types.Network{
		Interface: types.InterfaceSettings{ARPIgnore: &one, RPFilter: new(int), Forwarding: &yes, AcceptRA: &one},
	}}
	_, err := f.Attach(f.ctx, f.pod.Path, dev, config)
	require.NoError(t, err)
	require.True(t, isUp(f.pod.Link("net1")))
	for file, want := range map[string]string{
		"ipv4/conf/net1/arp_ignore": "1", "ipv4/conf/net1/rp_filter": "0", "ipv4/conf/net1/forwarding": "1",
		"ipv6/conf/net1/forwarding": "1",
		"ipv6/conf/net1/accept_ra":  "1", "ipv4/conf/net1/arp_announce": f.pod.Sysctl("ipv4/conf/default/arp_announce"),
	} {
		require.Equal(t, want, f.pod.Sysctl(file), file)
	}
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	f.host.RequireRestored(dev)
	require.Equal(t, f.host.Sysctl("ipv4/conf/default/forwarding"), f.host.Sysctl("ipv4/conf/v0/forwarding"),
		"the pod's sysctls do not return to the host")

	_, err = f.Attach(f.ctx, f.pod.Path, dev,
		types.DeviceConfig{PodIfName: "net1", Network: "plain", Joined: &types.Network{}})
	require.NoError(t, err)
	require.Equal(t, "0", f.pod.Sysctl("ipv6/conf/net1/accept_ra"))
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))

	_, err = f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	require.Equal(t, f.pod.Sysctl("ipv6/conf/default/accept_ra"), f.pod.Sysctl("ipv6/conf/net1/accept_ra"),
		"without a network, the pod's default applies")
	f.cfg.NetSysctls = t.TempDir()
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	_, err = f.Attach(f.ctx, f.pod.Path, dev, config)
	require.ErrorContains(t, err, "set the sysctls of interface net1: ")
	require.NotErrorIs(t, err, ErrPodConflict)
	f.host.RequireRestored(dev)
}
