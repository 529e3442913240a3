// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodepath

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// linkAlias hides the link from network managers, like every alias with that prefix.
const linkAlias = linkmark.AliasPrefix + "node"

func (s *segment) linkName() string {
	return fmt.Sprintf("%s%x", linkmark.NodeLinkPrefix, s.lower.Attrs().Index)
}

func (s *segment) needsLink() bool { return s.routesTo(netip.Addr.IsValid) }

func (s *segment) hasLink(l netlink.Link) bool {
	return l.Attrs().Name == s.linkName() && l.Attrs().Alias == linkAlias && l.Type() == s.kind
}

// removeLinks deletes the links that no segment needs, and those that a killed agent has not finished.
func removeLinks(h *rtlink.Conn, all segments) error {
	links, err := h.List()
	for _, l := range links {
		attrs := l.Attrs()
		isUnfinished := linkmark.IsNodeLink(attrs.Name) && attrs.Alias == "" && attrs.Group == linkmark.UnfinishedGroup
		isLeft := attrs.Alias == linkAlias || isUnfinished
		for _, s := range all {
			isLeft = isLeft && !(s.hasLink(l) && s.needsLink())
		}
		if isLeft {
			err = errors.Join(err, h.Delete(attrs.Index))
		}
	}
	return err
}

// keepLink creates or repairs the segment's link. It returns nil if the segment needs none.
func (r *Reconciler) keepLink(h *rtlink.Conn, s *segment) (netlink.Link, error) {
	if !s.needsLink() {
		return nil, nil
	}
	link, err := h.ByName(s.linkName())
	if err == nil && (link == nil || !s.hasLink(link)) {
		link, err = r.addLink(h, s)
	}
	if err == nil {
		err = r.setSysctls(s)
	}
	if err == nil {
		err = bringUp(h, link.Attrs(), s.lower.Attrs().MTU)
	}
	if err != nil {
		return nil, fmt.Errorf("the agent cannot set up the node's link %s: %w", s.linkName(), err)
	}
	return link, nil
}

// bringUp also turns ARP off, with which the link could announce the node's address with its own MAC address.
func bringUp(h *rtlink.Conn, link *netlink.LinkAttrs, mtu int) error {
	const flags = unix.IFF_UP | unix.IFF_NOARP
	if link.RawFlags&flags == flags && link.MTU == mtu {
		return nil
	}
	change := rtlink.Change{Alias: new(linkAlias), Group: new(uint32(0)), MTU: mtu, Flags: flags, Mask: flags}
	if err := h.Change(link.Index, change); err != nil {
		return err
	}
	// An ipvlan link turns ARP on when it comes up. Turning it off later would remove the link's neighbor entries.
	return h.Change(link.Index, rtlink.Change{Flags: unix.IFF_NOARP, Mask: unix.IFF_NOARP})
}

// addLink returns a link that is down and has no alias yet.
func (r *Reconciler) addLink(h *rtlink.Conn, s *segment) (netlink.Link, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = s.linkName()
	attrs.ParentIndex = s.lower.Attrs().Index
	attrs.Group = linkmark.UnfinishedGroup
	var link netlink.Link = &netlink.IPVlan{LinkAttrs: attrs, Mode: netlink.IPVLAN_MODE_L2}
	isMacvlan := s.kind == types.DeviceManagerTypeMacvlan.String()
	if isMacvlan {
		attrs.HardwareAddr = make(net.HardwareAddr, 6) // udev would replace an address that the kernel has chosen.
		_, _ = rand.Read(attrs.HardwareAddr)           // It never fails.
		attrs.HardwareAddr[0] = attrs.HardwareAddr[0]&^1 | 2
		link = &netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_BRIDGE}
	}
	if err := h.AddLink(link); err != nil {
		return nil, err
	}
	link, err := h.RequireName(attrs.Name)
	if err != nil || !isMacvlan {
		return link, err
	}
	if err := markReceived(link.Attrs().Index); err != nil {
		r.Logger.Warn("Cannot mark the packets of the node's link, so other pods of the node no longer reach its "+
			"macvlan pods through a switch with hairpin forwarding", "interface", attrs.Name, "error", err)
	}
	return link, nil
}

// setSysctls keeps addresses off the link, and lets it accept IPv4 only from the addresses that it routes.
func (r *Reconciler) setSysctls(s *segment) error {
	disableIPv6 := "1"
	if s.routesTo(netip.Addr.Is6) {
		disableIPv6 = "0"
	}
	for _, c := range []struct{ family, name, value string }{
		{"ipv4", "rp_filter", "1"}, {"ipv4", "src_valid_mark", "1"},
		// The link never answers. Package routing reads this, and keeps the pod's own connections to the node on eth0.
		{"ipv4", "arp_ignore", "8"},
		{"ipv6", "accept_ra", "0"}, {"ipv6", "addr_gen_mode", "1"}, {"ipv6", "disable_ipv6", disableIPv6},
	} {
		err := os.WriteFile(filepath.Join(r.Sysctls, c.family, "conf", s.linkName(), c.name), []byte(c.value), 0)
		if err != nil && (c.family == "ipv4" || !errors.Is(err, fs.ErrNotExist)) { // A kernel may lack IPv6.
			return err
		}
	}
	return nil
}
