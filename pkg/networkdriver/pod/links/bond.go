// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"cmp"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

const (
	// bondMonitorInterval is how often a bond checks the carriers of its members, in milliseconds (miimon).
	bondMonitorInterval = 100
	// bondAnnouncements is how often a bond announces its addresses after a failover. The bond's MAC address may
	// change then, so one lost announcement would cut its neighbours off until their cache entries expire.
	bondAnnouncements = 3
)

// joinBond adds a link in the pod to its bond. The members may arrive in any order. With the first member's
// configuration, it also configures the bond, whichever member the link is.
func (m *Mover) joinBond(
	pod *nic.Place, link netlink.Link, dev types.Device, config types.DeviceConfig,
) (*types.Attachment, error) {
	want := bondOf(config, link.Attrs().MTU)
	bond, err := m.joinMaster(pod, link, want, "bonding")
	if err != nil {
		return nil, err
	}
	link.Attrs().MasterIndex = bond.Attrs().Index
	if config.InPod() != nil {
		err = m.bringUp(pod, bond, dev, config, bond.Attrs().RawFlags&unix.IFF_UP != 0)
	} else if config.BondMember == 0 {
		if err = pod.Change(bond.Attrs().Index, rtlink.Change{Flags: unix.IFF_UP, Mask: unix.IFF_UP}); err != nil {
			err = fmt.Errorf("bring bond %s up: %w", want.Name, err)
		}
	}
	if err != nil {
		return nil, err
	}
	return m.describeAttachment(pod, link)
}

// bondOwnedBy returns the link's bond if the link is the bond's first member, and nil otherwise. It recognizes the
// first member by name, so the caller needs no configuration.
func bondOwnedBy(pod *nic.Place, link netlink.Link) (netlink.Link, error) {
	if link.Attrs().MasterIndex == 0 {
		return nil, nil
	}
	master, err := pod.ByIndex(link.Attrs().MasterIndex)
	if err != nil || master == nil || master.Type() != "bond" {
		return nil, err
	}
	first := types.DeviceConfig{Bond: &types.Bond{}, PodIfName: master.Attrs().Name}
	if link.Attrs().Name != first.LinkName() {
		return nil, nil
	}
	return master, nil
}

// bondOf returns the bond that the configuration asks for.
func bondOf(config types.DeviceConfig, memberMTU int) *netlink.Bond {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = config.BondName()
	attrs.MTU = cmp.Or(config.MTU(), memberMTU)
	bond := netlink.NewLinkBond(attrs)
	bond.Miimon = bondMonitorInterval
	bond.NumPeerNotif = bondAnnouncements
	switch config.Bond.Mode {
	case types.BondBalanceXOR:
		bond.Mode = netlink.BOND_MODE_BALANCE_XOR
		bond.XmitHashPolicy = netlink.BOND_XMIT_HASH_POLICY_LAYER3_4
	case types.Bond8023AD:
		bond.Mode = netlink.BOND_MODE_802_3AD
		bond.XmitHashPolicy = netlink.BOND_XMIT_HASH_POLICY_LAYER3_4
		bond.LacpRate = netlink.BOND_LACP_RATE_FAST
	default:
		bond.Mode = netlink.BOND_MODE_ACTIVE_BACKUP
	}
	if !config.BondHasFixedMAC() {
		// The bond takes the active member's MAC address, so no member has to change its own.
		bond.FailOverMac = netlink.BOND_FAIL_OVER_MAC_ACTIVE
	}
	return bond
}
