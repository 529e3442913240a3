// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// nicInfo describes a NIC that may become a parent.
type nicInfo struct {
	link  netlink.Link
	attrs *netlink.LinkAttrs
	// kind is the link type, such as "bond".
	kind string
	// uppers are the host's interfaces on top of the NIC.
	uppers []netlink.Link
	// ports are the physical NICs below a bond or bridge.
	ports []string
	// cards are the ports, or the physical NICs below a VLAN interface.
	cards []string
	// uplinks are the ports of a bridge that lead to other nodes.
	uplinks []netlink.Link
	// vlanFiltering is nil unless the interface is an administrator's bridge.
	vlanFiltering *bool
	// unsuitable is why the NIC cannot be a parent, as a phrase that follows its name, or "" if it can be one.
	unsuitable string
	// isNodeNIC is its result of [kernel.nodeNICs]. isBelowNodeNIC is true if one of its uppers has such a result.
	isNodeNIC      string
	isBelowNodeNIC bool
}

// hasName reports whether the name is the interface's name, one of its alternative names, or its alias.
func hasName(attrs *netlink.LinkAttrs, name string) bool {
	return attrs.Name == name || slices.Contains(attrs.AltNames, name) || attrs.Alias == name
}

// byAlias returns the interfaces that a parent's name stands for if no interface has that name. Talos gives a NIC such
// an alias for each device selector, and names VLAN interfaces after it. A bridge is found only by its name, because
// the agent may have to create it, and the name of the default parent has its own meaning.
func (k kernel) byAlias(links []netlink.Link) map[string][]netlink.Link {
	found := map[string][]netlink.Link{}
	for _, l := range links {
		if alias := l.Attrs().Alias; alias != "" && alias != v2alpha1.DefaultParent && !k.isForBridges() {
			found[alias] = append(found[alias], l)
		}
	}
	return found
}

// findParent returns the interface that the subinterface's placement names, or nil.
func (l *link) findParent(h *rtlink.Conn) (netlink.Link, error) {
	if parent, err := h.ByName(l.placement.Parent); parent != nil || err != nil {
		return parent, err
	}
	links, err := h.List()
	if aliased := l.kernel.byAlias(links)[l.placement.Parent]; len(aliased) == 1 {
		return aliased[0], err
	}
	return nil, err
}

func isParent(l netlink.Link, parents []Parent) bool {
	return slices.ContainsFunc(parents, func(p Parent) bool { return hasName(l.Attrs(), p.IfName) })
}

// nics returns the interfaces of the namespace by name, by alternative name and by alias.
func (k kernel) nics() (map[string]nicInfo, error) {
	h, err := k.open()
	if err != nil {
		return nil, err
	}
	defer h.Close()
	links, err := k.state.links.list(h)
	if err != nil {
		return nil, err
	}
	names := map[int]string{}
	uppers := map[int][]netlink.Link{}
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
		if lower := l.Attrs().ParentIndex; nic.IsOn(l, lower) {
			uppers[lower] = append(uppers[lower], l)
		}
	}
	nodes, err := k.nodeNICs(h)
	if err != nil {
		return nil, err
	}
	ports := portsOf(links, "device")
	uplinks := uplinksOf(links)
	nics := make(map[string]nicInfo, len(links))
	for _, l := range links {
		attrs := l.Attrs()
		unsuitable := k.unsuitable(l, names)
		cards := ports[attrs.Index]
		if l.Type() == "vlan" && attrs.NetNsID < 0 {
			cards = ports[attrs.ParentIndex]
			if cards == nil {
				cards = []string{names[attrs.ParentIndex]}
			}
		}
		for _, name := range append([]string{attrs.Name}, attrs.AltNames...) {
			nics[name] = nicInfo{
				link: l, attrs: attrs, uppers: uppers[attrs.Index], ports: ports[attrs.Index], unsuitable: unsuitable,
				cards: cards, uplinks: uplinks[attrs.Index], kind: l.Type(), vlanFiltering: vlanFilteringOf(l),
				isNodeNIC: nodes[attrs.Index],
				isBelowNodeNIC: slices.ContainsFunc(uppers[attrs.Index], func(upper netlink.Link) bool {
					return nodes[upper.Attrs().Index] != ""
				}),
			}
		}
	}
	for alias, aliased := range k.byAlias(links) {
		if _, isName := nics[alias]; isName {
			continue
		}
		n := nics[aliased[0].Attrs().Name]
		if len(aliased) > 1 {
			n.unsuitable = fmt.Sprintf("is the alias of both %s and %s", n.attrs.Name, aliased[1].Attrs().Name)
		}
		nics[alias] = n
	}
	return nics, nil
}

