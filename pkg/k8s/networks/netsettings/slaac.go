// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package netsettings

import (
	"net/netip"
	"time"
)

// SLAAC holds the settings of a device whose IPv6 addresses come from router advertisements. It is immutable.
type SLAAC struct {
	// DefaultRoute makes the advertised default route win over that of eth0.
	DefaultRoute bool `json:"defaultRoute,omitempty"`
	// Reuse is true if the next pod with the same name gets the same InterfaceID.
	Reuse bool `json:"reuse,omitempty"`
	// InterfaceID is the lower half of each address, in the form ::a:b:c:d. The agent chooses it, because a pod could
	// take another host's address if it followed from the MAC address.
	InterfaceID netip.Addr `json:"interfaceID,omitzero"`
	// Advertised is nil until the interface has had a usable address. It is not stored.
	Advertised *Advertised `json:"-"`
}

// Advertised is what an interface has learned from its routers. The interface loses that when it moves to another
// network namespace, and the attach adds it again, so that containers need not wait for the next advertisement.
type Advertised struct {
	// Addresses have passed duplicate address detection.
	Addresses []AdvertisedAddress
	// Routers are the link-local addresses of the default routers.
	Routers []netip.Addr
}

// AdvertisedAddress is an address with the end of its preferred and its valid lifetime.
type AdvertisedAddress struct {
	netip.Prefix
	Preferred, Valid time.Time
}

// ID returns the bytes of the InterfaceID.
func (s *SLAAC) ID() [8]byte { return lowerHalf(s.InterfaceID) }

// Gives reports whether the address ends in the InterfaceID.
func (s *SLAAC) Gives(address netip.Prefix) bool {
	return address.Bits() == 64 && address.Addr().IsGlobalUnicast() && lowerHalf(address.Addr()) == s.ID()
}

func lowerHalf(a netip.Addr) [8]byte {
	all := a.As16()
	return [8]byte(all[8:])
}
