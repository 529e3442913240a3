// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const netSysctls = "/proc/sys/net"

func isRail(l netlink.Link) bool { return l.Attrs().Name == "rail0" }

// realHost is a namespace with the NIC rail0, which is a veth, and a second link, other0. The test's thread is in that
// namespace, as the agent's threads are in the host's. The tests configure and dump it with ip(8), which shares no code
// with the driver.
type realHost struct {
	*Manager
	t        *testing.T
	path     string
	mover    *links.Mover
	warnings *bytes.Buffer
}

func newRealHost(t *testing.T) *realHost {
	h := &realHost{t: t, path: testenv.NetNS(t), warnings: &bytes.Buffer{}}
	runtime.LockOSThread() // the thread ends with the test
	h.enter(h.path)
	h.sysctl("ipv6/conf/default/accept_dad=0") // the detection would take a second
	h.ip("link add rail0 type veth peer name leaf0", "link add other0 type veth peer name leaf1",
		"link set leaf0 addrgenmode none", "link set leaf1 addrgenmode none", "link set other0 addrgenmode none",
		"link set leaf0 up", "link set leaf1 up", "link set other0 up", "link set lo up")
	fake := newHost(t)
	fake.card("0000:03:00.0", "", "pci", "0000:03:00.0")
	h.Manager = fake.manager(nil)
	h.log = slog.New(slog.NewTextHandler(h.warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	h.readHost = h.readHostNetwork
	h.isHardware = isRail
	h.node.NetSysctls = netSysctls
	h.mover = links.New(h.log, links.Config{HostNetNS: h.path, Sysfs: t.TempDir()})
	return h
}

func (h *realHost) enter(path string) {
	ns, err := netns.GetFromPath(path)
	require.NoError(h.t, err)
	defer ns.Close()
	require.NoError(h.t, netns.Set(ns))
}

// ip runs commands of ip(8) in the thread's namespace and returns their output.
func (h *realHost) ip(commands ...string) string { return h.batch("ip", commands) }

func (h *realHost) tc(commands ...string) string { return h.batch("tc", commands) }

func (h *realHost) batch(program string, commands []string) string {
	h.t.Helper()
	script := strings.Join(commands, "\n") + "\n"
	cmd := exec.CommandContext(h.t.Context(), program, "-details", "-oneline", "-batch", "-")
	cmd.Stdin = strings.NewReader(script)
	out, err := cmd.CombinedOutput()
	require.NoError(h.t, err, "%s\n%s", script, out)
	return string(out)
}

func (h *realHost) sysctl(settings ...string) {
	h.t.Helper()
	for _, setting := range settings {
		file, value, _ := strings.Cut(setting, "=")
		require.NoError(h.t, os.WriteFile(filepath.Join(netSysctls, file), []byte(value), 0))
	}
}

func (h *realHost) rail() netlink.Link {
	link, err := netlink.LinkByName("rail0")
	require.NoError(h.t, err)
	return link
}

// awaitCarrier waits until a link that is up is operational.
func (h *realHost) awaitCarrier(name string) {
	here, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	require.NoError(h.t, err)
	defer here.Close()
	require.Eventually(h.t, func() bool {
		link, err := here.LinkByName(name)
		return err == nil && link.Attrs().RawFlags&(unix.IFF_UP|unix.IFF_RUNNING) != unix.IFF_UP
	}, time.Minute, 5*time.Millisecond)
}

// awaitAddresses waits until no address is tentative. The kernel clears that flag in the background, even if duplicate
// address detection is off.
func (h *realHost) awaitAddresses() {
	here, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	require.NoError(h.t, err)
	defer here.Close()
	require.Eventually(h.t, func() bool {
		addrs, err := here.AddrList(nil, netlink.FAMILY_V6)
		tentative := func(a netlink.Addr) bool { return a.Flags&unix.IFA_F_TENTATIVE != 0 }
		return err == nil && !slices.ContainsFunc(addrs, tentative)
	}, time.Minute, 5*time.Millisecond)
}

func (h *realHost) nic() *NIC {
	c, err := h.sysfs.card("0000:03:00.0")
	require.NoError(h.t, err)
	d := h.device(c)
	h.describe(d, h.rail())
	d.id = nic.Identity{Kind: "veth", Index: h.rail().Attrs().Index}
	d.PolicyRouted = true
	d.id.MAC = d.MAC
	return d
}

// lend gives the NIC to a pod and calls inPod in the pod's namespace. It then releases the NIC twice, with only the
// journal's record as edited by edit.
func (h *realHost) lend(cfg types.DeviceConfig, edit func(*Own), inPod func()) {
	stored := h.prepareAndStore(h.nic(), cfg, edit)
	pod := testenv.NetNS(h.t)
	for range 2 { // the second time, the link is in the pod already
		_, err := h.mover.Attach(h.t.Context(), pod, stored, 0, cfg, nil)
		require.NoError(h.t, err)
	}
	h.enter(pod)
	inPod()
	h.enter(h.path)
	h.release(stored, pod, cfg)
}

func (h *realHost) prepareAndStore(found *NIC, cfg types.DeviceConfig, edit func(*Own)) device.Extended {
	t := h.t
	prepared, err := devicetest.From(found.Setup(t.Context(), cfg))
	require.NoError(t, err)
	if edit != nil {
		edit(prepared.(*NIC).Original.Own)
	}
	data, err := prepared.Encode(device.Journal)
	require.NoError(t, err)
	stored, err := devicetest.From(h.Decode(data, device.Journal))
	require.NoError(t, err)
	stored.(*NIC).id = found.id
	return stored
}

func (h *realHost) release(stored device.Extended, pod string, cfg types.DeviceConfig) {
	t := h.t
	ctx := h.t.Context()
	require.NoError(t, h.mover.Detach(ctx, pod, stored))
	require.NoError(t, h.mover.RemoveRules(pod, stored, cfg))
	for range 2 {
		require.NoError(t, stored.Free(ctx, cfg))
	}
	require.Empty(t, h.warnings.String())
}

var (
	// transient matches the parts of a dump that change by themselves.
	transient = regexp.MustCompile(`^\d+: | (tentative|linkdown)\b`)
	lifetime  = regexp.MustCompile(`\d+sec`)
)

// lines returns the lines of a dump. The tests use lifetimes that end in 999 seconds, and lines rounds lifetimes
// down to full thousands.
func lines(dump string) (out []string) {
	for line := range strings.Lines(dump) {
		line = lifetime.ReplaceAllStringFunc(transient.ReplaceAllString(line, ""), func(text string) string {
			seconds, _ := strconv.Atoi(strings.TrimSuffix(text, "sec"))
			return fmt.Sprint(seconds/1000, "ksec")
		})
		out = append(out, strings.Join(strings.Fields(line), " "))
	}
	return out
}

// kernelDump is what the kernel reports about a link. The order of the addresses and routes is significant.
type kernelDump struct{ Addresses, Routes, Neighbors, MACs, Sysctls, Names []string }

func (h *realHost) dump(name string) (d kernelDump) {
	h.t.Helper()
	h.awaitCarrier(name)
	d.Addresses = lines(h.ip("address show dev " + name))
	// The kernel generates its link-local address when the carrier comes, which may be before the others are added.
	slices.SortStableFunc(d.Addresses, func(a, b string) int {
		return cmp.Compare(strings.Count(a, "ff:fe"), strings.Count(b, "ff:fe"))
	})
	// The kernel adds the routes of the local table in the background.
	d.Routes = slices.DeleteFunc(lines(h.ip("route show table all")), func(r string) bool {
		return strings.Contains(r, "table local proto kernel")
	})
	d.Neighbors = lines(h.ip("neigh show nud permanent nud noarp dev "+name, "neigh show proxy dev "+name))
	d.Neighbors = slices.DeleteFunc(d.Neighbors, func(n string) bool { return strings.HasPrefix(n, "ff02:") })
	d.Neighbors = slices.Sorted(slices.Values(d.Neighbors))
	link, err := netlink.LinkByName(name)
	require.NoError(h.t, err)
	d.Names = append(lines(h.ip("token get dev "+name)), link.Attrs().AltNames...)
	d.MACs = regexp.MustCompile(`\S+( users \d+)? static`).FindAllString(h.ip("maddress show dev "+name), -1)
	fdb, err := netlink.NeighList(link.Attrs().Index, unix.AF_BRIDGE)
	require.NoError(h.t, err)
	for _, entry := range fdb {
		if entry.HardwareAddr[0]&1 == 0 {
			d.MACs = append(d.MACs, entry.HardwareAddr.String())
		}
	}
	files, err := filepath.Glob(filepath.Join(netSysctls, "*", "*", name, "*"))
	require.NoError(h.t, err)
	for _, file := range files {
		value, _ := os.ReadFile(file) // an unset stable_secret cannot be read
		d.Sysctls = append(d.Sysctls, strings.TrimPrefix(file, netSysctls+"/")+"="+strings.TrimSpace(string(value)))
	}
	return d
}

// generator draws a valid configuration for rail0.
type generator struct{ *rand.Rand }

func (g generator) oneOf(choices ...string) string { return choices[g.IntN(len(choices))] }

// someOf returns each choice with a probability of a third.
func (g generator) someOf(choices ...string) []string {
	return slices.DeleteFunc(choices, func(string) bool { return g.IntN(3) > 0 })
}

func (g generator) options(choices ...string) string { return strings.Join(g.someOf(choices...), " ") }

func (g generator) sysctls() []string {
	return g.someOf("ipv4/conf/rail0/arp_ignore=2", "ipv4/conf/rail0/proxy_arp=1", "ipv4/conf/rail0/forwarding=1",
		"ipv4/neigh/rail0/gc_stale_time=77", "ipv4/neigh/rail0/base_reachable_time_ms=9000",
		"ipv6/neigh/rail0/ucast_solicit=7", "ipv6/conf/rail0/hop_limit=33", "ipv6/conf/rail0/proxy_ndp=1",
		"ipv6/conf/rail0/accept_ra=0", "ipv6/conf/rail0/addr_gen_mode=1")
}

func (g generator) addresses() []string {
	commands := []string{"address add 10.0.0.5/24 dev rail0", "address add fd00::5/64 dev rail0 nodad",
		"address add fd00::6/64 dev rail0", "address add fe80::5/64 dev rail0 nodad"}
	for i := range g.IntN(6) {
		lifetimes := g.oneOf("", "", "valid_lft 5999 preferred_lft 2999", "preferred_lft 0")
		four := g.oneOf("10.0.0.1%d/24", "10.1.%d.5/24 brd +", "10.2.%d.5 peer 10.3.0.0/30", "10.4.%d.5/32 scope link")
		six := g.oneOf("fd01:%d::5/64", "fd02::%d:5/128", "fd03:%d::5/64 mngtmpaddr", "fd04:%d::5/64 home")
		commands = append(commands,
			fmt.Sprintf("address add "+four+" dev rail0 %s %s", i, lifetimes,
				g.options("label rail0:x", "noprefixroute", "metric 70")),
			fmt.Sprintf("address add "+six+" dev rail0 %s %s", i, lifetimes,
				g.options("nodad", "noprefixroute", "metric 70")))
	}
	return commands
}

func (g generator) routes() []string {
	var commands []string
	common := func() string {
		return g.oneOf("", "", "table 101", "table 70000", "table default") + " " +
			g.oneOf("", "proto static", "proto dhcp", "proto kernel", "proto 77") + " " +
			g.options("metric 9", "mtu lock 1300", "initcwnd 20", "advmss 1200", "initrwnd 30", "rto_min 5ms",
				"hoplimit 9", "quickack 1", "congctl reno", "features ecn")
	}
	for i := range 1 + g.IntN(8) {
		four := g.oneOf("", "scope host", "via 10.0.0.1", "via inet6 fe80::1", "via 192.0.2.1 onlink")
		six := g.oneOf("", "via fd00::1", "via fe80::1", "via 2001:db8::1 onlink")
		commands = append(commands,
			fmt.Sprintf("route add 172.16.%d.0/24 dev rail0 %s %s %s", i, four, common(),
				g.options("src 10.0.0.5", "tos 0x10", "realm 5")),
			fmt.Sprintf("route add fd10:%d::/48 dev rail0 %s %s %s", i, six, common(),
				g.options(g.oneOf("src fd00::5", "src fd00::6"), "pref high", "expires 3999")))
	}
	return append(commands, g.someOf(
		"route add default via 10.0.0.1 dev rail0 table 101",
		"route add local 172.17.0.0/24 dev rail0",
		"route add fd11::/48 from fd00::/64 via fe80::1 dev rail0",
		"route add 172.18.0.0/16 dev rail0\nroute append 172.18.0.0/16 dev other0",
		"route add 172.19.0.0/16 dev other0\nroute append 172.19.0.0/16 via 10.0.0.1 dev rail0",
		"route add 172.20.0.0/16 via 10.0.0.1 dev rail0\nroute append 172.20.0.0/16 via 10.0.0.2 dev rail0",
		"address add 10.0.0.200/24 dev other0",
		g.oneOf("route change 10.0.0.0/24 dev rail0 proto kernel scope link src 10.0.0.5 initcwnd 40",
			"route delete 10.0.0.0/24 dev rail0"),
		"route change fd00::/64 dev rail0 metric 256 advmss 1100",
	)...)
}

func (g generator) neighbors() []string {
	return g.someOf(
		"neigh add 10.0.0.1 lladdr 02:00:00:00:01:01 dev rail0",
		"neigh add 10.0.0.2 lladdr 02:00:00:00:01:02 dev rail0 nud noarp",
		"neigh add 10.0.0.3 lladdr 02:00:00:00:01:03 dev rail0 extern_learn protocol static",
		"neigh add fe80::1 lladdr 02:00:00:00:01:04 dev rail0 router",
		"neigh add proxy 10.0.0.77 dev rail0", "neigh add proxy fd00::77 dev rail0",
		"maddress add 01:00:5e:01:02:03 dev rail0")
}

// randomize configures the NIC, and returns the sysctls that a pod must get.
func (h *realHost) randomize(g generator) []string {
	h.ip(g.someOf("token set ::1a dev rail0", "link property add dev rail0 altname enp3s0f0-fabric-rail")...)
	sysctls := g.sysctls()
	h.sysctl(sysctls...)
	h.ip("link set rail0 up")
	h.awaitCarrier("rail0")
	h.ip(g.addresses()...)
	h.awaitAddresses()
	h.ip(append(g.routes(), g.neighbors()...)...)
	h.sysctl(g.someOf("ipv6/conf/rail0/mtu=1400")...)
	if g.IntN(3) == 0 {
		require.NoError(h.t, netlink.NeighAdd(&netlink.Neigh{
			LinkIndex: h.rail().Attrs().Index, Family: unix.AF_BRIDGE, Flags: unix.NTF_SELF, State: unix.NUD_PERMANENT,
			HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 2, 1},
		}))
	}
	return sysctls
}

var policyTable = regexp.MustCompile(`table (\d+|default)`)

// asInPod returns the lines about rail0 as a pod shows them for net1, with all policy tables made alike.
func asInPod(dump []string) (out []string) {
	for _, line := range dump {
		if !strings.Contains(line, "other0") {
			out = append(out, policyTable.ReplaceAllString(strings.ReplaceAll(line, "rail0", "net1"), "table own"))
		}
	}
	return out
}

// A random configuration is identical after a pod, and with keepAddresses the pod has it too. Set NETWORKDRIVER_SEEDS
// to try more configurations.
func TestRandomConfigurationReturns(t *testing.T) {
	seeds, err := strconv.Atoi(cmp.Or(os.Getenv("NETWORKDRIVER_SEEDS"), "20"))
	require.NoError(t, err)
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			h := newRealHost(t)
			sysctls := h.randomize(generator{rand.New(rand.NewPCG(seed, 0))})
			before := h.dump("rail0")
			cfg := types.DeviceConfig{PodIfName: "net1", KeepAddresses: seed%4 != 0}
			h.lend(cfg, nil, func() {
				if got := h.dump("net1"); cfg.KeepAddresses {
					require.Subset(t, got.Addresses, asInPod(before.Addresses))
					require.Subset(t, asInPod(got.Routes), asInPod(before.Routes))
					require.Subset(t, got.Sysctls, asInPod(sysctls))
					require.Equal(t, before.Neighbors, got.Neighbors)
					require.Equal(t, before.MACs, got.MACs)
				} else {
					require.Empty(t, got.Neighbors)
					require.NotContains(t, strings.Join(got.Addresses, "\n"), "10.0.0.5")
				}
				h.ip("address add 203.0.113.1/24 dev net1", "neigh add 203.0.113.2 lladdr 02:00:00:00:03:01 dev net1")
				h.sysctl("ipv4/conf/net1/arp_ignore=1", "ipv4/neigh/net1/gc_stale_time=5")
			})
			require.Equal(t, before, h.dump("rail0"))
		})
	}
}

