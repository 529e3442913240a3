// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package lacp tells whether the members of an 802.3ad bond work. The carrier does not show that: a member without a
// partner forms an aggregator of its own, which is enough for the bond's carrier (bond_3ad_set_carrier).
package lacp

import (
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/problem"
)

// The bits of a port's state in IEEE 802.1AX, as in linux/if_bonding.h.
const (
	collecting   = 0x10
	distributing = 0x20
	// defaulted means that no LACP message has arrived.
	defaulted = 0x40
)

// The results of [Check]. Each text follows the member's name, as in "bond0_1 gets no LACP messages".
var (
	ErrNoPartner = problem.Errorf("gets no LACP messages").
			Fix("enable LACP on its switch port, or use the mode ActiveBackup")
	ErrLeftOut = problem.Errorf("is not in its bond's active aggregator, or its switch port accepts no frames").
			Fix("put all of the bond's ports into one link aggregation group, with MLAG if they are on two switches")
)

// Check returns an error if a member of an 802.3ad bond does not carry the bond's traffic as agreed with its partner.
// It returns nil for an interface that is in no bond.
func Check(link netlink.Link) error {
	member, ok := link.Attrs().Slave.(*netlink.BondSlave)
	switch {
	case !ok:
		return nil
	case member.AdActorOperPortState&defaulted != 0:
		return ErrNoPartner
	case member.State != netlink.BondStateActive, member.AdActorOperPortState&distributing == 0,
		member.AdPartnerOperPortState&collecting == 0:
		return ErrLeftOut
	}
	return nil
}
