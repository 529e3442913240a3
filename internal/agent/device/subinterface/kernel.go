// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/kernel/hostnet"
	"github.com/cilium/networkdriver/internal/util/keylock"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

const (
	// aliasPrefix begins the alias (IFLA_IFALIAS) of links that are made here.
	aliasPrefix = "networkdriver:"
	// unfinishedGroup marks a link as ours between its creation and its alias, which the kernel takes only afterwards.
	unfinishedGroup = 0x6e647276 // "ndrv"
)

func aliasOf(name string) string { return aliasPrefix + name }

// hostName is the interface name of a link while it is on the host. Names of devices are longer than those may be.
func hostName(device string) string { return "nd" + hash(device) }

func hash(device string) string {
	sum := sha256.Sum256([]byte(device))
	return hex.EncodeToString(sum[:6])
}

// The modes as the API names them.
var (
	macvlanModes = map[string]netlink.MacvlanMode{
		"bridge": netlink.MACVLAN_MODE_BRIDGE, "private": netlink.MACVLAN_MODE_PRIVATE, "vepa": netlink.MACVLAN_MODE_VEPA,
	}
	ipvlanModes = map[string]netlink.IPVlanMode{"L2": netlink.IPVLAN_MODE_L2, "L3": netlink.IPVLAN_MODE_L3}
)

// kernel makes links of a kind in a network namespace.
type kernel struct {
	log *slog.Logger
	// netns is the path of the namespace, empty for this process's.
	netns string
	kind  string
	// sysfs and sysctls are mounts of /sys and /proc/sys/net that show the namespace, the latter writable.
	sysfs, sysctls string
	// node, which may be nil, has the addresses that the cluster knows the node by. It is a pointer since devices are compared.
	node *types.Node
	// vlans puts in order who makes and removes VLAN links.
	vlans *keylock.Locks[string]
}

func (k kernel) open() (*rtlink.Conn, error) { return rtlink.DialPath(k.log, k.netns) }

// nicInfo is what matters of a NIC that is to be a parent.
type nicInfo struct {
	up, carrier bool
	mtu         int
	// ports are the NICs of hardware below a bond or bridge.
	ports []string
	// unfit says why it cannot be one, as what it is or does; empty if it can.
	unfit string
}

// nics returns the links of the namespace by their names.
func (k kernel) nics() (map[string]nicInfo, error) {
	h, err := k.open()
	if err != nil {
		return nil, err
	}
	defer h.Close()
	links, err := h.List()
	if err != nil {
		return nil, err
	}
	names := map[int]string{}
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
	}
	nodes, err := k.nodesOwn(h)
	if err != nil {
		return nil, err
	}
	ports, tagged := portsOf(links, "device"), portsOf(links, "vlan")
	nics := make(map[string]nicInfo, len(links))
	for _, l := range links {
		attrs := l.Attrs()
		unfit := k.unfit(l, names)
		if unfit == "" && (l.Type() == "vlan" || len(tagged[attrs.Index]) > 0) {
			// Its untagged network would be a VLAN of the NIC below, and nothing would tell that two networks' addresses meet there.
			unfit = "is in a VLAN already (share the NIC below it, and say the VLAN in a network)"
		}
		if unfit == "" {
			unfit = nodes[attrs.Index]
		}
		nics[attrs.Name] = nicInfo{
			up: attrs.RawFlags&unix.IFF_UP != 0, carrier: attrs.RawFlags&unix.IFF_LOWER_UP != 0,
			mtu: attrs.MTU, ports: ports[attrs.Index], unfit: unfit,
		}
	}
	return nics, nil
}

// portsOf returns by the indexes of bonds and bridges the names of the links of a type that are their ports, or ports of those.
func portsOf(links []netlink.Link, linkType string) map[int][]string {
	masters := map[int]int{}
	for _, l := range links {
		masters[l.Attrs().Index] = l.Attrs().MasterIndex
	}
	ports := map[int][]string{}
	for _, l := range links {
		if l.Type() != linkType {
			continue
		}
		name := l.Attrs().Name
		// A list that was read while links changed may have a circle.
		for upper := l.Attrs().MasterIndex; upper != 0 && !slices.Contains(ports[upper], name); upper = masters[upper] {
			ports[upper] = append(ports[upper], name)
		}
	}
	return ports
}

