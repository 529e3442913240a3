// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"cmp"
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// parentOf returns the host interface that a device is a part of: its PF, its parent, or the NIC itself.
func (c *Checker) parentOf(w *wanted) string {
	if w.pfShare {
		for _, vf := range c.vfsOf(c.DB.ReadTxn(), w.published) {
			return device.InfoOf(vf.Dev).VF.PFName
		}
	}
	entry, _, found := tables.DeviceOffered(c.DB.ReadTxn(), c.Devices, w.published)
	if !found {
		return "" // reserve reports the missing device
	}
	return cmp.Or(device.InfoOf(entry.Dev).VF.PFName, entry.Dev.KernelIfName())
}

// numberRailDevices gives a suffix to the names of a claim's further devices on one rail, in the order of the
// allocation. A prepared device keeps its name.
func numberRailDevices(devices []*wanted) {
	earlier := map[[2]string]int{} // by network and pool
	for _, w := range devices {
		if !w.isOnRail() || w.config.PodIfName != "" || w.config.Driver != "" || w.config.Bond != nil {
			continue
		}
		rail := [2]string{w.config.Network, w.pool}
		if n := earlier[rail]; n > 0 && (w.row == nil || w.row.State.Releasing()) {
			w.config.Joined.RailIfName += fmt.Sprint("-", n)
		}
		earlier[rail]++
	}
}

func (w *wanted) isOnRail() bool { return w.config.Joined != nil && w.config.Joined.RailIfName != "" }

// checkBondRails refuses a bond across rails, because its address would work on only one member.
func checkBondRails(devices []*wanted) error {
	for _, members := range bondsOf(devices) {
		for _, w := range members {
			if w.isOnRail() && w.pool != members[0].pool {
				return permanentError{problem.Errorf(
					"request %q: bond: its members are on rails %s and %s of network %s",
					w.request, members[0].pool, w.pool, w.config.Network).
					Fix("request devices of one pool")}
			}
		}
	}
	return nil
}
