// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnet

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// shortfall is what an interface in a pod lacks of its configuration.
type shortfall struct {
	name string
	down bool
	// addresses are on none of the pod's interfaces.
	addresses []netip.Prefix
	// routes are the steps of the link's plan that would bring its routes back.
	routes []routeChange
	// keepsIPv4 is true if the link has all its IPv4 addresses. The kernel drops none, so otherwise the pod has
	// configured the link itself.
	keepsIPv4 bool
	// lacksSLAAC is true if the last address from a router has expired.
	lacksSLAAC bool
	// overwritten names the route that Cilium has removed, if any. See cilium.go.
	overwritten string
}

func routeName(r *netlink.Route) string { return fmt.Sprint(r.Dst, " in table ", r.Table) }

// isRequired reports whether the link has certainly got the route at its attach.
func (c routeChange) isRequired() bool {
	return c.action != remove && (c.action != addIfMissing || isTableOf(c.route.LinkIndex, c.route.Table))
}

// expectImplied adds the routes that a link gets outside its plan: from the kernel, and from [Mover.routeThroughRouter].
func (p *plan) expectImplied(config types.DeviceConfig) {
	vrf := config.LinkSettings().VRF
	for _, a := range p.addresses {
		removes := func(c routeChange) bool { return c.action == remove && destination(*c.route) == a.Masked() }
		if !a.IsSingleIP() && !slices.ContainsFunc(p.routes, removes) {
			p.route(expect, p.subnetRoute(vrfTable(vrf), a.Addr(), a.Masked()))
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

func (s shortfall) names() sets.Set[string] {
	names := sets.New[string]()
	for _, a := range s.addresses {
		names.Insert(a.String())
	}
	for _, c := range s.routes {
		if c.isRequired() {
			names.Insert(routeName(c.route))
		}
	}
	return names
}

// loss describes the most severe part of the shortfall. An address takes its routes along.
func (s shortfall) loss() types.Loss {
	var addresses []string
	for _, a := range s.addresses {
		addresses = append(addresses, a.String())
	}
	routes := sets.New[string]()
	for _, c := range s.routes {
		if c.isRequired() {
			routes.Insert(c.route.Dst.String())
		}
	}
	lost := func(reason, what string, items []string) types.Loss {
		return types.Loss{Reason: reason, Message: problem.Sprintf("interface %s has lost its %s %s in the pod",
			s.name, what, strings.Join(items, ", ")).Fix("restore that in the pod, or recreate the pod")}
	}
	switch {
	case s.down:
		return types.Loss{Reason: claimdevices.ReasonInterfaceDown,
			Message: problem.Sprintf("interface %s is down in the pod", s.name).
				Fix("set it up there, or recreate the pod")}
	case len(addresses) > 0:
		return lost(claimdevices.ReasonAddressLost, "address", addresses)
	case s.lacksSLAAC:
		return types.Loss{Reason: claimdevices.ReasonAddressLost,
			Message: problem.Sprintf("interface %s has lost its IPv6 address, because no router renews it", s.name).
				Fix("check that a router sends advertisements on this network")}
	case len(routes) > 0:
		return lost(claimdevices.ReasonRouteLost, "route to", sets.List(routes))
	}
	return types.Loss{}
}

// appliedConfig returns the configuration that the attach has applied, and whose problems it has logged.
func appliedConfig(p types.Prepared) types.DeviceConfig {
	return withKeptAddresses(slog.New(slog.DiscardHandler), p.Device, silenced(p.Config))
}

// findShortfall compares a link with its plan.
func (m *Mover) findShortfall(pod *nic.Place, p types.Prepared) (s shortfall, _ error) {
	a := p.Attachment
	config := appliedConfig(p)
	if config.InPod() == nil || config.VirtualMachine() != nil { // A guest has its own addresses and routes.
		return s, nil
	}
	wanted := planFor(netlink.LinkAttrs{Index: a.IfIndex, Name: a.IfName}, config, primary{}, m.cluster())
	wanted.expectImplied(config)
	present, err := pod.Addrs(0)
	if err != nil {
		return s, err
	}
	s.lacksSLAAC = config.SLAAC() != nil && !slices.ContainsFunc(present, func(a netlink.Addr) bool {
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
	for _, kept := range hostAddressing(p.Device, config).Addresses {
		addresses = append(addresses, netip.PrefixFrom(kept.Local, kept.PrefixLen))
	}
	s.keepsIPv4 = true
	for _, address := range addresses {
		on := links[address.Addr()]
		if slices.Contains(on, a.IfIndex) {
			continue
		}
		s.keepsIPv4 = s.keepsIPv4 && address.Addr().Is6()
		if on == nil {
			s.addresses = append(s.addresses, address)
		} else {
			moved[familyOf(address.Addr())] = true
		}
	}
	s.routes, err = m.withoutPresent(pod, a.IfIndex, slices.DeleteFunc(wanted.routes, func(c routeChange) bool {
		return c.route.LinkIndex != a.IfIndex || moved[c.route.Family]
	}))
	if err == nil {
		s.overwritten, err = m.findOverwritten(pod, s.routes)
	}
	return s, err
}

// findOverwritten returns the name of the missing route that Cilium has overwritten, or "".
func (m *Mover) findOverwritten(pod *nic.Place, missing []routeChange) (string, error) {
	i := slices.IndexFunc(missing, func(c routeChange) bool {
		return c.action == prepend && c.route.Family == netlink.FAMILY_V4 && c.route.Table == unix.RT_TABLE_MAIN &&
			isDefault(*c.route)
	})
	if i < 0 {
		return "", nil
	}
	lister := m.routesOf(pod.NS)
	defer lister.close()
	if eth0, err := readPrimary(pod, lister); err != nil || !eth0.hasOverwritten() {
		return "", err
	}
	return routeName(missing[i].route), nil
}

// withoutPresent omits the routes that the link has. The pod may have given one another next hop or metric.
func (m *Mover) withoutPresent(pod *nic.Place, link int, planned []routeChange) (missing []routeChange, err error) {
	lister := m.routesOf(pod.NS)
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

// restoreDropped adds what a link lacks after it was down, except for what the pod had removed before. The rules of a
// link survive.
func (m *Mover) restoreDropped(p types.Prepared, s shortfall, removed sets.Set[string]) error {
	if !s.keepsIPv4 {
		return nil
	}
	return m.changeAttached(p.Attachment, func(host, pod *nic.Place, link netlink.Link) error {
		attrs := *link.Attrs()
		dropped := plan{link: attrs, addresses: slices.DeleteFunc(slices.Clone(s.addresses),
			func(a netip.Prefix) bool { return removed.Has(a.String()) })}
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
			errs = append(errs, m.routeThroughRouter(pod, attrs, p.Config))
		}
		if len(removed) == 0 {
			errs = append(errs, m.copyHostAddressing(pod, link, p.Device, appliedConfig(p)))
		}
		return errors.Join(append(errs, m.keepPrimary(host, pod, link.Type(), attrs.Index))...)
	})
}
