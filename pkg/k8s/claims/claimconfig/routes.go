// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// isWellFormed checks the properties that parsing guarantees but that a stored record may lack.
func isWellFormed(r Route) bool {
	return r.To.IsValid() && r.To == r.To.Masked() && !r.To.Addr().Is4In6() && !r.Via.Is4In6() && r.Via.Zone() == "" &&
		r.Metric >= 0 && r.Metric <= math.MaxInt32 && isCNITable(r.Table)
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
		routes = commonRoutes(n.Offer)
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
func commonRoutes(o *Offer) []Route {
	var common []Route
	for _, r := range o.Routes {
		of := 0
		all := true
		for _, s := range o.Subnets {
			if s.Prefix.Addr().Is4() == r.To.Addr().Is4() {
				_, gets := s.Route(r)
				of = of + 1
				all = all && gets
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
	r.To, err = parseText(fields["to"], ipspec.ParseDestination)
	if err != nil {
		return fmt.Errorf(".to: %w", err)
	}
	// A Go program that encodes a Route without a next hop writes an empty string.
	if via, ok := fields["via"]; ok && string(via) != `""` {
		r.Via, err = parseText(via, ipspec.ParseAddress)
		if err != nil {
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
	value, err = parse(text)
	if err != nil {
		return value, fmt.Errorf("%.64q %w", text, err)
	}
	return value, nil
}
