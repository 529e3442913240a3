// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// RemoveAddress removes an address and its routing rule from an attached interface, if the interface has them.
func (m *Mover) RemoveAddress(a *types.Attachment, address netip.Prefix) error {
	return m.WithLink(a, func(_, pod *nic.Place, link netlink.Link) error {
		return routing.RemoveAddress(pod, link.Attrs().Index, address)
	})
}

// RemoveFormerRoutes removes those routes of an attached interface that only the former configuration has. The routes
// that the pod has added stay.
func (m *Mover) RemoveFormerRoutes(a *types.Attachment, former, config types.DeviceConfig) error {
	return m.WithLink(a, func(_, pod *nic.Place, link netlink.Link) error {
		return m.router.RemoveFormerRoutes(pod, *link.Attrs(), former, config)
	})
}

// ApplyLease gives an attached interface the address and the routes of the configuration's lease. The address gets the
// lease's lifetime, so that the kernel removes it in time even if the agent is down.
func (m *Mover) ApplyLease(a *types.Attachment, config types.DeviceConfig) error {
	lease := config.Lease()
	seconds := int(time.Until(lease.Expires).Seconds())
	if seconds <= 0 {
		return errors.New("the lease has expired already")
	}
	return m.WithLink(a, func(host, pod *nic.Place, link netlink.Link) error {
		if bridged, err := checkGuestLease(pod, link.Attrs().Index, lease); bridged || err != nil {
			return err
		}
		return m.router.ApplyLease(host, pod, link, config, seconds)
	})
}

// checkGuestLease returns an error unless a bridged guest has the leased address. The agent cannot change a guest's
// address. bridged is false if the link has no guest.
func checkGuestLease(pod *nic.Place, index int, lease *types.Lease) (bridged bool, _ error) {
	link, err := pod.ByIndex(index)
	if link == nil {
		return false, err
	}
	guest, err := packet.Guest(pod.Conn, link)
	if guest == nil {
		return false, err
	}
	ips, _, err := addresses(pod, guest.Attrs().Index)
	if err == nil && !slices.Contains(ips, lease.Address.String()) {
		err = problem.Errorf("the new lease is for %s, but the guest has %v", lease.Address, ips).
			Fix("restart the virtual machine")
	}
	return true, err
}
