// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// DefaultDevices returns the device names of the parent [v2alpha1.DefaultParent] for each kind. That parent is a device
// of its own even if the configuration also lists its NIC by name, because one configuration serves nodes with
// different NICs.
func DefaultDevices() []string {
	return []string{"macvlan-" + v2alpha1.DefaultParent, "ipvlan-" + v2alpha1.DefaultParent}
}

func (k kernel) defaultDevice() string { return k.kind + "-" + v2alpha1.DefaultParent }

// hasDefaultParent reports whether the kind can follow the default route.
func (k kernel) hasDefaultParent() bool { return !k.isForBridges() && !k.isForIPoIB() }

// isOnDefault reports whether the subinterface is a share of the parent [v2alpha1.DefaultParent].
func (l *link) isOnDefault() bool { return slices.Contains(DefaultDevices(), l.parentDevice) }

// followsDefaultRoute reports whether a parent stands for the NIC of the default route. No interface can have that
// name, but an administrator can choose the NIC by giving it that alternative name.
func (m *Manager) followsDefaultRoute(p Parent, nics map[string]nicInfo) bool {
	_, isAltName := nics[p.IfName]
	return m.kernel.hasDefaultParent() && p.IfName == v2alpha1.DefaultParent && !isAltName
}

// routeNIC returns the name of the NIC that has the default route now, or a refusal that follows the parent's name.
func (k kernel) routeNIC(nics map[string]nicInfo) (name string, metric uint32, refusal string, _ error) {
	h, err := k.open()
	if err != nil {
		return "", 0, "", err
	}
	defer h.Close()
	indexes, metric, err := hostnet.DefaultLinks(h)
	if err != nil {
		return "", 0, "", fmt.Errorf("list the default routes: %w", err)
	}
	var names []string
	for name, n := range nics {
		if name == n.attrs.Name && slices.Contains(indexes, n.attrs.Index) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	if len(names) > 1 { // netplan gives the routes of all NICs with DHCP one metric.
		var own []string
		for _, name := range names {
			addrs, _ := h.Addrs(nics[name].attrs.Index)
			if slices.ContainsFunc(addrs, k.isNodeAddress) {
				own = append(own, name)
			}
		}
		if len(own) == 1 {
			names = own
		}
	}
	fix := "name a wired NIC instead"
	switch {
	case len(names) == 0:
		refusal = "the node has no default route"
	case len(names) > 1:
		refusal = strings.Join(names, " and ") + " have default routes with the same metric"
	case isTunnel(nics[names[0]]):
		refusal = names[0] + " is a tunnel"
	case k.isWireless(names[0]) && !k.isForIPvlan():
		refusal = names[0] + " uses Wi-Fi, which carries only one MAC address"
		fix = "use ipvlan, or " + fix
	case nics[names[0]].unsuitable != "":
		refusal = names[0] + " " + nics[names[0]].unsuitable
	default:
		return names[0], metric, "", nil
	}
	wired := slices.DeleteFunc(candidatesOf(nics), k.isWireless)
	return "", 0, problem.Sprintf("stands for the NIC of the default route, but %s", refusal).
		Fix("%s %s", fix, device.Candidates(wired)), nil
}

func isTunnel(n nicInfo) bool {
	return n.attrs.RawFlags&unix.IFF_POINTOPOINT != 0 ||
		slices.Contains([]string{"tuntap", "vxlan", "geneve", "gretap", "ip6gretap"}, n.kind)
}

func (k kernel) isWireless(name string) bool {
	_, err := os.Lstat(filepath.Join(k.sysfs, "class/net", name, "phy80211"))
	return err == nil
}

// resolvedParents returns the parents, and the default parent's NIC and trunk as the last scan has found them.
func (m *Manager) resolvedParents() []Parent {
	if found := m.kernel.state.defaultNIC.Load(); found != nil && found.inUse != "" {
		return append(slices.Clip(m.parents), Parent{IfName: found.inUse}, Parent{IfName: found.trunk})
	}
	return m.parents
}

// followsDefaultRoute reports whether the agent has chosen the subinterface's parent.
func (l *link) followsDefaultRoute() bool {
	return l.isOnDefault() && l.placement != nil && l.placement.Parent != v2alpha1.DefaultParent
}

// trunkOf returns the interface that gets the VLAN interface of a subinterface with that parent. For the default
// parent, that is the NIC below any VLAN interfaces, because a user who has named no interface expects one tag.
// Release 0.6.0 has used the parent itself, and a subinterface that has joined a VLAN there stays in it.
func (l *link) trunkOf(h *rtlink.Conn, parent netlink.Link) (netlink.Link, error) {
	if _, isTagged := parent.(*netlink.Vlan); !isTagged || !l.followsDefaultRoute() {
		return parent, nil
	}
	joined, err := h.ByName(markOf(l.name))
	if err != nil || (joined != nil && nic.IsOn(joined, parent.Attrs().Index)) {
		return parent, err
	}
	for parent.Type() == "vlan" {
		attrs := parent.Attrs()
		parent, err = h.ByIndex(attrs.ParentIndex)
		if err != nil {
			return nil, err
		} else if parent == nil || attrs.NetNsID >= 0 {
			return nil, fmt.Errorf("%w: to put the claim's VLAN on %s as a second tag, name it as the parent",
				errNoTrunk, attrs.Name)
		}
	}
	return parent, nil
}

var errNoTrunk = errors.New("the default route uses a VLAN interface whose NIC is in another network namespace")

// trunkAmong returns the NIC below any VLAN interfaces.
func trunkAmong(nics map[string]nicInfo, top nicInfo) nicInfo {
	for _, n := range nics {
		if top.kind == "vlan" && top.attrs.NetNsID < 0 && n.attrs.Index == top.attrs.ParentIndex {
			return trunkAmong(nics, n)
		}
	}
	return top
}

// IsOn reports whether a subinterface is on the NIC for which [device.ParentsOn] has returned the name.
func IsOn(share types.Device, name string) bool {
	l, ok := share.(*link)
	return ok && l.placement != nil && nameOf(l.manager, l.placement.Parent) == name
}
