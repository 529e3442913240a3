// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"math/big"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func (c *converter) readWhereabouts(a *attachment, f *fields) {
	ranges := f.children("ipRanges")
	if f.has("range") {
		ranges = slices.Insert(ranges, 0, f)
	}
	var subnets []*subnet
	for _, r := range ranges {
		subnets = append(subnets, a.readWhereaboutsRange(r))
	}
	checkRangeSets(f, "ipRanges", subnets)
	if gateway := f.address("gateway"); gateway.IsValid() {
		a.setWhereaboutsGateway(f, gateway)
	}
	c.readNodeSlices(a, f, subnets)
	// These configure how whereabouts keeps its records.
	f.ignore("datastore", "kubernetes", "configuration_path", "log_file", "log_level", "etcd_host", "etcd_username",
		"etcd_password", "etcd_key_file", "etcd_cert_file", "etcd_ca_cert_file", "leader_lease_duration",
		"leader_renew_deadline", "leader_retry_period", "reconciler_cron_expression", "sleep_for_race")
	advice := "The driver does not know the addresses that whereabouts has given out. " +
		"To exclude them, pass --exclude-allocated or include the IPPools."
	for _, s := range subnets {
		for _, r := range c.allocatedIn(a, s) {
			s.excluded.AddRange(r)
			advice = "The addresses that whereabouts has given out are excluded. Stop it from allocating more, " +
				"and convert again when its pods are gone."
		}
	}
	a.source.advise(advice)
}

// readNodeSlices reads node_slice_size, with which whereabouts gives each node a part of the range. Its pods keep the
// prefix length of the whole range, so the slices matter only where they are routed.
func (c *converter) readNodeSlices(a *attachment, f *fields, subnets []*subnet) {
	const key = "node_slice_size"
	if !f.has(key) {
		return
	}
	length, err := strconv.ParseUint(strings.TrimPrefix(f.rawText(key), "/"), 10, 7)
	switch {
	case err != nil:
		f.fail(key, "%.64q is not a prefix length such as /28", f.rawText(key))
	case a.plugin != pluginIPvlan || a.parent() == "" || a.isIPvlanL2():
		f.changed(key, "all nodes allocate from the whole range; if routers have routes to the slices, set the "+
			"subnet's perNode")
	case len(subnets) != 1 || subnets[0].gateway.IsValid():
		f.lost(key, "all nodes allocate from the whole range, so the routes to their slices break; use one subnet "+
			"with perNode and no gateway")
	case c.mergesSlices:
		a.hasRoutedSlices = true
		f.lost(key, "all nodes allocate from the whole range, so the routes to their slices break; ask an "+
			"administrator to convert it with kubectl ndev convert")
	default:
		s := subnets[0]
		s.perNode = &v2alpha1.SubnetPerNode{PrefixLength: int32(length)}
		s.ranges.AddPrefix(s.cidr) // A slice replaces range_start and range_end.
		f.changed(key, "a node may get another slice than before, unless its CiliumNetworkDriverPrefixSet lists it")
	}
}

// routeOtherSlices keeps the whole range on the link, although a pod now has the prefix length of its node's slice.
func (a *attachment) routeOtherSlices(f *fields, whole netip.Prefix) {
	onLink := netip.IPv6Unspecified()
	if whole.Addr().Is4() {
		onLink = netip.IPv4Unspecified()
	}
	a.routes = slices.DeleteFunc(a.routes, func(r route) bool { return r.to == whole && !r.via.IsValid() })
	// A network refuses a route to its subnet that has the default metric.
	a.routes = append(a.routes, route{to: whole, metric: 1, at: f})
	for i, r := range a.routes {
		if !r.via.IsValid() && r.to.Addr().Is4() == onLink.Is4() {
			a.routes[i].via = onLink
		}
	}
}

// allocatedIn returns ranges that cover the addresses that whereabouts has given out in a subnet.
func (c *converter) allocatedIn(a *attachment, s *subnet) []netipx.IPRange {
	if c.allocatedBySubnet[s.cidr] == nil {
		var inUse netipx.IPSetBuilder
		for _, address := range within(s.cidr, c.allocated) {
			inUse.Add(address)
		}
		c.allocatedBySubnet[s.cidr] = a.capExclusions(s, rangesOf(&inUse))
	}
	return c.allocatedBySubnet[s.cidr]
}