func TestRouteOptionsAndNeighborAreKept(t *testing.T) {
	h := newRealHost(t)
	h.ip("link set rail0 up", "address add 10.0.0.5/24 dev rail0", "route add 192.0.2.0/24 via inet6 fe80::1 dev rail0",
		"route add 198.18.0.0/24 via 10.0.0.1 initcwnd 20 advmss 1200",
		"neigh add 10.0.0.1 lladdr 02:00:00:00:01:01 dev rail0",
		"neigh add 10.0.0.2 dev rail0 managed")
	check := func() {
		dump := h.ip("route show", "neigh show")
		require.Contains(t, dump, "192.0.2.0/24 via inet6 fe80::1")
		require.Regexp(t, "198.18.0.0/24 via 10.0.0.1 .* advmss 1200 initcwnd 20", dump)
		require.Contains(t, dump, "lladdr 02:00:00:00:01:01 PERMANENT")
		require.Regexp(t, "10.0.0.2 .*managed", dump)
	}
	h.lend(types.DeviceConfig{KeepAddresses: true}, nil, check)
	check()
}

// Hardware gets its carrier seconds after a move, and duplicate address detection takes another second.
func TestConfigurationReturnsBeforeCarrier(t *testing.T) {
	h := newRealHost(t)
	h.sysctl("ipv4/conf/rail0/ignore_routes_with_linkdown=1")
	h.ip("link set rail0 up")
	h.awaitCarrier("rail0")
	h.ip("address add 10.0.0.5/24 dev rail0", "address add fd00::5/64 dev rail0",
		"address add fe80::5/64 dev rail0 nodad",
		"route add 172.16.0.0/16 via 10.0.0.1", "route add 172.17.0.0/16 via inet6 fd00::1",
		"neigh add fd00::1 lladdr 02:00:00:00:01:01 dev rail0")
	h.awaitAddresses()
	h.ip("route add fd10::/48 via fd00::1 src fd00::5")
	h.sysctl("ipv6/conf/default/accept_dad=1", "ipv6/conf/rail0/accept_dad=1")
	before := h.dump("rail0")
	h.ip("link set leaf0 down")
	h.lend(types.DeviceConfig{KeepAddresses: true}, nil, func() {})
	h.ip("link set leaf0 up")
	require.Equal(t, before, h.dump("rail0"))
}

