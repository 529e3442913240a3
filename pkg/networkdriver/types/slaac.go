// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package types

import (
	"crypto/sha256"
	"net/netip"
	"slices"
)

// InterfaceIDOf returns the [SLAAC.InterfaceID] that follows from a seed.
func InterfaceIDOf(seed string) netip.Addr {
	var id [16]byte
	sum := sha256.Sum256([]byte("slaac/" + seed))
	copy(id[8:], sum[:])
	id[8] = id[8]&^2 | 0x80 // An ID that a vendor's MAC address gives, or that begins with zeros, cannot be the same.
	return netip.AddrFrom16(id)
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
