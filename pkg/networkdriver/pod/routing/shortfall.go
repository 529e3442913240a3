// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Shortfall is what an interface in a pod lacks of its configuration.
type Shortfall struct {
	// Addresses are on none of the pod's interfaces.
	Addresses []netip.Prefix
	// routes are the steps of the link's plan that would bring its routes back.
	routes []routeChange
	// KeepsIPv4 is true if the link has all its IPv4 addresses. The kernel drops none, so otherwise the pod has
	// configured the link itself.
	KeepsIPv4 bool
	// LacksSLAAC is true if the last address from a router has expired.
	LacksSLAAC bool
	// Overwritten names the route that Cilium has removed, if any. See cilium.go.
	Overwritten string
}

func routeName(r *netlink.Route) string { return fmt.Sprint(r.Dst, " in table ", r.Table) }

// isRequired reports whether the link has certainly got the route at its attach.
func (c routeChange) isRequired() bool {
	return c.action != remove && (c.action != addIfMissing || isTableOf(c.route.LinkIndex, c.route.Table))
}

// expectImplied adds the routes that a link gets outside its plan: from the kernel, and from
// [Router.routeThroughRouter].
func (p *plan) expectImplied(config types.DeviceConfig) {
	vrf := config.LinkSettings().VRF
	for _, a := range p.addresses {
		removes := func(c routeChange) bool { return c.action == remove && destination(*c.route) == a.Masked() }
		if !a.IsSingleIP() && !slices.ContainsFunc(p.routes, removes) {
			p.route(expect, p.subnetRoute(VRFTable(vrf), a.Addr(), a.Masked()))
		}
	}
	lease := config.Lease()
	if lease != nil && config.CNI == nil && vrf.Name == "" && lease.Router.IsValid() &&
		lease.Router != lease.Address.Addr() {
		p.route(expect, p.routerRoute())
	}
}

func (p *plan) routerRoute() *netlink.Route {
	return p.kernelRoute(types.Route{To: netip.PrefixFrom(netip.IPv4Unspecified(), 0)}, firstLeaseTable+p.link.Index)
}

// Names returns a name for each missing address and route.
func (s Shortfall) Names() sets.Set[string] {
	names := sets.New[string]()
	for _, a := range s.Addresses {
		names.Insert(a.String())
	}
	for _, c := range s.routes {
		if c.isRequired() {
			names.Insert(routeName(c.route))
		}
	}
	return names
}

// Destinations returns the sorted destinations of the missing routes.
func (s Shortfall) Destinations() []string {
	destinations := sets.New[string]()
	for _, c := range s.routes {
		if c.isRequired() {
			destinations.Insert(c.route.Dst.String())
		}
	}
	return sets.List(destinations)
}

// appliedConfig returns the configuration that the attach has applied, and whose problems it has logged.
func appliedConfig(p types.Prepared) types.DeviceConfig {
	return WithKeptAddresses(slog.New(slog.DiscardHandler), p.Device, Silenced(p.Config))
}

// FindShortfall compares a link with its plan.
func (rt *Router) FindShortfall(pod *nic.Place, p types.Prepared) (s Shortfall, _ error) {
	a := p.Attachment
	config := appliedConfig(p)
	if config.InPod() == nil || config.VirtualMachine() != nil { // A guest has its own addresses and routes.
		return s, nil
	}
	wanted := planFor(netlink.LinkAttrs{Index: a.IfIndex, Name: a.IfName}, config, primary{}, rt.cluster())
	wanted.expectImplied(config)
	present, err := pod.Addrs(0)
	if err != nil {
		return s, err
	}
	s.LacksSLAAC = config.SLAAC() != nil && !slices.ContainsFunc(present, func(a netlink.Addr) bool {
		prefix, _ := netipx.FromStdIPNet(a.IPNet)
		return config.SLAAC().Gives(prefix)
	})
	links := map[netip.Addr][]int{}
	for _, p := range present {
		addr, _ := netipx.FromStdIP(p.IP)
		links[addr] = append(links[addr], p.LinkIndex)
	}
	addresses := slices.Clone(wanted.addresses)
	moved := map[int]bool{}
	for _, kept := range HostAddressing(p.Device, config).Addresses {
		addresses = append(addresses, netip.PrefixFrom(kept.Local, kept.PrefixLen))
	}
	s.KeepsIPv4 = true
	for _, address := range addresses {
		on := links[address.Addr()]
		if slices.Contains(on, a.IfIndex) {
			continue
		}
		s.KeepsIPv4 = s.KeepsIPv4 && address.Addr().Is6()
		if on == nil {
			s.Addresses = append(s.Addresses, address)
		} else {
			moved[familyOf(address.Addr())] = true
		}
	}
	s.routes, err = rt.withoutPresent(pod, a.IfIndex, slices.DeleteFunc(wanted.routes, func(c routeChange) bool {
		return c.route.LinkIndex != a.IfIndex || moved[c.route.Family]
	}))
	if err == nil {
		s.Overwritten, err = rt.findOverwritten(pod, s.routes)
	}
	return s, err
}

