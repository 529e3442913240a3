// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimparams"
)

// MaxAddresses and MaxRoutes limit the addresses and routes parameters to what fits in a claim's status.
const MaxAddresses, MaxRoutes = claimparams.MaxAddresses, claimparams.MaxRoutes

// Address is an IP address that a claim requests.
type Address struct {
	Addr netip.Addr
	// Bits is the prefix length of the subnet. It is -1 for an address in a network, because the network defines the
	// subnet.
	Bits int
}

// IsInline reports whether the address has its own prefix length and therefore belongs to no network.
func (a Address) IsInline() bool { return a.Bits >= 0 }

// Prefix returns an inline address with its prefix length.
func (a Address) Prefix() netip.Prefix { return netip.PrefixFrom(a.Addr, a.Bits) }

func (a Address) String() string {
	if a.IsInline() {
		return a.Prefix().String()
	}
	return a.Addr.String()
}

// MarshalText implements [encoding.TextMarshaler].
func (a Address) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (a *Address) UnmarshalText(text []byte) error {
	addr, bits, err := ipspec.ParseInterfaceAddress(string(text))
	if err != nil {
		return fmt.Errorf("%.64q %w", text, err)
	}
	*a = Address{addr, bits}
	return nil
}

// InPod returns the IP configuration of the interface in the pod, either from its network or from inline parameters. It
// returns nil if there is no IP configuration, which includes every member of a bond except the first.
func (c DeviceConfig) InPod() *Network {
	if c.BondMember > 0 {
		return nil
	}
	if c.CNI != nil {
		return c.Numbered.adapt(c.CNI.withRoutes(c.addressing()))
	}
	return c.Numbered.adapt(c.addressing())
}

func (c DeviceConfig) addressing() *Network {
	n := &Network{}
	switch {
	case c.Joined != nil && c.BringsAddresses():
		*n = *c.Joined
		n.Addresses = nil
		n.Routes = nil
	case c.Joined != nil || (len(c.Addresses) == 0 && len(c.Routes) == 0 && !c.KeepAddresses && !c.setsInterface()):
		return includingLease(c.Joined)
	}
	for _, a := range c.Addresses {
		n.Addresses = append(n.Addresses, a.Prefix())
	}
	for _, r := range c.Routes {
		n.Routes = append(n.Routes, r.Resolve(n.Addresses))
	}
	return n
}

// WithAllAddresses returns the configuration with ipv4Addr and ipv6Addr added to Addresses, which is the only field
// that the agent reads. Call it after the configurations of a request have been merged.
func (c DeviceConfig) WithAllAddresses() DeviceConfig {
	for _, a := range []Address{c.IPv4Addr, c.IPv6Addr} {
		if a.Addr.IsValid() && !slices.Contains(c.Addresses, a) {
			c.Addresses = append(slices.Clip(c.Addresses), a)
		}
	}
	return c
}

// parseAddressOf decodes one address of the family. An empty string means no address, as in upstream Cilium.
func parseAddressOf(family Family, raw json.RawMessage) (a Address, err error) {
	text, err := parseString(raw)
	if err != nil || text == "" {
		return a, err
	}
	if err := a.UnmarshalText([]byte(text)); err != nil {
		return a, err
	}
	if FamilyOf(a.Addr) != family {
		return a, fmt.Errorf("%.64q is not an %s address", text, family)
	}
	return a, nil
}

// parseAddress decodes an item of the addresses parameter. The caller puts the item's path in front of the error.
func parseAddress(raw json.RawMessage, a *Address) error {
	text, err := parseString(raw)
	if err == nil {
		err = a.UnmarshalText([]byte(text))
	}
	if err != nil {
		return fmt.Errorf(": %w", err)
	}
	return nil
}

func parseString(raw json.RawMessage) (text string, err error) {
	if !bytes.HasPrefix(raw, []byte(`"`)) {
		return "", errors.New("must be a string")
	}
	return text, json.Unmarshal(raw, &text)
}
