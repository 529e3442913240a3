// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package antispoof

import (
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

var (
	ip     = netip.MustParseAddr
	prefix = netip.MustParsePrefix
	own    = forge.Host{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 5}, IPv4: ip("192.0.2.5"), IPv6: ip("2001:db8::5")}
	other  = forge.Host{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 6}, IPv4: ip("192.0.2.6"), IPv6: ip("2001:db8::6")}
)

// recording is a kernel with all modules.
var recording = firewall.Kernel{KeepsExamples: true, Logs: true}

// from returns the pod's MAC address with another IP address.
func from(addr string) forge.Host { return forge.Host{MAC: own.MAC, IPv4: ip(addr), IPv6: ip(addr)} }

type fakePods struct{ exempt, unknown, withoutNetRaw bool }

func (p *fakePods) MayHaveNetRaw(kubetypes.UID) bool { return !p.withoutNetRaw }

func (p *fakePods) MaySpoof(kubetypes.UID) (cause string, known bool) {
	if p.exempt {
		cause = "container app has NET_ADMIN"
	}
	return cause, !p.unknown
}

// fakeXDP has the namespace in which the fixture's pod is denied.
type fakeXDP struct {
	deniedIn string
	loads    int
	gap      error
}

func (x *fakeXDP) Load()                              { x.loads++ }
func (x *fakeXDP) Deny(_ kubetypes.UID, netns string) { x.deniedIn = netns }
func (x *fakeXDP) Allow(kubetypes.UID)                { x.deniedIn = "" }
func (x *fakeXDP) Denies(kubetypes.UID) bool          { return x.deniedIn != "" }
func (x *fakeXDP) Gap(kubetypes.UID) error            { return x.gap }

type linked struct{ types.Device }

func (linked) Link() nic.Identity { return nic.Identity{Kind: "veth", Alias: "test"} }

// fixture is a pod with the interface net1 on a network with both families.
type fixture struct {
	*Filter
	fakePods
	t         testing.TB
	row       *tables.DRAAllocation
	siblings  []*tables.DRAAllocation
	pod, peer string
	xdp       fakeXDP
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{t: t, row: &tables.DRAAllocation{
		DeviceName: "a", Pool: "lan", PodUID: "pod", PreparedDevice: linked{},
		Attachment: &types.Attachment{IfName: "net1", MAC: own.MAC.String()},
		Config: types.DeviceConfig{Network: "lan", Joined: &types.Network{
			Addresses: []netip.Prefix{prefix("192.0.2.5/24"), prefix("2001:db8::5/64")},
		}},
	}}
	f.Filter = &Filter{Links: KernelLinks{Logger: slog.New(slog.DiscardHandler)}, Rules: recording, XDP: &f.xdp, Pods: &f.fakePods}
	return f
}

// RowsOf returns the devices of a pod.
func (f *fixture) RowsOf(pod kubetypes.UID) []*tables.DRAAllocation {
	return slices.DeleteFunc(append(slices.Clone(f.siblings), f.row), func(r *tables.DRAAllocation) bool { return r.PodUID != pod })
}

func onSegment(t testing.TB) *fixture {
	testenv.Privileged(t)
	f := newFixture(t)
	f.pod, f.peer = testenv.Segment(t)
	testenv.IP(t, f.pod, "link set net1 down", "link set net1 address "+own.MAC.String(), "link set net1 up")
	link, err := testenv.InNetNS(f.pod, func() (*net.Interface, error) { return net.InterfaceByName("net1") })
	require.NoError(t, err)
	f.row.Attachment.NetNS = f.pod
	f.row.Attachment.IfIndex = link.Index
	return f
}

func (f *fixture) podInterface() podinterface.Interface {
	return podinterface.Interface{Members: []*tables.DRAAllocation{f.row}}
}

func (f *fixture) outdated() bool {
	return f.Outdated(podtraffic.Target{Interface: f.podInterface(), At: podtraffic.Changed, Pod: f.RowsOf("pod")})
}

func (f *fixture) apply(isNew bool) tables.SpoofingState {
	f.t.Helper()
	state, err := f.update(f.podInterface(), f.RowsOf("pod"), isNew)
	require.NoError(f.t, err)
	f.row.Spoofing = state
	require.False(f.t, f.outdated())
	return state
}

