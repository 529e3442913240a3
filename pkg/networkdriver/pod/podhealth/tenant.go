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
	fault := health.Faults[0]
	// A claim can ask for a bond with LACP, which the switch does not speak.
	mayDisturb := fault.Of != types.OfPF && (s.controlsDevice(row) || row.Config.Bond != nil)
	switch fault.Cause {
	case types.CauseLinkMissing, types.CauseDriverGone, types.CausePFDown, types.CauseNoCarrier, types.CauseSlowLink,
		types.CauseWrongParent:
		return mayDisturb
	case types.CauseMTUTooSmall:
		return mayDisturb || mayChooseNetwork(row) || row.Config.PodMTU != 0
	case types.CauseBridgeFiltered:
		return mayDisturb || mayChooseNetwork(row) || row.Config.BridgePort != nil
	case types.CauseVLANFiltered:
		return mayChooseNetwork(row) || row.Config.BridgePort != nil
	case types.CauseLeaseLost:
		return mayChooseNetwork(row) || s.controlsDevice(row) || row.Config.MAC != ""
	default:
		return true
	}
}

// tenantCanSilence judges a gateway that does not answer a device. isShared says that pods of several namespaces miss
// it on one network.
func (s *Sources) tenantCanSilence(row *tables.DRAAllocation, gateway netip.Addr, isShared bool) bool {
	if onlyClaimNames(row.Config, gateway) { // One chart can put the same wrong route into several namespaces.
		return true
	}
	if isShared { // One tenant's mistake does not silence a network's gateway for the pods of another.
		return false
	}
	// The answers go to another host if that has the same MAC address or IP address.
	mayBeMistaken := row.Config.MAC != "" || row.Probe.Conflicts != ""
	return mayBeMistaken || mayChooseNetwork(row) || s.controlsDevice(row)
}

// onlyClaimNames reports whether a gateway is in the claim's routes, and in none that is known to be the network's.
func onlyClaimNames(config types.DeviceConfig, gateway netip.Addr) bool {
	var destinations []netip.Prefix
	for _, r := range config.Routes {
		if r.Via == gateway {
			destinations = append(destinations, r.To)
		}
	}
	if config.Joined != nil {
		for _, r := range config.Joined.Routes { // These include the claim's.
			if r.Via == gateway && !slices.Contains(destinations, r.To) {
				return false
			}
		}
	}
	return len(destinations) > 0
}

func (s *Sources) controlsDevice(row *tables.DRAAllocation) bool {
	return row.Config.Userspace || s.Administers(row.PodUID)
}

// mayChooseNetwork reports whether the VLAN and the addresses may come from the claim, or from a tenant's
// NetworkAttachmentDefinition.
func mayChooseNetwork(row *tables.DRAAllocation) bool {
	return row.Config.Joined == nil || row.Config.CNI != nil
}
