// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"net/netip"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// kindOfCondition tells what a pod or its claim can cause at will from the faults of a device and its network.
func (t *diagnoser) kindOfCondition(d *inventory.ListedDevice, p inventory.DeviceProblem) Kind {
	if claimdevices.WeightOf(p.Value) == claimdevices.Mistake {
		return Mistake
	}
	switch p.Value {
	case claimdevices.ReasonInterfaceDown, claimdevices.ReasonRouteLost:
		return Mistake
	case claimdevices.ReasonNotReachableFromNode: // A pod can move its interface, or choose an address that another has.
		isDuplicate := func(p inventory.DeviceProblem) bool { return p.Name == claimdevices.ConditionUniqueAddresses }
		if d.State == "Moved" || slices.ContainsFunc(d.Problems, isDuplicate) {
			return Mistake
		}
	case claimdevices.ReasonAddressLost: // An address from SLAAC also ends if no router renews it.
		if joined := claimdevices.ReadRecord(t.statusOf(d)).Config.Joined; joined == nil || joined.SLAAC == nil {
			return Mistake
		}
	case claimdevices.ReasonClusterOverlap:
		if d.Use.Network == "" { // The claim has chosen its own addresses.
			return Mistake
		}
	case traffic.ReasonGatewaySilent:
		if gateway := firstAddress(p.Message); gateway.IsValid() && !t.isNetworksGateway(t.statusOf(d), gateway) {
			return Mistake
		}
	}
	return Fault
}

// firstAddress returns the first IP address in a message, whatever words surround it, or the zero value.
func firstAddress(message string) netip.Addr {
	for word := range strings.FieldsSeq(message) {
		if address, err := netip.ParseAddr(strings.Trim(word, ".,;()")); err == nil {
			return address
		}
	}
	return netip.Addr{}
}

// statusOf returns a device's entry in its claim's status, or an empty one.
func (t *diagnoser) statusOf(d *inventory.ListedDevice) *resourceapi.AllocatedDeviceStatus {
	for _, claim := range t.claims {
		if claim == nil || claim.Name != d.Use.Claim {
			continue
		}
		for i, s := range claim.Status.Devices {
			network := claimdevices.ReadRecord(&s).Config.Network // The shares of a device can join several.
			if s.Driver == d.Driver && s.Device == d.Device && network == d.Use.Network {
				return &claim.Status.Devices[i]
			}
		}
	}
	return &resourceapi.AllocatedDeviceStatus{}
}

// isNetworksGateway reports whether a device has the gateway from its network, a DHCP server or a router.
func (t *diagnoser) isNetworksGateway(s *resourceapi.AllocatedDeviceStatus, gateway netip.Addr) bool {
	config := claimdevices.ReadRecord(s).Config
	if config.Joined == nil {
		return false
	}
	n := t.networks[config.Network]
	if n != nil && n.Spec.Routers().Contains(gateway) {
		return true
	}
	parameters := config
	parameters.Joined = nil
	isOfClaim := slices.Contains(parameters.Routers(), gateway)
	if slices.ContainsFunc(config.Joined.Routes, func(r netsettings.Route) bool { return r.Via == gateway }) {
		// These include the claim's own routes. Only the network shows whether it has their gateway too.
		return !t.networksRead || !isOfClaim
	}
	// The record lacks the learned gateways, so those are the ones that no parameter names.
	learns := (gateway.Is4() && config.Joined.DHCP != nil) || (gateway.Is6() && config.Joined.SLAAC != nil)
	return learns && !isOfClaim
}
