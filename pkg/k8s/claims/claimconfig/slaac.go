// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"crypto/sha256"
	"net/netip"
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

// AddressSource has the present addresses of an interface.
type AddressSource interface {
	// AllIPs returns false while the interface is not in its pod.
	AllIPs() (ips []string, isKnown bool)
}

// AdvertisedIn returns the addresses that routers have given the interface, including deprecated ones. If the source
// knows none, they are those that the interface had last.
func (c DeviceConfig) AdvertisedIn(source AddressSource) (addresses []netip.Prefix) {
	s := c.SLAAC()
	if s == nil {
		return nil
	}
	switch ips, isKnown := source.AllIPs(); {
	case isKnown:
		for _, text := range ips {
			if prefix, _ := netip.ParsePrefix(text); s.Gives(prefix) {
				addresses = append(addresses, prefix)
			}
		}
	case s.Advertised != nil:
		for _, address := range s.Advertised.Addresses {
			addresses = append(addresses, address.Prefix)
		}
	}
	return addresses
}
