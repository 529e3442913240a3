// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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
	// Routes has the best route to each destination first.
	Routes []AdvertisedRoute
}

// Routers returns the link-local addresses of the default routers, the best one first.
func (a Advertised) Routers() (routers []netip.Addr) {
	for _, r := range a.Routes {
		if r.To.Bits() == 0 && r.Via.IsValid() {
			routers = append(routers, r.Via)
		}
	}
	return routers
}

// AdvertisedRoute is a default route, another route through a router, or a prefix on the link, which has no Via.
type AdvertisedRoute struct {
	To  netip.Prefix
	Via netip.Addr
	// Preference is -1, 0 or 1, for low, medium and high (RFC 4191).
	Preference int
	// Valid is the end of the route's lifetime, or zero if it has no end.
	Valid time.Time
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