func (k kernel) unfit(l netlink.Link, names map[int]string) string {
	attrs := l.Attrs()
	switch l.Type() {
	case "macvlan", "macvtap", "ipvlan", "ipvtap":
		return "is a " + l.Type() + " link itself"
	}
	switch {
	case attrs.RawFlags&unix.IFF_LOOPBACK != 0 || attrs.EncapType != "ether":
		return "is no Ethernet interface"
	case strings.HasPrefix(attrs.Alias, aliasPrefix):
		return "was made by the driver, which gives it to a pod or removes it"
	case attrs.MasterIndex != 0:
		return "is a port of " + names[attrs.MasterIndex]
	}
	if _, err := os.Lstat(filepath.Join(k.sysfs, "class/net", attrs.Name, "device/physfn")); err == nil {
		return "is a VF, which is given to pods as a whole"
	}
	return ""
}

// nodesOwn says by their indexes why links may have none of the kind on them. A NIC with ipvlan links gives each frame to the link that
// has its IP address, and only then to the node: on the NIC of the node's own network a pod could take the frames of others behind the node.
func (k kernel) nodesOwn(h *rtlink.Conn) (map[int]string, error) {
	if k.kind != types.DeviceManagerTypeIPvlan.String() {
		return nil, nil
	}
	routes, err := hostnet.Kernel{Conn: h}.DefaultRoutes()
	if err != nil {
		return nil, err
	}
	reasons := map[int]string{}
	for _, r := range routes {
		reasons[r.Index] = "carries a default route of the node, whose frames pods could take"
	}
	if k.node == nil || k.node.Addresses == nil {
		return reasons, nil
	}
	addrs, err := hostnet.Kernel{Conn: h}.Addresses()
	if err != nil {
		return nil, err
	}
	nodeIPs, _ := k.node.Addresses()
	for _, a := range addrs {
		if reasons[a.Index] == "" && slices.ContainsFunc(nodeIPs, func(ip netip.Addr) bool { return ip.Unmap() == a.Addr }) {
			reasons[a.Index] = "has the address of the node, whose frames pods could take"
		}
	}
	return reasons, nil
}

// checkNode refuses a link that would take frames from the node, for the same reason.
func (k kernel) checkNode(h *rtlink.Conn, lower netlink.Link, cfg types.DeviceConfig) error {
	ipvlan := k.kind == types.DeviceManagerTypeIPvlan.String()
	if ipvlan {
		nodes, err := k.nodesOwn(h)
		if err != nil {
			return err
		}
		if reason := nodes[lower.Attrs().Index]; reason != "" {
			return fmt.Errorf("%s %s", lower.Attrs().Name, reason)
		}
	}
	pod := cfg.InPod()
	if pod == nil {
		return nil
	}
	taken, err := hostnet.Kernel{Conn: h}.Addresses()
	if err != nil {
		return err
	}
	for _, a := range taken {
		// A macvlan link takes them by telling its wire that it has the address.
		if (ipvlan || a.Index == lower.Attrs().Index) && slices.ContainsFunc(pod.Addresses, func(p netip.Prefix) bool { return p.Addr() == a.Addr.Unmap() }) {
			return fmt.Errorf("address %s is the node's own, whose frames the pod would take", a.Addr)
		}
	}
	return nil
}

func (k kernel) watch(ctx context.Context, notify func(), matters func(name string) bool) error {
	return rtlink.Subscribe(ctx, k.netns, notify, func(l netlink.Link) {
		if matters(l.Attrs().Name) {
			notify()
		}
	})
}

// isOurs says whether a link was made here, under the name, for what has the alias, whichever claim's it was.
func isOurs(l netlink.Link, name, alias string) bool {
	attrs := l.Attrs()
	return strings.HasPrefix(attrs.Alias, alias+"/") || attrs.Group == unfinishedGroup && attrs.Alias == "" && attrs.Name == name
}

