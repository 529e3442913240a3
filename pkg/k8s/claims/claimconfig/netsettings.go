// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"net/netip"

	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
)

// These are [DeviceConfig.Joined] and its parts. Package netsettings documents them.
type (
	Network           = netsettings.Network
	Bandwidth         = netsettings.Bandwidth
	Family            = netsettings.Family
	InterfaceSettings = netsettings.InterfaceSettings
	Lease             = netsettings.Lease
	LinkSettings      = netsettings.LinkSettings
	Offer             = netsettings.Offer
	Route             = netsettings.Route
	RouteKey          = netsettings.RouteKey
	SLAAC             = netsettings.SLAAC
	Subnet            = netsettings.Subnet
	VFRights          = netsettings.VFRights
	VirtualMachine    = netsettings.VirtualMachine
	VRF               = netsettings.VRF
)

// IPv4 and IPv6 are the values of [Family].
const IPv4, IPv6 = netsettings.IPv4, netsettings.IPv6

// FamilyOf returns the family of an address.
func FamilyOf(addr netip.Addr) Family { return netsettings.FamilyOf(addr) }
