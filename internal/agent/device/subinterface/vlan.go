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

// Which links are on a VLAN link cannot be seen from the host, since they are in pods. So the VLAN link itself has a mark for each of
// them, an alternative name: whoever takes the last one off removes it. The marks are there for as long as the link is, whatever becomes
// of the agent.

// markPrefix begins the alternative names of a VLAN link that stand for the links on it.
const markPrefix = "ndv"

func markOf(device string) string { return markPrefix + hash(device) }

// vlanName is the name of the VLAN link, as everybody calls it where that is not too long.
func vlanName(parent string, vlan int) string {
	name := fmt.Sprintf("%s.%d", parent, vlan)
	if len(name) >= unix.IFNAMSIZ {
		return "ndl" + hash(name)
	}
	return name
}

// isOurVLAN says whether the VLAN link was made here.
func isOurVLAN(l netlink.Link) bool {
	return strings.HasPrefix(l.Attrs().Alias, aliasOf("vlan-")) || l.Attrs().Alias == "" && l.Attrs().Group == unfinishedGroup
}

// vlanOf returns the parent's link in the VLAN, nil if it has none in the namespace.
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

// isVLAN says whether the link is the parent's in the VLAN. One of 802.1ad with the same number is in another network.
func isVLAN(l netlink.Link, parent, vlan int) bool {
	v, ok := l.(*netlink.Vlan)
	return ok && v.ParentIndex == parent && v.NetNsID < 0 && v.VlanId == vlan && v.VlanProtocol != netlink.VLAN_PROTOCOL_8021AD
}

// joinVLAN returns the parent's link in the VLAN, with a mark for the device if it is ours. It makes one if there is none. The host is not
// in the VLAN by it: see quiet.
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
			return nil, errors.Join(err, fmt.Errorf("VLAN link %s is gone although it was made just now", attrs.Name))
		}
	}
	attrs := l.Attrs()
	if err := k.quiet(attrs.Name); err != nil {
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

// quiet keeps the host out of the VLAN of a link: it has no IPv6 there, and takes no IPv4 packet from it, neither for itself, since no
// source is reached by the link, nor to route it into another network. The link does not answer ARP either.
func (k kernel) quiet(vlanLink string) error {
	for _, s := range []struct{ family, name, value string }{
		{"ipv6", "disable_ipv6", "1"}, {"ipv4", "rp_filter", "1"}, {"ipv4", "forwarding", "0"},
	} {
		path := filepath.Join(k.sysctls, s.family, "conf", vlanLink, s.name)
		if err := os.WriteFile(path, []byte(s.value), 0); err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6
			return fmt.Errorf("keep the host out of the VLAN of %s: %w", vlanLink, err)
		}
	}
	return nil
}

// leaveVLAN takes the device's mark off the VLAN link, and removes that with the last one. One that was made elsewhere stays.
func (k kernel) leaveVLAN(h *rtlink.Conn, l *link, vlan int) error {
	mark := markOf(l.name)
	v, err := h.ByName(mark)
	if err == nil && v == nil && l.on != nil {
		// The agent may have ended before it was marked.
		var parent netlink.Link
		if parent, err = h.ByName(l.on.Parent); err == nil && parent != nil {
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
