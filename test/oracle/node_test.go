// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package oracle

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

var (
	pluginDir = flag.String("plugins", "", "The directory of the CNI plugins; by default, the test builds them")
	isolated  = flag.Bool("isolated", false, "Set by the test when it restarts itself in new namespaces")
)

// TestMain runs the tests in their own network and mount namespaces, which stand for the node.
func TestMain(m *testing.M) {
	flag.Parse()
	var err error
	switch {
	case os.Geteuid() != 0:
		m.Run()
	case !*isolated:
		err = restartIsolated()
	default:
		if err = mountNodeDirectories(); err == nil {
			m.Run()
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func restartIsolated() error {
	dir, err := os.MkdirTemp("", "oracle-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if *pluginDir == "" {
		err = BuildPlugins(context.Background(), "../..", dir, runtime.GOARCH)
	} else {
		err = os.CopyFS(dir, os.DirFS(*pluginDir)) // Programs start slowly from a node's shared directory.
	}
	if err != nil {
		return err
	}
	child := exec.Command("/proc/self/exe", append(os.Args[1:], "-isolated", "-plugins", dir)...)
	child.Stdout = os.Stdout
	child.Stderr = os.Stderr
	child.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNET | unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL}
	return child.Run()
}

func mountNodeDirectories() error {
	// The tests delete every link, so they must never run in a namespace that is in use.
	if routes, err := netlink.RouteList(nil, netlink.FAMILY_ALL); err != nil || len(routes) > 0 {
		return errors.Join(err, errors.New("the network namespace is not new; do not pass -isolated"))
	}
	return errors.Join(unix.Mount("sysfs", "/sys", "sysfs", 0, ""), unix.Mount("tmpfs", "/run", "tmpfs", 0, ""),
		unix.Mount("tmpfs", "/var/lib", "tmpfs", 0, ""))
}

// The pod's primary network, with routes like those of Cilium.
const (
	podIPv4, routerIPv4    = "100.64.0.5", "100.64.0.1"
	podIPv6, routerIPv6    = "fd64::5", "fd64::1"
	clusterCIDR, serviceIP = "100.64.0.0/10", "100.96.0.10"
)

// sandbox is a pod's network namespace.
type sandbox struct {
	*netlink.Handle
	t    *testing.T
	path string
	ns   netns.NsHandle
}

// inSandbox creates the node's links and a pod with eth0, calls attach, and removes everything again.
func inSandbox(t *testing.T, c *testCase, attach func(*sandbox) error) (facts, error) {
	s := &sandbox{t: t, path: testenv.NetNS(t)}
	var err error
	s.ns, err = netns.GetFromPath(s.path)
	require.NoError(t, err)
	defer s.ns.Close()
	s.Handle, err = netlink.NewHandleAt(s.ns, unix.NETLINK_ROUTE)
	require.NoError(t, err)
	defer s.Close()
	defer resetNode(t)
	// The plugins wait for duplicate address detection.
	require.NoError(t, s.setSysctl("net.ipv6.conf.default.dad_transmits", "0"))
	require.NoError(t, s.setSysctl("net.ipv6.conf.default.router_solicitation_delay", "0"))
	s.addPrimary(c.DualStack)
	for _, a := range c.Attachments {
		for _, key := range []string{"master", "device"} {
			if name, isSet := a.Plugins[0][key].(string); isSet {
				addNodeLink(t, name, a.HostAddresses)
			}
		}
		if parent, isSet := a.Plugins[0]["master"].(string); isSet && c.NodeOnLAN {
			for _, prefix := range a.prefixes {
				address := &netlink.Addr{IPNet: netlink.NewIPNet(net.ParseIP(prefix + nodeHost))}
				require.NoError(t, netlink.AddrReplace(addNodeLink(t, parent, nil), address))
			}
		}
	}
	if err := attach(s); err != nil {
		return nil, err
	}
	return s.observe(c), nil
}

func (s *sandbox) enter(f func() error) error {
	return kernel.OnOwnThread(func() error {
		if err := netns.Set(s.ns); err != nil {
			return err
		}
		return f()
	})
}

func (s *sandbox) setSysctl(name, value string) error {
	return s.enter(func() error {
		return os.WriteFile("/proc/sys/"+strings.ReplaceAll(name, ".", "/"), []byte(value),
			0)
	})
}

func (s *sandbox) link(name string) netlink.Link {
	link, err := s.LinkByName(name)
	require.NoError(s.t, err, name)
	return link
}

func linkAttrs(name string) netlink.LinkAttrs {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	attrs.Flags = net.FlagUp
	return attrs
}

func (s *sandbox) addPrimary(dualStack bool) {
	veth := netlink.NewVeth(linkAttrs("lxc"))
	veth.PeerName = "eth0"
	veth.PeerNamespace = netlink.NsFd(s.ns)
	require.NoError(s.t, netlink.LinkAdd(veth))
	eth0 := s.link("eth0")
	require.NoError(s.t, errors.Join(s.LinkSetUp(s.link("lo")), s.LinkSetUp(eth0)))
	for own, router := range map[string]string{podIPv4: routerIPv4, podIPv6: routerIPv6} {
		if isIPv6(own) && !dualStack {
			continue
		}
		index := eth0.Attrs().Index
		gateway := netlink.NewIPNet(net.ParseIP(router))
		require.NoError(s.t, errors.Join(
			s.AddrAdd(eth0, &netlink.Addr{IPNet: netlink.NewIPNet(net.ParseIP(own)), Flags: unix.IFA_F_NODAD}),
			s.RouteAdd(&netlink.Route{LinkIndex: index, Dst: gateway, Scope: netlink.SCOPE_LINK}),
			s.RouteAdd(&netlink.Route{LinkIndex: index, Gw: gateway.IP, MTU: 1450})))
	}
}

// addNodeLink creates a NIC, or a VLAN interface of eth1, unless the node has it.
func addNodeLink(t *testing.T, name string, addresses []string) netlink.Link {
	if link, err := netlink.LinkByName(name); err == nil {
		return link
	}
	attrs := linkAttrs(name)
	if vlan := map[string]int{"eth1.10": 10, "vlan20": 20, "eth1.30": 30}[name]; vlan != 0 {
		attrs.ParentIndex = addNodeLink(t, "eth1", nil).Attrs().Index
		link := &netlink.Vlan{LinkAttrs: attrs, VlanId: vlan}
		require.NoError(t, netlink.LinkAdd(link))
		return link
	}
	link := netlink.NewVeth(attrs)
	link.PeerName = name + "-switch"
	require.NoError(t, netlink.LinkAdd(link))
	require.NoError(t, netlink.LinkSetUp(addNodeLink(t, link.PeerName, nil)))
	for _, text := range addresses {
		address := &netlink.Addr{IPNet: netipx.PrefixIPNet(netip.MustParsePrefix(text))}
		if isIPv6(text) {
			address.Flags = unix.IFA_F_NODAD
		}
		require.NoError(t, netlink.AddrAdd(link, address))
	}
	return link
}

// resetNode deletes the plugins' files, and all links with one request, because the kernel pauses after each.
func resetNode(t *testing.T) {
	const group = 7
	links, err := netlink.LinkList()
	require.NoError(t, err)
	for _, link := range links {
		if slices.Contains([]string{"veth", "bridge"}, link.Type()) {
			require.NoError(t, netlink.LinkSetGroup(link, group))
		}
	}
	request := nl.NewNetlinkRequest(unix.RTM_DELLINK, unix.NLM_F_ACK)
	request.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	request.AddData(nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(group)))
	_, err = request.Execute(unix.NETLINK_ROUTE, 0)
	require.NoError(t, errors.Join(err, os.RemoveAll("/var/lib/cni"), os.RemoveAll("/run/cni"),
		os.RemoveAll("/run/cilium")))
}
