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

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// Route is a route in a pod.
type Route struct {
	// To is the destination, with no bit set beyond its prefix length.
	To netip.Prefix `json:"to"`
	// Via is the next hop, of the same family. In a resolved route, it is zero if the destination is on the link.
	Via netip.Addr `json:"via"`
	// Metric is the route's priority, 0 for the kernel's default.
	Metric int `json:"metric,omitempty"`
	// Preferred makes a default route take precedence over the default route of the pod's primary interface.
	Preferred bool `json:"preferred,omitempty"`
	// AlsoInMain copies a route of the device's own table to the main table. No parameter sets it.
	AlsoInMain bool `json:"alsoInMain,omitempty"`
	// OnLink is true if the next hop is on the link although it is outside the subnets. No parameter sets it.
	OnLink bool `json:"onLink,omitempty"`
	// Table is the routing table, or 0 for the device's usual one. Only [CNIConfig.Routes] can set it.
	Table int `json:"table,omitempty"`
}

// Resolve returns the resolved route for a device that has the given addresses and no gateway.
func (r Route) Resolve(addresses []netip.Prefix) Route {
	if r.Via.IsUnspecified() {
		r.Via = netip.Addr{}
	}
	isReached := r.Via.Is6() && r.Via.IsLinkLocalUnicast() ||
		slices.ContainsFunc(addresses, func(a netip.Prefix) bool { return ipspec.IsHost(r.Via, a) })
	r.OnLink = r.Via.IsValid() && !isReached
	return r
}

// Route resolves a network's route for a device in this subnet. A route without a next hop uses the gateway, except for
// multicast. Route returns false if the route is for the devices of other subnets: the next hop is in another subnet,
// this subnet has no gateway, or this subnet is the destination.
func (s Subnet) Route(r Route) (Route, bool) {
	switch {
	case s.Prefix.Addr().Is4() != r.To.Addr().Is4() || ipspec.IsSubnetRoute(r.To, r.Metric, s.Prefix):
		return r, false
	case r.Via.IsUnspecified() || !r.Via.IsValid() && ipspec.IsMulticast(r.To):
		return r.Resolve(nil), true
	case !r.Via.IsValid():
		r.Via, r.OnLink = s.Gateway, !s.Prefix.Contains(s.Gateway)
		return r, r.Via.IsValid()
	}
	return r, r.OnLink || s.Prefix.Contains(r.Via)
}

// isWellFormed checks the properties that parsing guarantees but that a stored record may lack.
func (r Route) isWellFormed() bool {
	return r.To.IsValid() && r.To == r.To.Masked() && !r.To.Addr().Is4In6() && !r.Via.Is4In6() && r.Via.Zone() == "" &&
		r.Metric >= 0 && r.Metric <= math.MaxInt32 && isCNITable(r.Table)
}

// RouteKey identifies a route. A routing table has at most one route for each key.
type RouteKey struct {
	To     netip.Prefix
	Metric int // the kernel's value, which is never 0 for IPv6
}

// Key returns the route's key. Preferred routes have their own table, so their keys have negative metrics and differ
// from those of all other routes.
func (r Route) Key() RouteKey {
	if r.Preferred {
		return RouteKey{r.To, -1 - ipspec.Metric(r.To, r.Metric)}
	}
	return RouteKey{r.To, ipspec.Metric(r.To, r.Metric)}
}

// MainRoutes returns the routes that the device adds to the pod's main routing table, as far as they are known before
// its addresses are allocated. It omits routes to the addresses' own subnets, because the kernel accepts duplicates of
// those, and the routes of a device with the parameter cni, which may repeat others.
func (c DeviceConfig) MainRoutes() []RouteKey { return c.routesIn("") }

// VRFRoutes is like [DeviceConfig.MainRoutes] for the table of the device's VRF, which other devices may share.
func (c DeviceConfig) VRFRoutes() []RouteKey {
	if vrf := c.LinkSettings().VRF.Name; vrf != "" {
		return c.routesIn(vrf)
	}
	return nil
}

func (c DeviceConfig) routesIn(vrf string) []RouteKey {
	n := c.InPod()
	if n == nil || c.CNI != nil || c.Numbered.isFurther() || c.LinkSettings().VRF.Name != vrf {
		return nil
	}
	routes := n.Routes
	if n.Offer != nil {
		routes = n.Offer.commonRoutes()
	}
	if c.Lease() == nil {
		routes = slices.Concat(routes, c.PreferredLeaseRoutes())
	}
	var keys []RouteKey
	for _, r := range routes {
		if !n.PolicyRouting || r.Preferred {
			keys = append(keys, r.Key())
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
		return errors.New(".preferred: must be true or false" + unquoteHint(preferred))
	}
	if fields["to"] == nil {
		return errors.New(".to: is missing")
	}
	if r.To, err = parseText(fields["to"], ipspec.ParseDestination); err != nil {
		return fmt.Errorf(".to: %w", err)
	}
	// A Go program that encodes a Route without a next hop writes an empty string.
	if via, ok := fields["via"]; ok && string(via) != `""` {
		if r.Via, err = parseText(via, ipspec.ParseAddress); err != nil {
			return fmt.Errorf(".via: %w", err)
		}
	}
	if metric, ok := fields["metric"]; ok {
		if err := json.Unmarshal(metric, &r.Metric); err != nil || r.Metric < 0 || r.Metric > math.MaxInt32 {
			return fmt.Errorf(".metric: %.64s is not a whole number from 0 to %d%s", metric, math.MaxInt32, unquoteHint(metric))
		}
	}
	return nil
}

// parseText decodes a JSON string with a parser of package ipspec.
func parseText[T any](raw json.RawMessage, parse func(string) (T, error)) (value T, err error) {
	text, err := parseString(raw)
	if err != nil {
		return value, err
	}
	if value, err = parse(text); err != nil {
		return value, fmt.Errorf("%.64q %w", text, err)
	}
	return value, nil
}
