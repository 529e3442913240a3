// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodepath

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const (
	node4, node6 = "192.0.2.2", "2001:db8::2"
	pod4, pod6   = "192.0.2.10", "2001:db8::10"
	// The node's NIC has the index 100.
	linkName = "cni-nd64"
)

// site is a node with the NIC nic and a strict rp_filter, and a switch that is also its router.
type site struct {
	*testing.T
	reconciler *Reconciler
	kind       types.DeviceManagerType
	node, lan  string
	pods       int
	// remarks has the present remark of each pod, and events has each new one.
	remarks map[string]string
	events  []string
	// isTableIncomplete is true while the agent has not compared the journal with the claims.
	isTableIncomplete bool
}

func newSite(t *testing.T, kind types.DeviceManagerType) *site {
	s := &site{T: t, kind: kind, remarks: map[string]string{}}
	s.node, s.lan = s.newNamespace(), s.newNamespace()
	s.reconciler = &Reconciler{
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), Remarks: s, Sysctls: "/proc/sys/net",
	}
	s.ip(s.node, "link add name nic index 100 up type veth peer name port netns "+s.lan)
	s.ip(s.lan, "link add name switch up type bridge", "link set port master switch up",
		"address add 192.0.2.1/24 dev switch", "address add 2001:db8::1/64 dev switch")
	s.ip(s.node, "address add "+node4+"/24 dev nic", "address add "+node6+"/64 dev nic",
		"route add default via 192.0.2.1")
	if kind == types.DeviceManagerTypeIPvlan {
		s.sysctl(s.node, "ipv4/conf/nic/rp_filter", "2")
	}
	return s
}

func forBothKinds(t *testing.T, test func(*site)) {
	for _, kind := range []types.DeviceManagerType{types.DeviceManagerTypeMacvlan, types.DeviceManagerTypeIPvlan} {
		t.Run(kind.String(), func(t *testing.T) { test(newSite(t, kind)) })
	}
}

func (s *site) newNamespace() string {
	ns := testenv.NetNS(s)
	s.ip(ns, "link set lo up")
	s.sysctl(ns, "ipv6/conf/default/accept_dad", "0")
	s.sysctl(ns, "ipv4/conf/all/rp_filter", "1")
	return ns
}

func (s *site) Remark(_ context.Context, row *tables.DRAAllocation, reason, message string) error {
	if message != "" && message != s.remarks[row.PodName] {
		s.events = append(s.events, row.PodName+" "+reason+": "+message)
	}
	s.remarks[row.PodName] = message
	return nil
}

func (s *site) ip(ns string, commands ...string) string {
	s.Helper()
	return testenv.IP(s, ns, commands...)
}

func in[T any](s *site, ns string, do func() (T, error)) T {
	s.Helper()
	result, err := testenv.InNetNS(ns, do)
	require.NoError(s, err)
	return result
}

func (s *site) sysctl(ns, name, value string) {
	in(s, ns, func() (any, error) { return nil, os.WriteFile("/proc/sys/net/"+name, []byte(value), 0) })
}

// newClusterPod returns a namespace that has only eth0, and the address of that interface.
func (s *site) newClusterPod() (ns, address string) {
	s.pods++
	ns = s.newNamespace()
	address = fmt.Sprint("10.244.0.", s.pods)
	peer := fmt.Sprint("lxc", s.pods)
	s.ip(s.node, "link add name "+peer+" up type veth peer name eth0 netns "+ns,
		"address add 169.254.1.1/32 dev "+peer+" scope link", "route add "+address+" dev "+peer)
	s.ip(ns, "link set eth0 up", "address add "+address+"/32 dev eth0",
		fmt.Sprintf("address add fd00::%d/128 dev eth0", s.pods),
		"route add 169.254.1.1 dev eth0", "route add default via 169.254.1.1", "route add ::/0 via fe80::1 dev eth0")
	return ns, address
}

type fakeDevice struct {
	types.Device
	id nic.Identity
}

func (d fakeDevice) IfName() string       { return "sub" }
func (d fakeDevice) KernelIfName() string { return "sub" }
func (d fakeDevice) Link() nic.Identity   { return d.id }
func (d fakeDevice) HostState() nic.State { return nic.State{Name: "sub"} }

func (fakeDevice) Lower(h *rtlink.Conn, _ *types.Attachment) (netlink.Link, error) {
	return h.ByIndex(100)
}

func (s *site) mover() *links.Mover {
	return links.New(s.reconciler.Logger,
		links.Config{HostNetNS: s.node, Sysfs: s.TempDir(), NetSysctls: "/proc/sys/net"})
}

