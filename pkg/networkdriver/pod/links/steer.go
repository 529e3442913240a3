// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// SteerBond makes a bond use its working members and not its failed ones. It is idempotent, and reports whether it
// changed anything. All attachments are members of one bond.
func (m *Mover) SteerBond(working, failed []*types.Attachment) (changed bool, _ error) {
	if len(working) == 0 {
		return false, nil
	}
	pod, err := rtlink.DialPath(m.log, working[0].NetNS)
	if err != nil {
		return false, err
	}
	defer pod.Close()
	for _, a := range slices.Concat(working, failed) {
		steered, failure := steerMember(pod, a, working)
		changed = changed || steered
		err = errors.Join(err, failure)
	}
	return changed, err
}

func steerMember(pod *rtlink.Conn, a *types.Attachment, working []*types.Attachment) (changed bool, _ error) {
	member, err := pod.ByIndex(a.DeviceIndex())
	if err != nil || member == nil || member.Attrs().MasterIndex == 0 {
		return false, err
	}
	master, err := pod.ByIndex(member.Attrs().MasterIndex)
	bond, inBond := master.(*netlink.Bond)
	if !inBond {
		return false, err
	}
	works := slices.Contains(working, a)
	index := member.Attrs().Index
	flags := member.Attrs().RawFlags
	// balance-xor uses every member that has a carrier, and LACP finds a failed member by itself.
	switch xor := bond.Mode == netlink.BOND_MODE_BALANCE_XOR; {
	case xor && works && flags&unix.IFF_UP == 0:
		return true, pod.Change(index, rtlink.Change{Flags: unix.IFF_UP, Mask: unix.IFF_UP})
	case xor && !works && flags&unix.IFF_LOWER_UP != 0:
		return true, pod.Change(index, rtlink.Change{Mask: unix.IFF_UP})
	case bond.Mode != netlink.BOND_MODE_ACTIVE_BACKUP || works || bond.ActiveSlave != index:
		return false, nil
	}
	var errs []error
	for _, spare := range working {
		// The kernel refuses a member without a carrier.
		if err = pod.SetActiveMember(bond.Index, spare.DeviceIndex()); err == nil {
			return true, nil
		}
		errs = append(errs, fmt.Errorf("activate interface %d: %w", spare.DeviceIndex(), err))
	}
	return false, errors.Join(errs...)
}
