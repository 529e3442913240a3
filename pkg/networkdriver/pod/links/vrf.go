// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// joinVRF adds a link in the pod to the VRF. Call it before the link gets addresses, which the kernel would drop.
func (m *Mover) joinVRF(pod *nic.Place, link netlink.Link, vrf types.VRF) error {
	attrs := netlink.NewLinkAttrs()
	table := routing.VRFTable(vrf)
	attrs.Name = vrf.Name
	master, err := m.joinMaster(pod, link, &netlink.Vrf{LinkAttrs: attrs, Table: uint32(table)}, "vrf")
	if err != nil {
		return err
	}
	if found, ok := master.(*netlink.Vrf); ok && int(found.Table) != table {
		return routing.PodConflict(
			problem.Errorf("VRF %s has table %d in the pod, not %d", vrf.Name, found.Table, table).
				Fix("set the same interface.vrf.table in the networks that share it"))
	}
	if err := pod.Change(master.Attrs().Index, rtlink.Change{Flags: unix.IFF_UP, Mask: unix.IFF_UP}); err != nil {
		return fmt.Errorf("bring VRF %s up: %w", vrf.Name, err)
	}
	return routing.IsolateVRF(pod, vrf)
}
