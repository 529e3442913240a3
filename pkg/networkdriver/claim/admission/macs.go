// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"slices"
	"sync"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// errMACInUse does not name the address's user, which may be another tenant.
func errMACInUse(w *wanted) error {
	return problem.Refusal(problem.Errorf("request %q: mac: %s is in use on the same PF or parent NIC",
		w.request, w.config.MAC).
		Fix("choose another address, or, if this pod replaces one of its Deployment, give the Deployment the strategy " +
			"Recreate"))
}

// macReservations keeps concurrent Prepare calls from giving out a MAC address twice, before the allocation table shows
// it. A key in [reservations] would not do, because whether two devices clash depends on both.
type macReservations struct {
	mu   sync.Mutex // guards held
	held map[tables.ClaimRef][]*wanted
}

// take reserves the MAC addresses of all devices, or none.
func (r *macReservations) take(claim tables.ClaimRef, devices []*wanted) (release func(), err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var own []*wanted
	for _, w := range devices {
		if !w.setsMAC() {
			continue
		}
		for by, others := range r.held {
			if by != claim && slices.ContainsFunc(others, w.macClashes) {
				return nil, errMACInUse(w)
			}
		}
		own = append(own, new(*w)) // the caller still changes w while other calls read the reservation
	}
	if r.held == nil {
		r.held = map[tables.ClaimRef][]*wanted{}
	}
	r.held[claim] = own
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.held, claim)
	}, nil
}

// setsMAC reports whether the device is about to get a MAC address from its claim.
func (w *wanted) setsMAC() bool { return w.entry != nil && w.config.MAC != "" }

// macClashes reports whether the two devices ask for a MAC address that only one of them can have.
func (w *wanted) macClashes(other *wanted) bool {
	return other.config.MAC == w.config.MAC && !w.mayRepeatMAC(other.entry, other.config) &&
		overlap(device.InfoOf(other.entry.Dev).Uplinks(), device.InfoOf(w.entry.Dev).Uplinks())
}

// InDifferentVLANs reports whether two interfaces on one parent have no VLAN in common.
func InDifferentVLANs(a, b types.DeviceConfig) bool {
	return !isTrunk(a) && !isTrunk(b) && accessVLAN(a) != accessVLAN(b)
}

// accessVLAN counts untagged frames as VLAN 1, as a bridge does.
func accessVLAN(c types.DeviceConfig) int { return max(c.VLAN(), 1) }

func isTrunk(c types.DeviceConfig) bool { return c.BridgePort != nil && len(c.BridgePort.Trunk) > 0 }

// mayRepeatMAC reports whether the device can have the same MAC address as another one on its uplink. The kernel keeps
// the VLANs of a parent apart, but the switch in an SR-IOV card may forward by the address alone.
func (w *wanted) mayRepeatMAC(entry *tables.DRADevice, config types.DeviceConfig) bool {
	return entry.Name == w.entry.Name && device.InfoOf(entry.Dev).IsShared() && InDifferentVLANs(w.config, config)
}

// checkMACs refuses a MAC address that another device on the same PF or parent has, whether or not a pod uses it.
func (c *Checker) checkMACs(txn statedb.ReadTxn, claim tables.ClaimRef, devices []*wanted) error {
	var earlier []*wanted
	for _, w := range devices {
		if !w.setsMAC() {
			continue
		}
		if slices.ContainsFunc(earlier, w.macClashes) || c.isMACInUse(txn, claim, w) {
			return errMACInUse(w)
		}
		earlier = append(earlier, w)
	}
	return nil
}

func (c *Checker) isMACInUse(txn statedb.ReadTxn, claim tables.ClaimRef, w *wanted) bool {
	uplinks := device.InfoOf(w.entry.Dev).Uplinks()
	for entry := range c.Devices.All(txn) {
		info := device.InfoOf(entry.Dev)
		if entry.Name == w.name || !overlap(info.Uplinks(), uplinks) {
			continue
		}
		if info.MAC == w.config.MAC {
			return true
		}
		for row := range c.Allocations.List(txn, tables.AllocationsOf(entry.Name)) {
			if row.ClaimUID != claim.UID && hasMAC(row, w.config.MAC) && !w.mayRepeatMAC(entry, row.Config) {
				return true
			}
		}
	}
	return false
}

func hasMAC(row *tables.DRAAllocation, mac string) bool {
	return row.Config.MAC == mac || row.PreparedDevice.HostState().MAC == mac ||
		(row.Attachment != nil && row.Attachment.MAC == mac)
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}
