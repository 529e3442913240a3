// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"errors"
	"fmt"
	"hash/fnv"
	"net"
	"os"
	"path/filepath"
	"sync"

	"github.com/vishvananda/netlink"
	vnetns "github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/test/lab/internal/netns"
)

// Names and addresses in the lab's network namespace. They are the same in
// every lab, since each lab has a namespace of its own.
const (
	managementBridge  = "br-mgmt"   // joins the nodes and the control plane
	uplinkBridge      = "br-uplink" // the switch that the SR-IOV ports are plugged into
	managementAddress = "10.88.0.1"
	managementPrefix  = 24
	hostLinkName      = "host0" // the namespace's end of the link to the host

	// serviceAddress is the cluster IP of the kubernetes Service, by which pods reach the API server. The control plane
	// has this address itself, so this Service works without kube-proxy.
	serviceAddress = "10.96.0.1"
	serviceCIDR    = "10.96.0.0/16"
)

// network describes how a lab is connected to this machine.
type network struct {
	Namespace string // name of the network namespace
	HostLink  string // the host's end of the link into it
	Address   string // the namespace's address on that link
}

func (n network) path() string { return netns.Path(n.Namespace) }

// NetNS returns the path of the lab's network namespace, which is a host and the router of the nodes' LAN.
func (l *Lab) NetNS() string { return l.network.path() }

// RemoteAddress returns an address in [Lab.NetNS] that is outside the nodes' subnet.
func (l *Lab) RemoteAddress() string { return l.network.Address }

// createNetwork makes the network namespace of the lab in a state directory,
// with its bridges and a link to the host.
func createNetwork(state string) (network, error) {
	h := fnv.New32a()
	h.Write([]byte(filepath.Clean(state)))
	id := h.Sum32()
	n := network{
		Namespace: fmt.Sprintf("ndlab-%08x", id),
		HostLink:  fmt.Sprintf("ndlab%08x", id),
	}
	// No lab is running in the directory, so anything with these names is left over from a crash.
	if err := n.delete(); err != nil {
		return n, err
	}
	if err := netns.Create(n.Namespace); err != nil {
		return n, err
	}
	if err := n.fill(id); err != nil {
		return n, errors.Join(err, n.delete())
	}
	return n, nil
}

func (n *network) fill(id uint32) error {
	inside, err := n.handle()
	if err != nil {
		return err
	}
	defer inside.Close()
	lo, err := inside.LinkByName("lo")
	if err != nil {
		return err
	}
	if err := inside.LinkSetUp(lo); err != nil {
		return err
	}
	for i, name := range []string{managementBridge, uplinkBridge} {
		bridge := &netlink.Bridge{LinkAttrs: linkAttrs(name)}
		// By default a bridge has the address of one of its ports, which would change when a namespace node boots.
		bridge.HardwareAddr = net.HardwareAddr{0x52, 0x54, 0, 0xff, 0, byte(i + 1)}
		if err := addUp(inside, bridge); err != nil {
			return err
		}
		if name == managementBridge {
			if err := addAddress(inside, bridge, managementAddress, managementPrefix); err != nil {
				return err
			}
			if err := addAddress(inside, bridge, serviceAddress, 32); err != nil {
				return err
			}
		}
	}
	// The nodes' default gateway: it forwards between their pods.
	if err := netns.Do(n.path(), func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0) }); err != nil {
		return err
	}
	return n.linkToHost(inside, id)
}

// routeTo sends packets for a node's pods to the node.
func (n network) routeTo(cidr, via string) error {
	inside, err := n.handle()
	if err != nil {
		return err
	}
	defer inside.Close()
	_, dst, err := net.ParseCIDR(cidr)
	if err != nil {
		return err
	}
	if err := inside.RouteReplace(&netlink.Route{Dst: dst, Gw: net.ParseIP(via)}); err != nil {
		return fmt.Errorf("route to %s: %w", cidr, err)
	}
	return nil
}

// subnetMu keeps labs that start concurrently from choosing the same free subnet.
var subnetMu sync.Mutex

// linkToHost connects the host to the namespace, so that programs on the host reach the API server directly. The
// addresses are from the benchmarking block (RFC 2544), which no real network uses.
func (n *network) linkToHost(inside *netlink.Handle, id uint32) error {
	host, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer host.Close()
	subnetMu.Lock()
	defer subnetMu.Unlock()
	hostIP, insideIP, err := freeSubnet(host, id)
	if err != nil {
		return err
	}
	ns, err := vnetns.GetFromPath(n.path())
	if err != nil {
		return err
	}
	defer ns.Close()
	veth := &netlink.Veth{LinkAttrs: linkAttrs(n.HostLink), PeerName: hostLinkName, PeerNamespace: netlink.NsFd(ns)}
	if err := addUp(host, veth); err != nil {
		return err
	}
	if err := addAddress(host, veth, hostIP.String(), 30); err != nil {
		return err
	}
	peer, err := inside.LinkByName(hostLinkName)
	if err != nil {
		return err
	}
	if err := inside.LinkSetUp(peer); err != nil {
		return err
	}
	n.Address = insideIP.String()
	return addAddress(inside, peer, n.Address, 30)
}

