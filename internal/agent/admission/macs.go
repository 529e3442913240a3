// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package admission

import (
	"fmt"
	"slices"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// errMACInUse does not name the address's user, which may be another tenant.
func errMACInUse(w *wanted) error {
	return fmt.Errorf("request %q: mac: %s is in use on the same PF or parent NIC; choose another address",
		w.request, w.config.MAC)
}

// macReservations returns the keys that keep concurrent calls from giving out the device's MAC address twice. The claims
// of one pod can have the address in several VLANs of a parent, so they must not block each other.
func macReservations(w *wanted) (keys []string) {
	if w.config.MAC == "" {
		return nil
	}
	info := device.InfoOf(w.entry.Dev)
	for _, uplink := range info.Uplinks() {
		key := "mac/" + uplink + "/" + w.config.MAC
		keys = append(keys, fmt.Sprint(key, "/", accessVLAN(w.config)))
		if !info.IsShared() || isTrunk(w.config) {
			keys = append(keys, key)
		}
	}
	return keys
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
		if w.entry == nil || w.config.MAC == "" {
			continue
		}
		uplinks := device.InfoOf(w.entry.Dev).Uplinks()
		clashes := func(other *wanted) bool {
			return other.config.MAC == w.config.MAC && overlap(device.InfoOf(other.entry.Dev).Uplinks(), uplinks) &&
				!w.mayRepeatMAC(other.entry, other.config)
		}
		if slices.ContainsFunc(earlier, clashes) || c.isMACInUse(txn, claim, w) {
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
		row.Attachment != nil && row.Attachment.MAC == mac
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}
