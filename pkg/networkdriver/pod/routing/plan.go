// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// plan lists the addresses, rules and routes for a link in a pod. Building a plan needs no kernel.
type plan struct {
	link      netlink.LinkAttrs
	addresses []netip.Prefix
	rules     []*netlink.Rule
	routes    []routeChange
}

// routeChange is a route, and what to do with it.
type routeChange struct {
	action routeAction
	route  *netlink.Route
}

// routeAction specifies how a route treats another one with the same table, destination and metric.
type routeAction int

const (
	// addOrFail refuses the pod if it has such a route.
	addOrFail routeAction = iota
	// addIfMissing keeps the other route instead.
	addIfMissing
	// prepend keeps both routes, as the CNI plugins do.
	prepend
	// replace changes the other route in place.
	replace
	// yield raises the route's own metric by one.
	yield
	// remove deletes the route.
	remove
	// expect is for a route that something else adds. Only the search for lost routes uses it.
	expect
)

func (p *plan) route(action routeAction, route *netlink.Route) {
	p.routes = append(p.routes, routeChange{action, route})
}

// changeRoutes returns the changes that turn the present routes of a table into the wanted ones. The removals come
// first. A route that only needs another MTU is replaced, so that no packet misses it.
func changeRoutes(present, wanted []netlink.Route) (changes []routeChange) {
	place := func(r netlink.Route) string { return fmt.Sprint(r.Dst, r.Priority, r.LinkIndex, r.Gw) }
	key := func(r netlink.Route) string { return fmt.Sprint(place(r), " ", r.MTU) }
	exists := map[string]bool{}
	stays := map[string]bool{}
	missing := map[string]int{}
	for _, r := range present {
		exists[key(r)] = true
	}
	var additions []routeChange
	for _, r := range wanted {
		if !exists[key(r)] && !stays[key(r)] {
			missing[place(r)] = len(additions)
			additions = append(additions, routeChange{prepend, &r})
		}
		stays[key(r)] = true
	}
	for _, r := range present {
		switch i, isMissing := missing[place(r)]; {
		case stays[key(r)]:
		case isMissing && additions[i].action != replace:
			additions[i].action = replace
		default:
			changes = append(changes, routeChange{remove, &r})
		}
	}
	return append(changes, additions...)
}

// apply carries the plan out. If resuming is true, an earlier attempt may have done some of it. apply undoes nothing on
// failure: the kernel drops the addresses and routes when the link leaves, and the caller removes the rules.
func (p *plan) apply(pod *nic.Place, resuming bool) error {
	// If address steps run, the link enters the pod without its configuration. The flag resuming alone therefore does
	// not mean that the link was configured before.
	wasConfigured := resuming && len(p.addresses) == 0
	for _, a := range p.addresses {
		addr := &netlink.Addr{IPNet: netipx.PrefixIPNet(a)}
		if a.Addr().Is6() {
			addr.Flags = unix.IFA_F_NODAD // the address is unique to the pod, so it can be used at once
		}
		if err := pod.AddAddr(p.link.Index, addr); resuming && errors.Is(err, unix.EEXIST) {
			wasConfigured = true
		} else if err != nil {
			return fmt.Errorf("add address %s: %w", a, err)
		}
	}
	// The rules come first, so that the cluster stays reachable when the default route moves.
	for _, rule := range p.rules {
		if err := pod.AddRule(rule); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("add a routing rule for table %d: %w", rule.Table, err)
		}
	}
	for _, c := range p.routes {
		err := c.apply(pod)
		if errors.Is(err, unix.EEXIST) &&
			(c.action != addOrFail || wasConfigured || (resuming && linkHasRoute(pod, c.route))) {
			continue
		}
		if err != nil {
			return c.explain(err)
		}
	}
	return nil
}

func (c routeChange) apply(pod *nic.Place) error {
	add := pod.AddRoute
	switch c.action {
	case remove:
		return pod.DeleteRoute(c.route)
	case yield:
		later := *c.route
		later.Priority++
		if err := pod.PrependRoute(&later); err != nil && !errors.Is(err, unix.EEXIST) {
			return err
		}
		return pod.DeleteRoute(c.route)
	case prepend:
		add = pod.PrependRoute
	case replace:
		add = pod.ReplaceRoute
	}
	err := add(c.route)
	// IPv6 refuses a next hop in the subnet if another route hides the subnet. With the plugins' routes, IPv4 can do so
	// too, and sbr may have removed the route to the subnet.
	refusedInIPv6 := errors.Is(err, unix.EHOSTUNREACH) && c.route.Family == netlink.FAMILY_V6
	refusedForPlugin := isUnreachableGateway(err) && c.action == prepend && c.route.Gw != nil
	if refusedInIPv6 || refusedForPlugin {
		c.route.Flags = unix.RTNH_F_ONLINK
		err = add(c.route)
	}
	if errors.Is(err, unix.EEXIST) && c.action == addOrFail && c.route.Family == netlink.FAMILY_V6 {
		return addOverLearned(pod, c.route)
	}
	return err
}

// linkHasRoute reports whether the route's table has the route on the route's link.
func linkHasRoute(pod *nic.Place, route *netlink.Route) bool {
	found, err := pod.Routes(route.Family, route, netlink.RT_FILTER_OIF|netlink.RT_FILTER_TABLE)
	return err == nil && slices.ContainsFunc(found, func(r netlink.Route) bool {
		return r.Dst.String() == route.Dst.String() && r.Gw.Equal(route.Gw)
	})
}

// explain describes the kernel's refusal of the change, and says what to write instead.
func (c routeChange) explain(err error) error {
	switch r := c.route; {
	case c.action == remove:
		return fmt.Errorf("remove the route to %s: %w", r.Dst, err)
	case errors.Is(err, unix.EEXIST) && isDefault(*r) && r.Table != preferredTable:
		return PodConflict(problem.RouteConflict.Wrap(problem.Errorf("route to %s: the pod has one already", r.Dst).
			Fix("write preferred: true to use this route instead, or metric: 2000 to add it as a fallback")))
	case errors.Is(err, unix.EEXIST):
		return PodConflict(problem.RouteConflict.Wrap(problem.Errorf("route to %s: the pod has one already", r.Dst).
			Fix("give this route another metric")))
	case r.Gw != nil && isUnreachableGateway(err):
		return PodConflict(problem.RouteConflict.Wrap(problem.Errorf("add route to %s via %s: %w", r.Dst, r.Gw, err).
			Fix("choose a next hop that is a router on this link, and not on another interface of the pod")))
	}
	return fmt.Errorf("add route to %s: %w", c.route.Dst, err)
}

func isDefault(r netlink.Route) bool { return r.Dst != nil && slices.Max(r.Dst.Mask) == 0 }

func isAny(err error, errnos ...error) bool {
	return slices.ContainsFunc(errnos, func(errno error) bool { return errors.Is(err, errno) })
}