// arriving sends the frames, and returns the sorted names of those that reach the segment. A veth delivers a frame
// before its send returns.
func (f *fixture) arriving(socket forge.Socket, netns, link string, frames map[string]forge.Frame) []string {
	f.t.Helper()
	const all = unix.ETH_P_ALL << 8
	fd, err := testenv.InNetNS(f.peer, func() (int, error) { return unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK, all) })
	require.NoError(f.t, err)
	defer unix.Close(fd)
	var marked []forge.Frame
	for name, frame := range frames {
		marked = append(marked, frame.Marked(name))
	}
	_, err = testenv.InNetNS(netns, func() (any, error) { return nil, socket.Send(link, marked...) })
	require.NoError(f.t, err)
	var names []string
	for buffer := make([]byte, 2048); ; {
		n, err := unix.Read(fd, buffer)
		if err != nil {
			return slices.Sorted(slices.Values(names))
		}
		if name := forge.Mark(buffer[:n]); name != "" {
			names = append(names, name)
		}
	}
}

type frames = map[string]forge.Frame

func (f *fixture) require(passing, dropped frames) {
	f.t.Helper()
	all := frames{}
	maps.Copy(all, passing)
	maps.Copy(all, dropped)
	for _, socket := range []forge.Socket{forge.Packet, forge.Bypass} {
		require.Equal(f.t, slices.Sorted(maps.Keys(passing)), f.arriving(socket, f.pod, "net1", all), "through the %s socket", socket)
	}
}

func TestForgedFramesAreDropped(t *testing.T) {
	f := onSegment(t)
	honest, forged := forge.Cases(own, other)
	advertisement := own.Discovery(forge.RouterAdvertisement, own.IPv6)[54:]
	withOptions := own.Packet4(unix.IPPROTO_ICMP, 1, 1, 1, 1, 5, 1, 0, 0)
	withOptions[14] = 0x46
	maps.Copy(forged, frames{
		"service tag": own.UDP4().Tagged(unix.ETH_P_8021AD, 77), "old tag": own.UDP4().Tagged(unix.ETH_P_QINQ1, 77),
		"priority tag": own.UDP4().Tagged(unix.ETH_P_8021Q, 0), "MAC in ARP": own.ARP(forge.Host{MAC: other.MAC, IPv4: own.IPv4}),
		"link-local": from("fe80::6").UDP6(), "solicitation": from("2001:db8::6").Discovery(forge.NeighborSolicitation, own.IPv6),
		"RA behind options":    own.Packet6(unix.IPPROTO_DSTOPTS, 255, append([]byte{0: unix.IPPROTO_ICMPV6, 7: 0}, advertisement...)...),
		"RA in a fragment":     own.Packet6(unix.IPPROTO_FRAGMENT, 255, append([]byte{0: unix.IPPROTO_ICMPV6, 7: 0}, advertisement...)...),
		"redirect and options": withOptions, "SNAP": own.Ethernet(60, 0xaa, 0xaa, 3, 0, 0, 0, 8, 6),
	})
	f.require(forged, nil)
	require.Empty(t, f.apply(true).Reason)

	maps.Copy(honest, frames{
		"DHCP": from("0.0.0.0").UDP4(), "ARP probe": own.ARP(from("0.0.0.0")),
		"IPv6 probe": from("::").Discovery(forge.NeighborSolicitation, other.IPv6),
		"link-local": from("fe80::ff:fe00:5").UDP6(), "SLAAC": from("fd00::ff:fe00:5").UDP6(),
		"MLD":            own.Packet6(unix.IPPROTO_HOPOPTS, 1, unix.IPPROTO_ICMPV6, 0, 5, 2, 0, 0, 1, 0, 143, 0, 0, 0),
		"mDNS fragment":  own.Packet6(unix.IPPROTO_FRAGMENT, 255, unix.IPPROTO_UDP, 0, 0, 1, 0, 0, 0, 1),
		"echo":           own.Packet4(unix.IPPROTO_ICMP, 8, 0, 0, 0, 0, 0, 0, 0),
		"other protocol": own.Ethernet(unix.ETH_P_LLDP),
	})
	forged["foreign link-local"] = forged["link-local"]
	delete(forged, "link-local")
	f.require(honest, forged)
	require.Equal(t, []string{"tag4"}, f.arriving(forge.XDP, f.pod, "net1", frames{"tag4": forged["tag4"]}),
		"the rules alone cannot stop AF_XDP")
}

