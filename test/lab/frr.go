// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	vnetns "github.com/vishvananda/netns"
	kubewait "k8s.io/apimachinery/pkg/util/wait"

	"github.com/cilium/networkdriver/test/lab/internal/netns"
	"github.com/cilium/networkdriver/test/lab/internal/proc"
)

// frrGroups replaces /etc/group for FRR's daemons, which do not start unless their user is in the group frrvty.
const frrGroups = "root:x:0:\nfrrvty:x:1:root\n"

// RailPort is a node's link to its leaf router.
type RailPort struct {
	Node *Node
	// Gateways are the router's addresses on the link.
	Gateways []netip.Prefix
}

// Rail is a routed fabric between two nodes. Each node's PF is cabled to its own leaf router, which is FRR in a network
// namespace. The leaves learn each other's prefixes by eBGP, and have no link to any other rail.
type Rail struct {
	daemons []*proc.Process
	undo    []func() error
}

// StartRail moves the cables of a PF, Uplink or Uplink2, from the uplinks' switch to a new rail.
func (l *Lab) StartRail(pf string, ports [2]RailPort) (*Rail, error) {
	r := &Rail{}
	var links [2]RailLink
	for i, port := range ports {
		u, err := port.Node.uplink(pf)
		if err != nil {
			return nil, err
		}
		links[i] = RailLink{NetNS: l.network.path(), Name: u.tap, Gateways: port.Gateways}
		r.undo = append(r.undo, func() error { return l.network.addTap(u.tap, uplinkBridge) })
	}
	return r, r.Start(links)
}

// RailLink is the far end of a node's cable: a link in the network namespace at the path NetNS.
type RailLink struct {
	NetNS, Name string
	Gateways    []netip.Prefix
}

// Start makes each link the port of a new leaf. It needs no lab, and leaves nothing behind if it fails.
func (r *Rail) Start(links [2]RailLink) error {
	if err := r.start(links); err != nil {
		return errors.Join(fmt.Errorf("starting the rail of %s: %w", links[0].Name, err), r.Stop())
	}
	return nil
}

// Stop stops the routers and returns the links to where they were.
func (r *Rail) Stop() (err error) {
	for _, undo := range slices.Backward(r.undo) {
		err = errors.Join(err, undo())
	}
	return err
}

// Log returns the end of the routers' logs.
func (r *Rail) Log() (log string) {
	for _, daemon := range r.daemons {
		log += daemon.Tail(20) + "\n"
	}
	return log
}

func (r *Rail) start(links [2]RailLink) error {
	veth := &netlink.Veth{LinkAttrs: linkAttrs("leaf0"), PeerName: "leaf1"}
	if err := netns.Do(links[0].NetNS, func() error { return netlink.LinkAdd(veth) }); err != nil {
		return err
	}
	for i, link := range links {
		name := "ndleaf-" + rand.Text()
		if err := netns.Create(name); err != nil {
			return err
		}
		r.undo = append(r.undo, func() error { return netns.Delete(name) })
		leaf := netns.Path(name)
		err := errors.Join(moveLink(fmt.Sprint("leaf", i), links[0].NetNS, leaf), moveLink(link.Name, link.NetNS, leaf))
		if err != nil {
			return err
		}
		r.undo = append(r.undo, func() error { return moveLink(link.Name, leaf, link.NetNS) })
		if err := r.startFRR(leaf, i, link.Name, link.Gateways); err != nil {
			return err
		}
	}
	return nil
}

// moveLink moves a link between the network namespaces at two paths.
func moveLink(name, from, to string) error {
	target, err := vnetns.GetFromPath(to)
	if err != nil {
		return err
	}
	defer target.Close()
	return netns.Do(from, func() error {
		link, err := netlink.LinkByName(name)
		if err != nil {
			return fmt.Errorf("moving %s: %w", name, err)
		}
		return netlink.LinkSetNsFd(link, int(target))
	})
}

// The configurations of a leaf. The first argument is its number, and the second that of the other leaf.
const (
	zebraConfig = `ip forwarding
ipv6 forwarding
interface leaf%[1]d
 no shutdown
 ip address 198.51.100.%[1]d/31
 ipv6 address 2001:db8:ffff::1%[1]d/127
interface %[3]s
 no shutdown
%[4]s`
	bgpdConfig = `router bgp 6500%[1]d
 bgp router-id 198.51.100.1%[1]d
 no bgp ebgp-requires-policy
 neighbor 198.51.100.%[2]d remote-as external
 neighbor 198.51.100.%[2]d timers connect 1
 neighbor 2001:db8:ffff::1%[2]d remote-as external
 neighbor 2001:db8:ffff::1%[2]d timers connect 1
 address-family ipv4 unicast
  no neighbor 2001:db8:ffff::1%[2]d activate
  redistribute connected
 exit-address-family
 address-family ipv6 unicast
  neighbor 2001:db8:ffff::1%[2]d activate
  redistribute connected
 exit-address-family
`
)

func (r *Rail) startFRR(leaf string, number int, port string, gateways []netip.Prefix) error {
	dir, err := os.MkdirTemp("", "frr")
	if err != nil {
		return err
	}
	r.undo = append(r.undo, func() error { return os.RemoveAll(dir) })
	groups := filepath.Join(dir, "group")
	withGroups := []string{"unshare", "--mount", "sh", "-c", `mount --bind "$0" /etc/group && exec "$@"`, groups}
	if err := os.WriteFile(groups, []byte(frrGroups), 0o644); err != nil {
		return err
	}
	spawner, err := proc.NewSpawner(leaf, false)
	if err != nil {
		return err
	}
	r.undo = append(r.undo, func() error { spawner.Close(); return nil })
	var addresses strings.Builder
	for _, gateway := range gateways {
		fmt.Fprintln(&addresses, map[bool]string{true: " ip", false: " ipv6"}[gateway.Addr().Is4()], "address", gateway)
	}
	for _, daemon := range []struct{ name, config string }{{"zebra", zebraConfig}, {"bgpd", bgpdConfig}} {
		file := filepath.Join(dir, daemon.name)
		config := fmt.Appendf(nil, daemon.config, number, 1-number, port, &addresses)
		if err := os.WriteFile(file+".conf", config, 0o644); err != nil {
			return err
		}
		program, err := DebianCommand(context.Background(), "frr", "usr/lib/frr/"+daemon.name)
		if err != nil {
			return err
		}
		args := slices.Concat(withGroups, program, []string{
			"--user", "root", "--group", "root", "--config_file", file + ".conf", "--pid_file", file + ".pid",
			"--socket", filepath.Join(dir, "zserv"), "--vty_socket", dir, "--vty_port", "0", "--log", "stdout",
		})
		process, err := spawner.Start(proc.Command{Name: daemon.name, Log: file + ".log", Args: args})
		if err != nil {
			return err
		}
		r.daemons = append(r.daemons, process)
		r.undo = append(r.undo, func() error { return process.Stop(time.Second) })
		if err := awaitZebra(filepath.Join(dir, "zserv")); err != nil {
			return fmt.Errorf("waiting for zebra's socket: %w\n%s", err, r.Log())
		}
	}
	return nil
}

// awaitZebra waits until zebra listens. A bgpd that starts earlier opens its sessions without knowing the interfaces,
// and then permanently discards their IPv6 routes.
func awaitZebra(socket string) error {
	return kubewait.PollUntilContextTimeout(context.Background(), 20*time.Millisecond, time.Minute, true,
		func(context.Context) (bool, error) {
			conn, err := net.Dial("unix", socket)
			return err == nil && conn.Close() == nil, nil
		})
}