// capExclusions reduces sorted ranges to as many as a subnet can exclude.
func (a *attachment) capExclusions(s *subnet, ranges []netipx.IPRange) []netipx.IPRange {
	if len(ranges) > maxExcluded {
		a.source.remarkf("changed: a subnet has at most %d exclusions, so those of %s also cover free addresses",
			maxExcluded, s.cidr)
	}
	return joinClosest(ranges, maxExcluded)
}

// readWhereaboutsRange reads a range, which is SUBNET or FIRST-LAST/LENGTH.
func (a *attachment) readWhereaboutsRange(f *fields) *subnet {
	cidr := f.text("range")
	from := f.address("range_start")
	to := f.address("range_end")
	if first, last, found := strings.Cut(cidr, "-"); found {
		cidr = last
		from = f.parseAddress("range", first)
		to = f.parsePrefix("range", last).Addr()
	}
	s := a.addRange(f, "range", cidr, from, to)
	for _, text := range f.texts("exclude") {
		if strings.Contains(text, "/") {
			s.excluded.AddPrefix(f.parsePrefix("exclude", text))
		} else {
			s.excluded.Add(f.parseAddress("exclude", text))
		}
	}
	return s
}

// setWhereaboutsGateway gives the section's one gateway to the subnet that contains the gateway, or else to all subnets
// of the gateway's IP family.
func (a *attachment) setWhereaboutsGateway(f *fields, gateway netip.Addr) {
	isInside := slices.ContainsFunc(a.subnets, func(s *subnet) bool { return s.cidr.Contains(gateway) })
	for _, s := range a.subnets {
		if s.cidr.Contains(gateway) || (!isInside && s.cidr.Addr().Is4() == gateway.Is4()) {
			s.gateway = gateway
		}
	}
	if a.gateway(gateway) != gateway {
		f.dropped("gateway", "no range is in its IP family")
	}
}

// readIPPool reads the addresses that whereabouts has given out. The keys are offsets from the range's address.
func (c *converter) readIPPool(root *fields, _ types.NamespacedName) {
	spec := root.child("spec")
	cidr := spec.parsePrefix("range", spec.text("range"))
	allocations := spec.child("allocations")
	defer func() { slices.SortFunc(c.allocated, netip.Addr.Compare) }()
	for _, key := range allocations.keys() {
		allocations.ignore(key)
		address := addOffset(cidr.Addr(), key)
		if !cidr.Contains(address) {
			allocations.fail("", "%.64q is not the offset of an address in %s", key, cidr)
			return
		}
		c.allocated = append(c.allocated, address)
	}
}

// addOffset returns the zero value unless the offset is a decimal number and the sum is an address.
func addOffset(base netip.Addr, offset string) netip.Addr {
	const maxDigits = 39
	if len(offset) > maxDigits {
		return netip.Addr{}
	}
	sum, isNumber := new(big.Int).SetString(offset, 10)
	if !isNumber || sum.Sign() < 0 || sum.Add(sum, new(big.Int).SetBytes(base.AsSlice())).BitLen() > base.BitLen() {
		return netip.Addr{}
	}
	address, _ := netip.AddrFromSlice(sum.FillBytes(base.AsSlice()))
	return address
}

// joinClosest reduces sorted ranges to at most limit ranges by closing the smallest gaps between them.
func joinClosest(ranges []netipx.IPRange, limit int) []netipx.IPRange {
	if len(ranges) <= limit {
		return ranges
	}
	type gap struct {
		before int
		size   *big.Int
	}
	gaps := make([]gap, len(ranges)-1)
	for i := range gaps {
		gaps[i] = gap{i + 1, v2alpha1.SizeOfRange(netipx.IPRangeFrom(ranges[i].To(), ranges[i+1].From()))}
	}
	slices.SortStableFunc(gaps, func(a, b gap) int { return a.size.Cmp(b.size) })
	var joined netipx.IPSetBuilder
	for _, r := range ranges {
		joined.AddRange(r)
	}
	for _, g := range gaps[:len(ranges)-limit] {
		joined.AddRange(netipx.IPRangeFrom(ranges[g.before-1].To(), ranges[g.before].From()))
	}
	return rangesOf(&joined)
}

// setOf ignores the builder's error. Only a source that has failed adds an invalid range.
func setOf(builder *netipx.IPSetBuilder) *netipx.IPSet {
	set, _ := builder.IPSet()
	return set
}

func rangesOf(builder *netipx.IPSetBuilder) []netipx.IPRange { return setOf(builder).Ranges() }