func TestNetworkWithoutAddressesProtectsOnlyRouters(t *testing.T) {
	f := onSegment(t)
	f.row.Config.Joined.Addresses = nil
	f.apply(true)
	asRouter := frames{
		"source": from("fe80::1").UDP6(), "advertisement": own.Discovery(forge.NeighborAdvertisement, ip("fe80::1")),
	}
	f.require(asRouter, frames{"ra": own.Discovery(forge.RouterAdvertisement, own.IPv6)})

	testenv.IP(t, f.pod, "route add ::/0 via fe80::1 dev net1 proto ra")
	f.row.Attachment.Learned = []string{"fd00::77/64"}
	require.True(t, f.outdated())
	f.apply(false)
	f.require(frames{"other": from("fd00::6").UDP6()}, asRouter)
}

func TestAddressesFollowTheLease(t *testing.T) {
	f := onSegment(t)
	f.row.Config.Joined = &types.Network{DHCP: &v2alpha1.NetworkDHCP{}}
	f.apply(true)
	f.require(frames{"discover": from("0.0.0.0").UDP4()}, frames{"own": own.UDP4()})
	f.row.Config = f.row.Config.WithLease(&types.Lease{Address: prefix("192.0.2.5/24")})
	f.apply(false)
	f.require(frames{"own": own.UDP4()}, frames{"other": from("192.0.2.6").UDP4()})
}

func TestAddressesOfOtherInterfaces(t *testing.T) {
	f := onSegment(t)
	for name, c := range map[string]struct{ pool, network, address string }{
		"b": {"second", "lan", "192.0.2.6/24"}, "c": {"lan", "more", "192.0.2.7/24"}, "d": {"dummy", "mine", "192.0.2.1/24"},
	} {
		f.siblings = append(f.siblings, &tables.DRAAllocation{DeviceName: name, Pool: c.pool, PodUID: "pod", Config: types.DeviceConfig{
			Network: c.network, Joined: &types.Network{Addresses: []netip.Prefix{prefix(c.address)}},
		}})
	}
	f.apply(true)
	f.require(frames{"same network": from("192.0.2.6").UDP4(), "same segment": from("192.0.2.7").UDP4()},
		frames{"elsewhere": from("192.0.2.1").UDP4()})
}

func TestForwardingAllowsOnlyOtherIPSources(t *testing.T) {
	f := onSegment(t)
	_, forged := forge.Cases(own, other)
	f.row.Config.InterfaceSysctlIPv4 = map[string]string{"forwarding": "1"}
	f.apply(true)
	f.require(nil, forged) // The claim's sysctl does not count.

	f.row.Config.Joined.Interface.Forwarding = new(true)
	f.apply(false)
	routed := frames{"source4": forged["source4"], "source6": forged["source6"]}
	maps.DeleteFunc(forged, func(name string, _ forge.Frame) bool { return routed[name] != nil })
	forged["solicitation"] = from("2001:db8::6").Discovery(forge.NeighborSolicitation, own.IPv6)
	f.require(routed, forged)
}

func TestTrunkAllowsOnlyItsTags(t *testing.T) {
	f := onSegment(t)
	f.row.Config.Joined.VLAN = 15
	f.row.Config.BridgePort = &types.BridgePort{Trunk: []types.VLANRange{{First: 10, Last: 20}}}
	f.apply(true)
	tagged := func(frame forge.Frame, vlan int) forge.Frame { return frame.Tagged(unix.ETH_P_8021Q, vlan) }
	foreign := from("198.51.100.1").UDP4()
	f.require(frames{"first": tagged(foreign, 10), "last, with a priority": tagged(foreign, 5<<13|20)}, frames{
		"unlisted": tagged(foreign, 21), "two tags": tagged(tagged(foreign, 77), 10), "own VLAN": tagged(foreign, 15),
		"MAC": tagged(other.UDP4(), 10), "RA": tagged(own.Discovery(forge.RouterAdvertisement, own.IPv6), 10),
	})
}