// candidatesOf names the interfaces that a user may have meant as a parent. It omits those of pods and tunnels.
func candidatesOf(nics map[string]nicInfo) (names []string) {
	for name, n := range nics {
		if name == n.attrs.Name && n.unsuitable == "" &&
			slices.Contains([]string{"device", "bond", "team", "bridge", "vlan", "ipoib"}, n.kind) {
			names = append(names, name)
		}
	}
	return names
}

// portsOf maps the index of each bond and bridge to the names of its direct and indirect ports of the given link type.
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
		// The list can contain a cycle if interfaces changed while it was read.
		for upper := l.Attrs().MasterIndex; upper != 0 && !slices.Contains(ports[upper], name); upper = masters[upper] {
			ports[upper] = append(ports[upper], name)
		}
	}
	return ports
}

// faultOf returns the health condition of a parent that cannot carry frames.
func (k kernel) faultOf(parent nicInfo) (_ types.Fault, found bool) {
	if k.isForBridges() {
		return bridgeFault(parent.attrs, parent.uplinks)
	}
	return stateFault("parent", parent.attrs)
}

func (k kernel) unsuitable(l netlink.Link, names map[int]string) string {
	if k.isForBridges() {
		if l.Type() != "bridge" {
			return "is not a Linux bridge"
		}
		return ""
	}
	attrs := l.Attrs()
	switch l.Type() {
	case "macvlan", "macvtap", "ipvlan", "ipvtap":
		return "is a " + l.Type() + " link itself"
	}
	switch {
	case k.isForIPoIB() && !isIPoIBPort(l):
		return "is not the IPoIB interface of an InfiniBand port (for a child, name its port and set partitionKey)"
	case !k.isForIPoIB() && (attrs.RawFlags&unix.IFF_LOOPBACK != 0 || attrs.EncapType != "ether"):
		return "is no Ethernet interface"
	case strings.HasPrefix(attrs.Alias, aliasPrefix):
		return "was created by the driver, which gives it to a pod or removes it"
	case attrs.MasterIndex != 0:
		return "is a port of " + names[attrs.MasterIndex]
	case l.Type() == "veth": // This saves a look at sysfs for each pod.
		return ""
	}
	if _, err := os.Lstat(filepath.Join(k.sysfs, "class/net", attrs.Name, "device/physfn")); err == nil {
		return "is a VF, which is given to pods as a whole"
	}
	return ""
}

// checkNode refuses a subinterface that would intercept the node's traffic.
func (k kernel) checkNode(h *rtlink.Conn, lower netlink.Link, cfg types.DeviceConfig) error {
	if mac, err := net.ParseMAC(cfg.MAC); err == nil && slices.Equal(mac, lower.Attrs().HardwareAddr) {
		return problem.Errorf("mac: %s is the address of %s itself", mac, lower.Attrs().Name).Fix("choose another one")
	}
	addrs := addressesOf(cfg.WithLease(nil)) // The DHCP client checks the next lease.
	if len(addrs) == 0 {
		return nil
	}
	taken, err := hostnet.Kernel{Conn: h}.Addresses()
	if err != nil {
		return err
	}
	for _, a := range taken {
		// A macvlan subinterface intercepts traffic by answering ARP and NDP for the address.
		if (k.isForIPvlan() || a.Index == lower.Attrs().Index) && slices.Contains(addrs, a.Addr) {
			return fmt.Errorf("address %s is the node's own, whose traffic the pod would intercept", a.Addr)
		}
	}
	own, err := k.nodeNICs(h)
	if own[lower.Attrs().Index] == "" {
		return err
	}
	needed, err := k.readNeeded(h, lower)
	if err != nil {
		return err
	}
	if err := checkNeeded(needed, addrs); err != nil {
		return problem.Refusal(problem.Errorf("%w", err).Fix("choose another address"))
	}
	return nil
}