func TestConfigurationOfLinkThatIsDown(t *testing.T) {
	h := newRealHost(t)
	h.ip("address add 10.0.0.5/24 dev rail0", "address add fd00::5/64 dev rail0",
		"neigh add 10.0.0.1 lladdr 02:00:00:00:01:01 dev rail0")
	before := h.dump("rail0")
	h.lend(types.DeviceConfig{KeepAddresses: true}, nil, func() {
		require.Regexp(t, "(?s)10.0.0.0/24 dev rail0.*fd00::/64 dev rail0", h.ip("route show table all"))
	})
	require.Equal(t, before, h.dump("rail0"))
}

// The time in the pod counts towards lifetimes, and a route expires with its source address.
func TestLifetimesRunInPod(t *testing.T) {
	h := newRealHost(t)
	h.ip("link set rail0 up", "address add 10.0.0.5/24 dev rail0 valid_lft 5999 preferred_lft 2999",
		"address add 10.1.0.5/24 dev rail0 valid_lft 999 preferred_lft 999",
		"route add 10.2.0.0/24 dev rail0 src 10.1.0.5",
		"route add fd01::/64 dev rail0 expires 3999", "route add fd02::/64 dev rail0 expires 999")
	h.lend(types.DeviceConfig{}, func(own *Own) { own.Config.Time -= 2000 }, func() {})
	dump := strings.Join(lines(h.ip("address show dev rail0", "route show table all")), "\n")
	require.Regexp(t, `10.0.0.5/24 .* valid_lft 3ksec preferred_lft 0ksec`, dump)
	require.Regexp(t, `fd01::/64 .* expires 1ksec`, dump)
	require.NotRegexp(t, `10\.[12]\.0\.|fd02`, dump)
}