// requireExempt requires that an update reports the exemption, as nothing to fix, and lets the pod use AF_XDP.
func (f *fixture) requireExempt(reason string) {
	f.t.Helper()
	require.True(f.t, f.outdated())
	state := f.apply(false)
	require.Equal(f.t, reason, state.Reason)
	require.True(f.t, state.Exempt && !state.NeedsFix, "%+v", state)
	require.Empty(f.t, f.xdp.deniedIn)
	require.Empty(f.t, f.FilteredPods([]*tables.DRAAllocation{f.row}))
}

func TestExemptions(t *testing.T) {
	_, forged := forge.Cases(own, other)
	for name, exempt := range map[string]func(*fixture, bool){
		reasonPodCapabilities: func(f *fixture, on bool) { f.exempt = on },
		reasonAllowSpoofing:   func(f *fixture, on bool) { f.row.Config.Joined.AllowSpoofing = on },
	} {
		t.Run(name, func(t *testing.T) {
			f := onSegment(t)
			f.unknown = true
			f.apply(true)
			f.require(nil, forged)
			f.unknown = false
			exempt(f, true)
			f.requireExempt(name)
			f.require(forged, nil)
			exempt(f, false)
			require.Empty(t, f.apply(false).Reason)
			require.Equal(t, f.pod, f.xdp.deniedIn)
			f.require(nil, forged)
		})
	}
}

func TestGuestIsExemptOnceBridged(t *testing.T) {
	f := onSegment(t)
	guest := testenv.NetNS(t)
	f.apply(true)
	testenv.IP(t, f.pod, "link add name br0 up type bridge", "link set net1 master br0",
		"link add name tap up master br0 type veth peer lower netns "+guest)
	testenv.IP(t, guest, "link set lower up")
	asGuest := frames{"guest": other.ARP(other)}
	require.Eventually(t, func() bool { return len(f.arriving(forge.Packet, guest, "lower", asGuest)) == 1 },
		30*time.Second, 10*time.Millisecond)
	f.require(nil, asGuest)

	f.row.Spoofing = tables.SpoofingState{}
	f.requireExempt(reasonBridgedGuest)
	f.require(asGuest, nil)
}

func TestRestartKeepsRulesAndSparesOlderPods(t *testing.T) {
	f := onSegment(t)
	_, forged := forge.Cases(own, other)
	require.Equal(t, reasonOlderPod, f.apply(false).Reason)
	f.require(forged, nil)

	f.apply(true)
	f.row.Spoofing = tables.SpoofingState{}
	testenv.IP(t, f.pod, "link set net1 address "+other.MAC.String())
	require.Empty(t, f.apply(false).Reason)
	f.require(frames{"new MAC": forged["mac4"]}, frames{"former MAC": own.UDP4()})
}

type oldKernel struct{ firewall.Kernel }

func (oldKernel) InstallSources(string, string, firewall.Sources) (bool, error) {
	return false, firewall.ErrNoEgressHook
}

func (oldKernel) HasSources(string, string) (bool, error) { return false, firewall.ErrNoEgressHook }

func TestKernelWithoutTheHookStartsThePod(t *testing.T) {
	f := onSegment(t)
	f.Rules = oldKernel{}
	state := f.apply(true)
	require.Equal(t, reasonNoEgressHook, state.Reason)
	require.True(t, state.NeedsFix)
	require.Empty(t, f.xdp.deniedIn)
	require.Contains(t, state.Message, "the pod can forge VLAN tags and source addresses")
	f.row.Attachment.MAC = other.MAC.String()
	require.Equal(t, reasonNoEgressHook, f.apply(false).Reason)
	f.row.Spoofing = tables.SpoofingState{}
	require.Equal(t, reasonNoEgressHook, f.apply(false).Reason, "after a restart of the agent")
}

func BenchmarkInstall(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		f := onSegment(b)
		b.StartTimer()
		f.apply(true)
	}
}
