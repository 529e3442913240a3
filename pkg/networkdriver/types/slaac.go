// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import (
	"crypto/sha256"
	"net/netip"
	"slices"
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

// InterfaceIDOf returns the [SLAAC.InterfaceID] that follows from a seed.
func InterfaceIDOf(seed string) netip.Addr {
	var id [16]byte
	sum := sha256.Sum256([]byte("slaac/" + seed))
	copy(id[8:], sum[:])
	id[8] = id[8]&^2 | 0x80 // An ID that a vendor's MAC address gives, or that begins with zeros, cannot be the same.
	return netip.AddrFrom16(id)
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

// SLAAC returns nil unless the device's interface gets its IPv6 addresses from routers. In a bond, only member 0 does.
func (c DeviceConfig) SLAAC() *SLAAC {
	if c.Joined == nil || c.BondMember > 0 {
		return nil
	}
	return c.Joined.SLAAC
}

// WithSLAAC returns the configuration with a changed copy of its SLAAC settings, if it has any.
func (c DeviceConfig) WithSLAAC(change func(*SLAAC)) DeviceConfig {
	if c.SLAAC() != nil {
		network := *c.Joined
		network.SLAAC = new(*network.SLAAC)
		change(network.SLAAC)
		c.Joined = &network
	}
	return c
}

// AdvertisedIn returns the addresses that routers have given the interface, including deprecated ones. If a is nil,
// they are those that the interface had last.
func (c DeviceConfig) AdvertisedIn(a *Attachment) (addresses []netip.Prefix) {
	switch s := c.SLAAC(); {
	case s != nil && a != nil:
		for _, text := range slices.Concat(a.IPs, a.Learned) {
			if prefix, _ := netip.ParsePrefix(text); s.Gives(prefix) {
				addresses = append(addresses, prefix)
			}
		}
	case s != nil && s.Advertised != nil:
		for _, address := range s.Advertised.Addresses {
			addresses = append(addresses, address.Prefix)
		}
	}
	return addresses
}

// LacksAddress reports whether the device still needs a DHCP lease or a router advertisement.
func (c DeviceConfig) LacksAddress() bool {
	return c.UsesDHCP() && c.Lease() == nil || c.SLAAC() != nil && c.SLAAC().Advertised == nil
}