// freeSubnet returns two addresses of a /30 that no link of the host has.
func freeSubnet(host *netlink.Handle, id uint32) (hostIP, insideIP net.IP, err error) {
	addrs, err := host.AddrList(nil, netlink.FAMILY_V4)
	for errors.Is(err, netlink.ErrDumpInterrupted) { // another lab has started or stopped meanwhile
		addrs, err = host.AddrList(nil, netlink.FAMILY_V4)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("listing addresses: %w", err)
	}
	const tries = 64
	for try := range uint32(tries) {
		slot := (id + try) % (1 << 13) // of 198.18.0.0/17
		subnet := net.IPv4(198, 18, byte(slot>>6), byte(slot<<2))
		taken := false
		for _, a := range addrs {
			taken = taken || a.IP.Mask(net.CIDRMask(30, 32)).Equal(subnet)
		}
		if !taken {
			base := subnet.To4()
			return net.IPv4(base[0], base[1], base[2], base[3]+1), net.IPv4(base[0], base[1], base[2], base[3]+2), nil
		}
	}
	return nil, nil, errors.New("no free subnet for the link to the lab")
}

// uplinkMTU is the MTU of the uplinks' switch, which allows jumbo frames. The nodes' NICs default to 1500.
const uplinkMTU = 9216

// addTap plugs the link for a node's NIC into a bridge. If the link does not exist, addTap makes a tap.
func (n network) addTap(name, bridge string) error {
	inside, err := n.handle()
	if err != nil {
		return err
	}
	defer inside.Close()
	master, err := inside.LinkByName(bridge)
	if err != nil {
		return fmt.Errorf("bridge %s: %w", bridge, err)
	}
	tap, err := inside.LinkByName(name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		// The tap's driver puts it into the namespace of the thread that opens it.
		err = netns.Do(n.path(), func() error {
			return netlink.LinkAdd(&netlink.Tuntap{LinkAttrs: linkAttrs(name), Mode: netlink.TUNTAP_MODE_TAP})
		})
		if err == nil {
			tap, err = inside.LinkByName(name)
		}
	}
	if err != nil {
		return fmt.Errorf("tap %s: %w", name, err)
	}
	if err := inside.LinkSetMaster(tap, master); err != nil {
		return fmt.Errorf("plugging %s into %s: %w", name, bridge, err)
	}
	if bridge == uplinkBridge {
		if err := inside.LinkSetMTU(tap, uplinkMTU); err != nil {
			return fmt.Errorf("MTU of %s: %w", name, err)
		}
	}
	return inside.LinkSetUp(tap)
}

func (n network) deleteTap(name string) error {
	inside, err := n.handle()
	if err != nil {
		return err
	}
	defer inside.Close()
	tap, err := inside.LinkByName(name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil
	}
	if err != nil {
		return err
	}
	return deleteLink(inside, tap)
}

// deleteLink accepts that the link is gone, because the kernel deletes a veth some time after its peer's namespace.
func deleteLink(h *netlink.Handle, l netlink.Link) error {
	if err := h.LinkDel(l); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("deleting %s: %w", l.Attrs().Name, err)
	}
	return nil
}

// delete removes the namespace and with it all its links.
func (n network) delete() error {
	if n.Namespace == "" { // the lab failed before it had a network
		return nil
	}
	var errs []error
	// The namespace is deleted some time after its last process exits. Delete the host's link now, because the next lab
	// in this directory uses the same name.
	host, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer host.Close()
	if link, err := host.LinkByName(n.HostLink); err == nil {
		errs = append(errs, deleteLink(host, link))
	}
	return errors.Join(append(errs, netns.Delete(n.Namespace))...)
}

// handle returns a netlink connection into the namespace.
func (n network) handle() (*netlink.Handle, error) {
	ns, err := vnetns.GetFromPath(n.path())
	if err != nil {
		return nil, fmt.Errorf("network namespace %s: %w", n.Namespace, err)
	}
	defer ns.Close()
	return netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
}

func linkAttrs(name string) netlink.LinkAttrs {
	a := netlink.NewLinkAttrs()
	a.Name = name
	return a
}

func addUp(h *netlink.Handle, l netlink.Link) error {
	if err := h.LinkAdd(l); err != nil {
		return fmt.Errorf("adding %s %s: %w", l.Type(), l.Attrs().Name, err)
	}
	added, err := h.LinkByName(l.Attrs().Name)
	if err != nil {
		return err
	}
	l.Attrs().Index = added.Attrs().Index
	return h.LinkSetUp(l)
}

func addAddress(h *netlink.Handle, l netlink.Link, ip string, prefix int) error {
	addr := &netlink.Addr{IPNet: &net.IPNet{IP: net.ParseIP(ip), Mask: net.CIDRMask(prefix, 32)}}
	if err := h.AddrAdd(l, addr); err != nil {
		return fmt.Errorf("address %s on %s: %w", ip, l.Attrs().Name, err)
	}
	return nil
}
