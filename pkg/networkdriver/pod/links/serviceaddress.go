// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// AddServiceAddresses adds addresses in the subnets of an attached interface's own, and routes their replies like those
// of its own. The kernel chooses none of them as a source: in IPv4 they are secondary, and in IPv6 deprecated.
func (m *Mover) AddServiceAddresses(a *types.Attachment, addresses []netip.Prefix) error {
	return m.WithLink(a, func(host, pod *nic.Place, link netlink.Link) error {
		for _, address := range addresses {
			addr := &netlink.Addr{IPNet: netipx.PrefixIPNet(address)}
			if address.Addr().Is6() {
				const unlimited = 1<<32 - 1
				addr.ValidLft = unlimited // The preferred lifetime stays 0.
				// The kernel's detection would delay each move, and a former holder's answer would disable the address.
				addr.Flags = unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE
			}
			if err := pod.AddAddr(link.Attrs().Index, addr); err != nil && !errors.Is(err, unix.EEXIST) {
				return fmt.Errorf("add address %s to interface %s: %w", address, link.Attrs().Name, err)
			}
		}
		return m.router.KeepPrimary(host, pod, link.Type(), link.Attrs().Index)
	})
}

// CountAddresses returns how many of the addresses an attached interface has.
func (m *Mover) CountAddresses(a *types.Attachment, wanted []netip.Prefix) (count int, _ error) {
	err := m.WithLink(a, func(_, pod *nic.Place, link netlink.Link) error {
		present, _, err := addresses(pod, link.Attrs().Index)
		for _, address := range wanted {
			if slices.Contains(present, address.String()) {
				count++
			}
		}
		return err
	})
	return count, err
}

// AnnounceOnce informs the neighbors of an attached interface that it has the addresses. Unlike the [Announcer], it
// leaves nothing pending that could be sent after the addresses have left.
func (m *Mover) AnnounceOnce(a *types.Attachment, addresses []netip.Prefix) error {
	return m.WithLink(a, func(_, _ *nic.Place, link netlink.Link) error {
		once := announcement{netns: a.NetNS, index: link.Attrs().Index, mac: link.Attrs().HardwareAddr, addrs: addresses}
		return once.send(m.log)
	})
}