// Release 0.2.0 has written records without the field config, and with the sysctls in a field of their own.
func TestRecordWithoutConfig(t *testing.T) {
	h := newRealHost(t)
	h.sysctl("ipv6/conf/rail0/accept_ra=0", "ipv6/conf/rail0/addr_gen_mode=1")
	h.ip("link set rail0 up", "address add 10.0.0.5/24 brd + dev rail0 label rail0:x",
		"address add fd00::5/64 dev rail0 nodad",
		"address add 10.1.0.5 peer 10.1.0.4/32 dev rail0",
		"route add 172.16.0.0/16 via 192.0.2.1 dev rail0 onlink mtu 1300",
		"route add default via 10.0.0.1 table 101 metric 5 proto static", "route add fd10::/48 via fd00::1 src fd00::5")
	before := h.dump("rail0")
	withoutConfig := func(own *Own) {
		own.Sysctls = maps.Clone(Sysctls(own.Config.Sysctls))
		own.Config = nil
		maps.DeleteFunc(own.Sysctls, func(key, _ string) bool { return !sysctlKey.MatchString(key) })
	}
	h.lend(types.DeviceConfig{PodIfName: "net1", KeepAddresses: true}, withoutConfig, func() {
		require.Subset(t, asInPod(h.dump("net1").Routes), asInPod(before.Routes))
	})
	require.Equal(t, before, h.dump("rail0"))
}

