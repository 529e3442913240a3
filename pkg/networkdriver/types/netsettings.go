// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package types

import (
	"net/netip"

	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
)

// These are the agent's names for [DeviceConfig.Joined] and its parts. Package netsettings defines and documents them,
// because the kubectl plugin needs them too.
type (
	Network           = netsettings.Network
	Advertised        = netsettings.Advertised
	AdvertisedAddress = netsettings.AdvertisedAddress
	AdvertisedRoute   = netsettings.AdvertisedRoute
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
