// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podhealth

// This file decides what a tenant can cause with its own pods, claims and NetworkAttachmentDefinitions. A case that it
// does not know counts as the tenant's, so that it pages nobody.

import (
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// tenantCanCause judges one cause of a device. health may be nil.
func (s *Sources) tenantCanCause(row *tables.DRAAllocation, cause string, health *tables.DeviceHealth) bool {
	if health == nil || string(health.Faults[0].Cause) != cause {
		return true
	}
	switch fault := health.Faults[0]; fault.Cause {
	case types.CauseLinkMissing, types.CauseDriverGone, types.CausePFDown, types.CauseNoCarrier, types.CauseSlowLink,
		types.CauseWrongParent, types.CauseMTUTooSmall, types.CauseBridgeFiltered:
		// A claim can ask for a bond with LACP, which the switch does not speak.
		return fault.Of != types.OfPF && (s.controlsDevice(row) || row.Config.Bond != nil)
	case types.CauseVLANFiltered:
		return mayChooseNetwork(row)
	case types.CauseLeaseLost:
		return mayChooseNetwork(row) || s.controlsDevice(row)
	default:
		return true
	}
}

// tenantCanSilence judges a gateway that does not answer a device.
func (s *Sources) tenantCanSilence(row *tables.DRAAllocation, gateway netip.Addr) bool {
	isChosen := slices.ContainsFunc(row.Config.Routes, func(r types.Route) bool { return r.Via == gateway })
	// The answers go to another host if that has the same MAC address or IP address.
	mayBeMistaken := row.Config.MAC != "" || row.Probe.Conflicts != ""
	return isChosen || mayBeMistaken || mayChooseNetwork(row) || s.controlsDevice(row)
}

func (s *Sources) controlsDevice(row *tables.DRAAllocation) bool {
	return row.Config.Userspace || s.Administers(row.PodUID)
}

// mayChooseNetwork reports whether the VLAN and the addresses may come from the claim, or from a tenant's
// NetworkAttachmentDefinition.
func mayChooseNetwork(row *tables.DRAAllocation) bool {
	return row.Config.Joined == nil || row.Config.CNI != nil
}