func TestDamagedConfig(t *testing.T) {
	h := newRealHost(t)
	prepared, err := devicetest.From(h.nic().Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	own := prepared.(*NIC).Original.Own
	own.Config.Sysctls["ipv4/../all/forwarding"] = "1"
	data, err := json.Marshal(own)
	require.NoError(t, err)
	require.ErrorContains(t, json.Unmarshal(data, &Own{}), "is not an interface sysctl")
	require.ErrorContains(t, json.Unmarshal([]byte(`{"config": "AAAA"}`), &Own{}), "is damaged")
}

// A NIC with configuration that cannot be restored is neither published nor prepared.
func TestLossKeepsNICOnHost(t *testing.T) {
	const multipath = "route add 10.9.0.0/16 nexthop dev other0 nexthop via 10.0.0.1 dev rail0"
	ip := func(commands ...string) func(*realHost) { return func(h *realHost) { h.ip(commands...) } }
	clsact := func(h *realHost) {
		require.NoError(h.t, netlink.QdiscAdd(&netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{
			LinkIndex: h.rail().Attrs().Index, Parent: netlink.HANDLE_CLSACT, Handle: netlink.MakeHandle(0xffff, 0),
		}}))
	}
	routes := func(count int) (commands []string) {
		for i := range count {
			commands = append(commands, fmt.Sprintf("route add 172.16.%d.%d via 10.0.0.1", i/256, i%256))
		}
		return commands
	}
	for name, test := range map[string]struct {
		configure func(*realHost)
		want      string
	}{
		"multipath": {ip(multipath), ""},
		"multipath with a rival": {ip(multipath, "route append 10.9.0.0/16 dev other0"),
			"is a next hop of the route to 10.9.0.0/16, which has the same metric as another route there"},
		"multipath with a dead hop": {ip(multipath, "link set other0 down"),
			"is a next hop of the route to 10.9.0.0/16, which has a next hop on an interface that is down"},
		"nexthop route": {ip("nexthop add id 7 dev rail0", "route add 10.9.0.0/16 nhid 7"), ""},
		"learned nexthop": {ip("nexthop add id 7 dev rail0 proto zebra", "route add 10.9.0.0/16 nhid 7"),
			"carries the static route to 10.9.0.0/16, which uses a routing daemon's nexthop object"},
		"hidden default route": {func(h *realHost) {
			h.sysctl("ipv4/nexthop_compat_mode=0")
			h.ip("nexthop add id 7 dev rail0", "route add default nhid 7")
		}, "has the nexthop object 7 while the sysctl nexthop_compat_mode is 0"},
		"encapsulation": {ip("route add 10.9.0.0/16 encap ip id 1 dst 192.0.2.1 dev rail0"),
			"carries the route to 10.9.0.0/16, which has an encapsulation"},
		"source": {ip("route add 10.9.0.0/16 dev other0 src 10.0.0.5"),
			"has the source address 10.0.0.5 of another interface's route to 10.9.0.0/16"},
		"autojoin": {ip("address add 239.1.1.1/32 dev rail0 autojoin"), "has the address 239.1.1.1/32 with autojoin"},
		"too many": {ip(routes(1000)...), "has more addresses, routes and neighbors than the journal can store"},
		"secret": {func(h *realHost) { h.sysctl("ipv6/conf/rail0/stable_secret=::1") },
			"has its own value of the IPv6 sysctl stable_secret"},
		"XDP": {func(h *realHost) { require.NoError(h.t, netlink.LinkSetXdpFd(h.rail(), testenv.XDP(h.t))) },
			"has an XDP program"},
		"qdisc": {func(h *realHost) { h.tc("qdisc add dev rail0 root pfifo_head_drop") }, "has the qdisc pfifo_head_drop"},
		"filter": {func(h *realHost) {
			clsact(h)
			program, err := ebpf.NewProgram(&ebpf.ProgramSpec{
				Type: ebpf.SchedCLS, License: "GPL",
				Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()},
			})
			require.NoError(h.t, err)
			defer program.Close()
			require.NoError(h.t, netlink.FilterAdd(&netlink.BpfFilter{Fd: program.FD(), FilterAttrs: netlink.FilterAttrs{
				LinkIndex: h.rail().Attrs().Index, Parent: netlink.HANDLE_MIN_EGRESS,
				Priority: 1, Protocol: unix.ETH_P_ALL,
			}}))
		}, "has a tc filter of kind bpf"},
		"empty clsact":   {clsact, ""},
		"many":           {ip(routes(600)...), ""},
		"routing daemon": {ip("nexthop add id 7 dev rail0 proto zebra", "route add 10.9.0.0/16 nhid 7 proto bgp"), ""},
		"other link":     {ip("nexthop add id 7 dev other0", "route add 10.9.0.0/16 nhid 7"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := newRealHost(t)
			h.ip("link set rail0 up", "address add 10.0.0.5/24 dev rail0")
			test.configure(h)
			links, view, err := h.readHost(h.nodeIPs())
			require.NoError(t, err)
			d := h.nic()
			reason := h.skipReason(card{addr: d.Addr, id: d.id}, d, links, view)
			_, err = d.Setup(t.Context(), types.DeviceConfig{})
			if test.want == "" {
				require.Empty(t, reason)
				require.NoError(t, err)
				return
			}
			require.Contains(t, reason, "its interface rail0 could not be restored after a pod: it "+test.want)
			require.ErrorContains(t, err, reason)
		})
	}
}

// The kernel deletes a VXLAN link whose lower device leaves.
func TestVXLANKeepsNICOnHost(t *testing.T) {
	h := newRealHost(t)
	host, err := h.open()
	require.NoError(t, err)
	defer host.Close()
	links, view, err := h.readHost(h.nodeIPs())
	require.NoError(t, err)
	index := h.rail().Attrs().Index
	vxlan := &netlink.Vxlan{LinkAttrs: netlink.LinkAttrs{Name: "vx0", NetNsID: -1}, VtepDevIndex: index}
	require.NoError(t, h.addLosses(view, host, append(links, vxlan)))
	require.Equal(t, "carries the VXLAN link vx0", view.Losses[index])
}
