// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
)

// MaxAddresses and MaxRoutes limit the addresses and routes parameters to what fits in a claim's status.
const MaxAddresses, MaxRoutes = 16, 64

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

// UnmarshalText implements [encoding.TextUnmarshaler]. It accepts only the canonical form.
func (a *Address) UnmarshalText(text []byte) error {
	parsed := Address{Bits: -1}
	prefix, err := netip.ParsePrefix(string(text))
	if err == nil {
		parsed = Address{prefix.Addr(), prefix.Bits()}
	} else {
		parsed.Addr, err = netip.ParseAddr(string(text))
	}
	if err != nil || parsed.Addr.Zone() != "" || parsed.Addr.Is4In6() || parsed.String() != string(text) {
		return fmt.Errorf("%.64q is not an address in canonical form: write 192.0.2.10 with a network; without a network, add "+
			"the prefix length of its subnet, such as 192.0.2.10/24", text)
	}
	*a = parsed
	return nil
}

// metric returns the priority that the kernel gives the route (IP6_RT_PRIO_USER for none).
func (r Route) metric() int {
	if r.Metric == 0 && r.To.Addr().Is6() {
		return 1024
	}
	return r.Metric
}

// RouteKey identifies a route. A routing table has at most one route for each key.
type RouteKey struct {
	To     netip.Prefix
	Metric int // the kernel's value, which is never 0 for IPv6
}

// key returns the route's key. Preferred routes have their own table, so their keys have negative metrics and differ from
// those of all other routes.
func (r Route) key() RouteKey {
	if r.Preferred {
		return RouteKey{r.To, -1 - r.metric()}
	}
	return RouteKey{r.To, r.metric()}
}

// MainRoutes returns the routes that the device adds to the pod's main routing table, as far as they are known before
// its addresses are allocated. It omits routes to the addresses' own subnets, because the kernel accepts duplicates of
// those.
func (c DeviceConfig) MainRoutes() []RouteKey {
	n := c.InPod()
	if n == nil {
		return nil
	}
	routes := n.Routes
	if n.Offer != nil {
		routes = n.Offer.commonRoutes()
	}
	var keys []RouteKey
	for _, r := range routes {
		if !n.PolicyRouting || r.Preferred {
			keys = append(keys, r.key())
		}
	}
	return keys
}

// commonRoutes returns the routes that a device gets regardless of the subnets that its addresses come from.
func (o *Offer) commonRoutes() []Route {
	var common []Route
	for _, r := range o.Routes {
		of := 0
		all := true
		for _, s := range o.Subnets {
			if s.Prefix.Addr().Is4() == r.To.Addr().Is4() {
				_, gets := s.Route(r)
				of, all = of+1, all && gets
			}
		}
		if of > 0 && all {
			common = append(common, r)
		}
	}
	return common
}

// InPod returns the IP configuration of the interface in the pod, either from its network or from inline parameters. It
// returns nil if there is none, as for all members of a bond but the first.
func (c DeviceConfig) InPod() *Network {
	if c.BondMember > 0 {
		return nil
	}
	if c.Joined != nil || len(c.Addresses) == 0 && len(c.Routes) == 0 && !c.KeepAddresses && !c.hasSysctls() {
		return c.Joined.includingLease()
	}
	n := &Network{Routes: c.Routes}
	for _, a := range c.Addresses {
		n.Addresses = append(n.Addresses, a.Prefix())
	}
	return n
}

// InlineParameter returns the name of a parameter that sets something that a network would otherwise define, or "" if
// there is none.
func (c DeviceConfig) InlineParameter() string {
	c = c.WithAllAddresses()
	switch {
	case c.Vlan != nil:
		return "vlan"
	case len(c.Addresses) > 0 && c.Addresses[0].IsInline():
		return "addresses"
	case len(c.Routes) > 0:
		return "routes"
	case c.KeepAddresses:
		return "keepAddresses"
	case c.MAC != "":
		return "mac"
	case c.PodMTU != 0:
		return "mtu"
	case len(c.InterfaceSysctlIPv4) > 0:
		return "interfaceSysctlIPv4"
	case len(c.InterfaceSysctlIPv6) > 0:
		return "interfaceSysctlIPv6"
	case c.Bond != nil:
		return "bond"
	}
	return ""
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

// addressOf returns a parser for one address of the family. An empty string means no address, as in upstream Cilium.
func addressOf(family Family) func(json.RawMessage) (Address, error) {
	return func(raw json.RawMessage) (a Address, err error) {
		text, err := parseString(raw)
		if err != nil || text == "" {
			return a, err
		}
		if a.UnmarshalText([]byte(text)) != nil || FamilyOf(a.Addr) != family {
			return a, fmt.Errorf("%.64q is not an %s address", text, family)
		}
		return a, nil
	}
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

// parseRoute decodes an item of the routes parameter. The caller puts the item's path in front of the error.
func parseRoute(raw json.RawMessage, r *Route) error {
	if !bytes.HasPrefix(raw, []byte("{")) {
		return errors.New(": must be an object with the fields to, via and metric")
	}
	fields, err := parseObject(raw, "metric", "preferred", "to", "via")
	if err != nil {
		return fmt.Errorf(": %w", err)
	}
	if preferred, ok := fields["preferred"]; ok && json.Unmarshal(preferred, &r.Preferred) != nil {
		return errors.New(".preferred: must be true or false")
	}
	for _, f := range []struct {
		name string
		raw  json.RawMessage
		set  func(string) error
	}{{"to", fields["to"], r.setTo}, {"via", fields["via"], r.setVia}} {
		if len(f.raw) == 0 && f.name == "via" && r.Preferred {
			continue // the gateway of the network's subnet
		}
		if len(f.raw) == 0 {
			return fmt.Errorf(".%s: is missing", f.name)
		}
		text, err := parseString(f.raw)
		if err == nil {
			err = f.set(text)
		}
		if err != nil {
			return fmt.Errorf(".%s: %w", f.name, err)
		}
	}
	if metric, ok := fields["metric"]; ok {
		if err := json.Unmarshal(metric, &r.Metric); err != nil || r.Metric < 0 || r.Metric > math.MaxInt32 {
			return fmt.Errorf(".metric: %.64s is not a whole number from 0 to %d", metric, math.MaxInt32)
		}
	}
	return nil
}

func (r *Route) setTo(text string) (err error) {
	if r.To, err = netip.ParsePrefix(text); err != nil || r.To.Addr().Is4In6() || r.To.Masked().String() != text {
		return fmt.Errorf("%.64q is not a subnet in canonical form without host bits, such as 198.51.100.0/24", text)
	}
	return nil
}

func (r *Route) setVia(text string) (err error) {
	if r.Via, err = netip.ParseAddr(text); err != nil || r.Via.Is4In6() || r.Via.Zone() != "" || r.Via.String() != text {
		return fmt.Errorf("%.64q is not an address in canonical form, such as 192.0.2.1", text)
	}
	return nil
}