// newPod attaches a subinterface as the agent does.
func (s *site) newPod(addresses ...string) *tables.DRAAllocation {
	s.Helper()
	ns, _ := s.newClusterPod()
	name := fmt.Sprint("pod", s.pods)
	index := 1000 * s.pods
	mode := map[string]string{"macvlan": "bridge", "ipvlan": "l2"}[s.kind.String()]
	out, err := testenv.Command(s, s.node, strings.Fields(
		fmt.Sprintf("ip link add name sub index %d link nic type %s mode %s", index, s.kind, mode))...).CombinedOutput()
	if strings.Contains(string(out), "Unknown device type") {
		s.Skipf("the kernel has no %s", s.kind)
	}
	require.NoError(s, err, "%s", out)
	s.ip(s.node, "link set sub alias "+name)
	row := &tables.DRAAllocation{
		DeviceName: name, PodName: name, Manager: s.kind,
		PreparedDevice: fakeDevice{id: nic.Identity{Kind: s.kind.String(), Index: index, Alias: name}},
		Config: types.DeviceConfig{
			PodIfName: "lan", Network: "lan",
			Joined: &types.Network{ReachableFromNode: true, Detection: v2alpha1.DetectionOff},
		},
	}
	for _, a := range addresses {
		row.Config.Joined.Addresses = append(row.Config.Joined.Addresses, netip.MustParsePrefix(a))
	}
	row.Attachment, err = s.mover().Attach(s.Context(), ns, row.PreparedDevice, 0, row.Config, nil)
	require.NoError(s, err)
	row.Attachment.NetNS = ns
	return row
}

func (s *site) pass(rows ...*tables.DRAAllocation) (ok bool) {
	return in(s, s.node, func() (bool, error) {
		return s.reconciler.Reconcile(s.Context(), rows, !s.isTableIncomplete), nil
	})
}

func (s *site) mustPass(rows ...*tables.DRAAllocation) {
	s.Helper()
	ok := s.pass(rows...)
	require.True(s, ok, "%s", s.events)
}

// state lists what the package may change on the node, without link-local addresses, which the kernel adds later.
func (s *site) state() (lines []string) {
	out := s.ip(s.node, "address show", "route show table all", "rule", "neigh show nud permanent")
	rules, err := testenv.Command(s, s.node, "ip", "-6", "rule").Output()
	require.NoError(s, err)
	for line := range strings.Lines(out + string(rules)) {
		if !strings.Contains(line, "fe80:") && !strings.Contains(line, "valid_lft") &&
			!strings.Contains(line, "ff00:") && !strings.Contains(line, "lxc") {
			lines = append(lines, strings.Split(line, "<")[0])
		}
	}
	return lines
}

// routed returns the destinations that the node routes through its link.
func (s *site) routed() (addrs []string) {
	for line := range strings.Lines(s.ip(s.node, "route show table all")) {
		if strings.Contains(line, linkName) && !strings.HasPrefix(line, "multicast") {
			addrs = append(addrs, strings.Fields(line)[0])
		}
	}
	return addrs
}

// dial opens a TCP connection, and returns both ends.
func (s *site) dial(client, server, to string, timeout time.Duration) (near, far net.Conn, err error) {
	listener := in(s, server, func() (net.Listener, error) { return net.Listen("tcp", net.JoinHostPort(to, "0")) })
	defer listener.Close()
	near, err = testenv.InNetNS(client, func() (net.Conn, error) {
		return net.DialTimeout("tcp", listener.Addr().String(), timeout)
	})
	if err != nil {
		return nil, nil, err
	}
	far, err = listener.Accept()
	require.NoError(s, err)
	s.Cleanup(func() { near.Close(); far.Close() })
	return near, far, nil
}

// connect returns the source address that the server sees.
func (s *site) connect(client, server, to string) string {
	s.Helper()
	_, far, err := s.dial(client, server, to, 20*time.Second)
	require.NoError(s, err, "%s", s.state())
	return far.RemoteAddr().(*net.TCPAddr).IP.String()
}

func (s *site) requireNoPath(client, server, to string) {
	s.Helper()
	_, _, err := s.dial(client, server, to, 300*time.Millisecond)
	require.Error(s, err)
}

// keepOpen returns a function that requires that one connection still carries data.
func (s *site) keepOpen(client, server, to string) (check func()) {
	near, far, err := s.dial(client, server, to, 20*time.Second)
	require.NoError(s, err)
	return func() {
		s.Helper()
		for _, ends := range [][2]net.Conn{{near, far}, {far, near}} {
			_, err := ends[0].Write([]byte{1})
			require.NoError(s, err)
			require.NoError(s, ends[1].SetReadDeadline(time.Now().Add(20*time.Second)))
			_, err = io.ReadFull(ends[1], make([]byte, 1))
			require.NoError(s, err)
		}
	}
}
