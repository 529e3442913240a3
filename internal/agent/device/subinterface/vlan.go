// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/rtlink"
)

// The host cannot see which subinterfaces use a VLAN interface, because they are in pods. The VLAN interface therefore
// has a mark for each subinterface, in the form of an alternative name, and is deleted with its last mark. The marks
// live in the kernel, so they survive restarts of the agent.

// markPrefix starts the alternative names that mark the users of a VLAN interface.
const markPrefix = "ndv"

func markOf(device string) string { return markPrefix + hash(device) }

// vlanName returns the conventional name of the VLAN interface, parent.vlan, or a hash if that name is too long.
func vlanName(parent string, vlan int) string {
	name := fmt.Sprintf("%s.%d", parent, vlan)
	if len(name) >= unix.IFNAMSIZ {
		return "ndl" + hash(name)
	}
	return name
}

// isOurVLAN reports whether this package created the VLAN interface.
func isOurVLAN(l netlink.Link) bool {
	return strings.HasPrefix(l.Attrs().Alias, aliasOf("vlan-")) || l.Attrs().Alias == "" && l.Attrs().Group == unfinishedGroup
}

// vlanOf returns the parent's interface for the VLAN, or nil if the namespace has none.
func vlanOf(h *rtlink.Conn, parent, vlan int) (netlink.Link, error) {
	links, err := h.List()
	if err != nil {
		return nil, err
	}
	for _, l := range links {
		if isVLAN(l, parent, vlan) {
			return l, nil
		}
	}
	return nil, nil
}

// isVLAN reports whether l is the parent's interface for the VLAN. An 802.1ad interface with the same ID belongs to
// another network.
func isVLAN(l netlink.Link, parent, vlan int) bool {
	v, ok := l.(*netlink.Vlan)
	return ok && v.ParentIndex == parent && v.NetNsID < 0 && v.VlanId == vlan && v.VlanProtocol != netlink.VLAN_PROTOCOL_8021AD
}

// joinVLAN returns the parent's interface for the VLAN, and creates it if necessary. If the interface is ours, joinVLAN
// adds the device's mark and isolates the host from the VLAN.
func (k kernel) joinVLAN(h *rtlink.Conn, parent netlink.Link, vlan int, device string) (netlink.Link, error) {
	l, err := vlanOf(h, parent.Attrs().Index, vlan)
	if err != nil || l != nil && !isOurVLAN(l) {
		return l, err
	}
	if l == nil {
		attrs := netlink.NewLinkAttrs()
		attrs.Name, attrs.ParentIndex, attrs.Group = vlanName(parent.Attrs().Name, vlan), parent.Attrs().Index, unfinishedGroup
		if err := h.AddLink(&netlink.Vlan{LinkAttrs: attrs, VlanId: vlan, VlanProtocol: netlink.VLAN_PROTOCOL_8021Q}); err != nil {
			return nil, fmt.Errorf("make VLAN link %s: %w", attrs.Name, err)
		}
		if l, err = vlanOf(h, parent.Attrs().Index, vlan); err != nil || l == nil {
			return nil, errors.Join(err, fmt.Errorf("VLAN link %s is gone right after its creation", attrs.Name))
		}
	}
	attrs := l.Attrs()
	if err := k.isolateHost(attrs.Name); err != nil {
		return nil, err
	}
	const flags = unix.IFF_UP | unix.IFF_NOARP
	if err := h.Change(attrs.Index, rtlink.Change{
		Alias: new(aliasOf("vlan-" + attrs.Name)), Group: new(uint32(0)), Flags: flags, Mask: flags,
	}); err != nil {
		return nil, fmt.Errorf("bring VLAN link %s up: %w", attrs.Name, err)
	}
	if !slices.Contains(attrs.AltNames, markOf(device)) {
		if err := h.AddAltName(attrs.Index, markOf(device)); err != nil {
			return nil, fmt.Errorf("VLAN link %s: %w", attrs.Name, err)
		}
	}
	return l, nil
}

// isolateHost keeps the host out of the VLAN. It disables IPv6 and forwarding, and sets a strict reverse path filter,
// which drops every IPv4 packet because no route uses the interface. The caller also disables ARP.
func (k kernel) isolateHost(vlanLink string) error {
	for _, s := range []struct{ family, name, value string }{
		{"ipv6", "disable_ipv6", "1"}, {"ipv4", "rp_filter", "1"}, {"ipv4", "forwarding", "0"},
	} {
		path := filepath.Join(k.sysctls, s.family, "conf", vlanLink, s.name)
		if err := os.WriteFile(path, []byte(s.value), 0); err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6
			return fmt.Errorf("isolate the host from the VLAN of %s: %w", vlanLink, err)
		}
	}
	return nil
}

// leaveVLAN removes the alternative name that marks the device as a user of the VLAN interface. If no user is left, it
// deletes the VLAN interface, unless the driver did not create it.
func (k kernel) leaveVLAN(h *rtlink.Conn, l *link, vlan int) error {
	mark := markOf(l.name)
	v, err := h.ByName(mark)
	if err == nil && v == nil && l.placement != nil {
		// The agent may have crashed before it added the mark.
		var parent netlink.Link
		if parent, err = h.ByName(l.placement.Parent); err == nil && parent != nil {
			v, err = vlanOf(h, parent.Attrs().Index, vlan)
		}
	}
	if err != nil || v == nil || !isOurVLAN(v) {
		return err
	}
	attrs := v.Attrs()
	if slices.ContainsFunc(attrs.AltNames, func(name string) bool { return strings.HasPrefix(name, markPrefix) && name != mark }) {
		return h.RemoveAltName(attrs.Index, mark)
	}
	if err := h.Delete(attrs.Index); err != nil {
		return fmt.Errorf("remove VLAN link %s: %w", attrs.Name, err)
	}
	return nil
}