// findOverwritten returns the name of the missing route that Cilium has overwritten, or "".
func (rt *Router) findOverwritten(pod *nic.Place, missing []routeChange) (string, error) {
	i := slices.IndexFunc(missing, func(c routeChange) bool {
		return c.action == prepend && c.route.Family == netlink.FAMILY_V4 && c.route.Table == unix.RT_TABLE_MAIN &&
			isDefault(*c.route)
	})
	if i < 0 {
		return "", nil
	}
	lister := rt.routesOf(pod.NS)
	defer lister.close()
	if eth0, err := readPrimary(pod, lister); err != nil || !eth0.hasOverwritten() {
		return "", err
	}
	return routeName(missing[i].route), nil
}

// withoutPresent omits the routes that the link has. The pod may have given one another next hop or metric.
func (rt *Router) withoutPresent(pod *nic.Place, link int, planned []routeChange) (missing []routeChange, err error) {
	lister := rt.routesOf(pod.NS)
	byFamily := map[int][]netlink.Route{}
	defer lister.close()
	for _, c := range planned {
		present, listed := byFamily[c.route.Family]
		if !listed {
			present, err = lister.list(routeFilter{family: c.route.Family, link: link, limit: maxListedRoutes})
			if err != nil {
				return nil, err
			}
			byFamily[c.route.Family] = present
		}
		same := func(r netlink.Route) bool {
			// The kernel's route to a subnet does not stand for one with another metric.
			return r.Table == c.route.Table && destination(r) == destination(*c.route) &&
				(c.action != addIfMissing || c.route.Priority == 0 || r.Priority == c.route.Priority)
		}
		replaces := func(r routeChange) bool { return r.action == remove && same(*r.route) }
		switch {
		case len(present) == maxListedRoutes: // A pod with that many routes manages them itself.
		case c.action == remove || !slices.ContainsFunc(present, same):
			missing = append(missing, c)
		case slices.ContainsFunc(missing, replaces):
			missing = append(missing, routeChange{addIfMissing, c.route})
		}
	}
	return missing, nil
}

// RestoreShortfall adds what a link lacks after it was down, except for those of [Shortfall.Names] that the pod had
// removed before. The rules of a link survive.
func (rt *Router) RestoreShortfall(
	host, pod *nic.Place, link netlink.Link, p types.Prepared, s Shortfall, removed sets.Set[string],
) error {
	attrs := *link.Attrs()
	dropped := plan{link: attrs}
	for _, a := range s.Addresses {
		if !removed.Has(a.String()) {
			dropped.addresses = append(dropped.addresses, a)
		}
	}
	errs := []error{dropped.apply(pod, true)}
	for _, c := range s.routes {
		if c.action == expect || removed.Has(routeName(c.route)) {
			continue
		}
		if err := c.apply(pod); err != nil && !errors.Is(err, unix.EEXIST) {
			errs = append(errs, c.explain(err))
		}
	}
	if p.Config.Lease() != nil && !removed.Has(routeName(dropped.routerRoute())) {
		errs = append(errs, rt.routeThroughRouter(pod, attrs, p.Config))
	}
	if len(removed) == 0 {
		errs = append(errs, rt.copyHostAddressing(pod, link, p.Device, appliedConfig(p)))
	}
	return errors.Join(append(errs, rt.KeepPrimary(host, pod, link.Type(), attrs.Index))...)
}
