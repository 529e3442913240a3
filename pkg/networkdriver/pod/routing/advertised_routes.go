// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// A link loses its advertised routes when it moves into its pod, so the attach adds a stand-in for each. The kernel
// renews and withdraws only the routes that it has made itself. A stand-in therefore has a higher metric than those.
// The periodic scan removes it once the kernel has the route again. Until then it lasts as the original would have,
// but at most for maxStandInTime, because the agent does not see a withdrawal.

// maxStandIns limits the routes that move with a link. A LAN can offer any number.
const maxStandIns = 64

// maxStandInTime is four times the longest pause between two advertisements (RFC 4861, 6.2.1).
const maxStandInTime = 2 * time.Hour

// standInMetric differs for each route, because IPv6 would merge routes of one metric into a multipath route.
func standInMetric(link, n int) int { return AdvertisedMetric + 1 + maxStandIns*link + n }

// advertisedRoute is a route that the kernel has made from an advertisement, or a stand-in.
type advertisedRoute struct {
	types.AdvertisedRoute
	metric int
}

func (r advertisedRoute) isStandInOn(link int) bool {
	return r.metric >= standInMetric(link, 0) && r.metric < standInMetric(link, maxStandIns)
}

// AdvertisedRoutes returns the routes that a link has learned, the best one to each destination first.
func (rt *Router) AdvertisedRoutes(pod *nic.Place, link int) ([]types.AdvertisedRoute, error) {
	lister := rt.routesOf(pod.NS)
	defer lister.close()
	found, err := lister.advertised(link, unix.RT_TABLE_UNSPEC)
	routes, _ := withoutSuperseded(found, link)
	return routes, err
}

// advertised returns a link's routes that have not expired, in the order in which the kernel prefers them. The kernel's
// own protocol is that of on-link prefixes.
func (l *routeLister) advertised(link, table int) (routes []advertisedRoute, _ error) {
	for _, protocol := range []uint8{unix.RTPROT_KERNEL, unix.RTPROT_RA} {
		f := routeFilter{family: netlink.FAMILY_V6, table: table, link: link, protocol: protocol, limit: maxListedRoutes}
		found, err := dumpRoutes(l, f, decodeAdvertised)
		if err != nil {
			return nil, err
		}
		routes = append(routes, found...)
	}
	routes = slices.DeleteFunc(routes, func(r advertisedRoute) bool {
		hasExpired := !r.Valid.IsZero() && r.Valid.Before(time.Now())
		return hasExpired || r.To.Bits() > 0 && !isSpecific(r.To)
	})
	rank := func(r advertisedRoute) int {
		if !r.Via.IsValid() {
			return 2 // An on-link prefix has a lower metric than any router.
		}
		return r.Preference
	}
	slices.SortStableFunc(routes, func(a, b advertisedRoute) int {
		return cmp.Or(a.To.Bits()-b.To.Bits(), rank(b)-rank(a))
	})
	return routes, nil
}

// decodeAdvertised also reads the preference and the lifetime, for which the netlink library has no fields.
func decodeAdvertised(msg []byte) (r advertisedRoute, _ error) {
	route, err := decodeRoute(msg)
	if err != nil {
		return r, err
	}
	r.To = destination(route)
	r.Via, _ = netip.AddrFromSlice(route.Gw)
	r.metric = route.Priority
	attributes, err := rtlink.Attributes(msg[unix.SizeofRtMsg:])
	for _, a := range attributes {
		switch a.Attr.Type {
		case unix.RTA_PREF:
			r.Preference = int(int8(a.Value[0]<<6) >> 6) // a signed number of two bits
		case unix.RTA_CACHEINFO:
			const expiresOffset, tick = 8, 10 * time.Millisecond // in struct rta_cacheinfo, and USER_HZ
			if left := int32(nl.NativeEndian().Uint32(a.Value[expiresOffset:])); left != 0 {
				r.Valid = time.Now().Add(time.Duration(left) * tick)
			}
		}
	}
	return r, err
}

// withoutSuperseded separates the stand-ins whose originals are back from the other routes of a link.
func withoutSuperseded(routes []advertisedRoute, link int) (kept []types.AdvertisedRoute, superseded []types.Route) {
	for _, r := range routes {
		isOriginal := func(o advertisedRoute) bool { return o.To == r.To && o.Via == r.Via && !o.isStandInOn(link) }
		if r.isStandInOn(link) && slices.ContainsFunc(routes, isOriginal) {
			superseded = append(superseded, types.Route{To: r.To, Via: r.Via, Metric: r.metric})
		} else {
			kept = append(kept, r.AdvertisedRoute)
		}
	}
	return kept, superseded
}

// addStandIns gives a link the routes that it has learned before it moved. vrf is the table of its VRF, or 0.
func addStandIns(pod *nic.Place, link, vrf int, routes []types.AdvertisedRoute) error {
	number := func(attribute, value int) *nl.RtAttr { return nl.NewRtAttr(attribute, nl.Uint32Attr(uint32(value))) }
	// The pod needs its default routers and its own prefixes most.
	var essential, others []types.AdvertisedRoute
	for _, r := range routes {
		if r.To.Bits() == 0 || !r.Via.IsValid() {
			essential = append(essential, r)
		} else {
			others = append(others, r)
		}
	}
	routes = append(essential, others...)
	latest := time.Now().Add(maxStandInTime)
	for n, r := range routes[:min(len(routes), maxStandIns)] {
		if r.Valid.IsZero() || r.Valid.After(latest) {
			r.Valid = latest
		}
		// The scan does not look into a VRF, where a stand-in would outlast its router's withdrawal.
		if secondsUntil(r.Valid) == 0 || (vrf != 0 && r.Via.IsValid()) {
			continue
		}
		request := []nl.NetlinkRequestData{
			&nl.RtMsg{RtMsg: unix.RtMsg{
				Family: unix.AF_INET6, Dst_len: uint8(r.To.Bits()), Protocol: unix.RTPROT_RA, Type: unix.RTN_UNICAST,
			}},
			nl.NewRtAttr(unix.RTA_DST, r.To.Addr().AsSlice()), number(unix.RTA_OIF, link),
			number(unix.RTA_TABLE, cmp.Or(vrf, unix.RT_TABLE_MAIN)), number(unix.RTA_PRIORITY, standInMetric(link, n)),
			nl.NewRtAttr(unix.RTA_PREF, []byte{byte(r.Preference & 3)}), number(unix.RTA_EXPIRES, secondsUntil(r.Valid)),
		}
		if r.Via.IsValid() {
			request = append(request, nl.NewRtAttr(unix.RTA_GATEWAY, r.Via.AsSlice()))
		}
		err := pod.Request(unix.RTM_NEWROUTE, unix.NLM_F_CREATE|unix.NLM_F_EXCL, request...)
		if err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("add the advertised route to %s: %w", r.To, err)
		}
	}
	return nil
}

func secondsUntil(end time.Time) int { return max(int(time.Until(end).Seconds()), 0) }