// find returns the link that was made for the device, nil if it is not in the namespace.
func (k kernel) find(h *rtlink.Conn, device string) (netlink.Link, error) {
	matches := func(l netlink.Link) bool { return l.Type() == k.kind && isOurs(l, hostName(device), aliasOf(device)) }
	l, err := h.ByName(hostName(device))
	if err != nil || l != nil && matches(l) {
		return l, err
	}
	all, err := h.List() // it may be back from a pod under another name
	if err != nil {
		return nil, err
	}
	for _, l := range all {
		if matches(l) {
			return l, nil
		}
	}
	return nil, nil
}

// add makes the link in the configuration's VLAN, if any, and returns its index. The link that it is already stays.
func (k kernel) add(ctx context.Context, l *link, cfg types.DeviceConfig) (index int, err error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	h, err := k.open()
	if err != nil {
		return 0, err
	}
	defer h.Close()
	present, err := k.find(h, l.name)
	switch {
	case err != nil:
		return 0, err
	case present != nil && present.Attrs().Index == l.index:
		return l.index, nil
	case present != nil:
		if err := h.Delete(present.Attrs().Index); err != nil {
			return 0, fmt.Errorf("remove what was left of an earlier one: %w", err)
		}
	}
	lower, err := h.ByName(l.on.Parent)
	if err == nil && lower == nil {
		err = errors.New("there is no such interface on the node")
	}
	if err != nil {
		return 0, err
	}
	vlan := cfg.VLAN()
	if vlan == 0 {
		return k.make(h, l, lower, cfg)
	}
	unlock, err := k.vlans.Lock(ctx, k.kind)
	if err != nil {
		return 0, err
	}
	defer unlock()
	if lower, err = k.joinVLAN(h, lower, vlan, l.name); err == nil {
		index, err = k.make(h, l, lower, cfg)
	}
	if err != nil {
		return 0, errors.Join(err, k.leaveVLAN(h, l, vlan))
	}
	return index, nil
}

func (k kernel) make(h *rtlink.Conn, l *link, lower netlink.Link, cfg types.DeviceConfig) (index int, err error) {
	if err := k.checkNode(h, lower, cfg); err != nil {
		return 0, err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.ParentIndex, attrs.Group = hostName(l.name), lower.Attrs().Index, unfinishedGroup
	if l.manager == types.DeviceManagerTypeMacvlan {
		if attrs.HardwareAddr, err = net.ParseMAC(l.mac); err != nil {
			return 0, err
		}
		err = h.AddLink(&netlink.Macvlan{LinkAttrs: attrs, Mode: macvlanModes[l.on.Mode]})
	} else {
		err = h.AddLink(&netlink.IPVlan{LinkAttrs: attrs, Mode: ipvlanModes[l.on.Mode]})
	}
	switch {
	case errors.Is(err, unix.EBUSY):
		return 0, fmt.Errorf("it is a port of a bridge or bond, or has links of another kind: %w", err)
	case errors.Is(err, unix.EOPNOTSUPP):
		return 0, fmt.Errorf("the kernel has no %s links: %w", k.kind, err)
	case err != nil:
		return 0, err
	}
	made, err := h.ByName(attrs.Name)
	if err != nil || made == nil {
		return 0, errors.Join(err, errors.New("the link is gone although it was made just now"))
	}
	index = made.Attrs().Index
	if err := h.Change(index, rtlink.Change{Alias: new(l.Link().Alias), Group: new(uint32(0))}); err != nil {
		return 0, errors.Join(fmt.Errorf("mark the link: %w", err), h.Delete(index))
	}
	return index, nil
}

// remove removes the link, wherever in the namespace it is, and the VLAN link that it was the last one on. One that is not there is no
// error.
func (k kernel) remove(ctx context.Context, l *link, vlan int) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	h, err := k.open()
	if err != nil {
		return err
	}
	defer h.Close()
	present, err := k.find(h, l.name)
	if err != nil {
		return err
	}
	if present != nil {
		if err := h.Delete(present.Attrs().Index); err != nil {
			return err
		}
	}
	if vlan == 0 {
		return nil
	}
	unlock, err := k.vlans.Lock(ctx, k.kind)
	if err != nil {
		return err
	}
	defer unlock()
	return k.leaveVLAN(h, l, vlan)
}
