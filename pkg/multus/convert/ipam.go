// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// addressing is an IPAM section.
type addressing struct {
	ipam    string
	subnets []*subnet
	routes  []route
	// static are the addresses that every pod gets.
	static []netip.Prefix
}

// Types of IPAM plugins.
const (
	ipamHostLocal   = "host-local"
	ipamWhereabouts = "whereabouts"
	ipamNVIDIA      = "nv-ipam"
	ipamStatic      = "static"
	ipamDHCP        = "dhcp"
)

type subnet struct {
	cidr             netip.Prefix
	gateway          netip.Addr
	ranges, excluded netipx.IPSetBuilder
	// perNode is set if each node has its own prefix. prefixes holds the known ones, by node.
	perNode  *v2alpha1.SubnetPerNode
	prefixes map[string]v2alpha1.NodePrefix
}

func (c *converter) readIPAM(a *attachment, f *fields) {
	a.ipam = f.text("type")
	f.plugin = a.ipam
	switch a.ipam {
	case "":
		for _, key := range f.keys() {
			f.ineffective(key, "an IPAM section without a type has no effect")
		}
		return
	case ipamHostLocal:
		a.readHostLocal(f)
	case ipamWhereabouts:
		c.readWhereabouts(a, f)
	case ipamNVIDIA:
		c.readNVIPAM(a, f)
	case ipamStatic:
		a.readStatic(f)
	case ipamDHCP:
		a.readDHCP(f)
		return
	default:
		f.fail("type", "%.64q is not whereabouts, host-local, nv-ipam, static or dhcp; use one of them", a.ipam)
	}
	if slices.ContainsFunc(a.subnets, (*subnet).isOpenEnded) {
		a.source.advise("The IPAM plugins fill a range from the bottom, but the driver allocates any of its addresses. " +
			"Exclude those of hosts that the input does not show.")
	}
	f.drop("dns", "use the pod's dnsConfig")
	a.readRoutes(f)
	if a.ipam == ipamWhereabouts && len(a.subnets) == 1 && a.subnets[0].perNode != nil {
		a.routeOtherSlices(f, a.subnets[0].cidr)
	}
}

// isOpenEnded reports whether the input gives the subnet's range no end, so that other hosts may live at its top.
func (s *subnet) isOpenEnded() bool {
	return s.perNode == nil && setOf(&s.ranges).Contains(netipx.PrefixLastIP(s.cidr))
}

// subnet returns the subnet of an address, and adds it if it is new.
func (a *addressing) subnet(f *fields, address netip.Prefix) *subnet {
	i := slices.IndexFunc(a.subnets, func(s *subnet) bool { return s.cidr == address.Masked() })
	if i >= 0 {
		return a.subnets[i]
	}
	if len(a.subnets) == maxSubnets {
		f.fail("", "a network has at most %d subnets", maxSubnets)
		return &subnet{cidr: address.Masked()}
	}
	a.subnets = append(a.subnets, &subnet{cidr: address.Masked()})
	return a.subnets[len(a.subnets)-1]
}

// addRange adds allocatable addresses. An unset bound defaults to the corresponding bound of the subnet.
func (a *addressing) addRange(f *fields, key, cidr string, from, to netip.Addr) *subnet {
	prefix := f.parsePrefix(key, cidr)
	s := a.subnet(f, prefix)
	r := netipx.IPRangeFrom(cmp.Or(from, s.cidr.Addr()), cmp.Or(to, netipx.PrefixLastIP(s.cidr)))
	if !r.IsValid() || !s.cidr.Contains(r.From()) || !s.cidr.Contains(r.To()) {
		f.fail(key, "%s to %s is not a range in %s", r.From(), r.To(), s.cidr)
	}
	if prefix != s.cidr && !from.IsValid() {
		f.changed(key, "%s is written as %s, so the range includes the beginning of that subnet", prefix, s.cidr)
	}
	s.ranges.AddRange(r)
	return s
}

func (a *attachment) readHostLocal(f *fields) {
	var sets [][]*fields
	if f.has("subnet") {
		sets = append(sets, []*fields{f})
	}
	for i, set := range f.list("ranges") {
		key := fmt.Sprintf("ranges[%d]", i)
		items, _ := set.([]any)
		if len(items) == 0 {
			f.fail(key, "must be a list of ranges")
		}
		sets = append(sets, f.mappings(key, items, true))
	}
	var firsts []*subnet
	for _, set := range sets {
		for i, r := range set {
			s := a.addRange(r, "subnet", r.text("subnet"), r.address("rangeStart"), r.address("rangeEnd"))
			// host-local assumes a gateway at the first host address.
			s.setGateway(r, cmp.Or(r.address("gateway"), s.gateway, s.cidr.Addr().Next()))
			if i == 0 {
				firsts = append(firsts, s)
			}
		}
	}
	checkRangeSets(f, "ranges", firsts)
	f.ignore("dataDir")
	a.source.advise("All nodes now allocate from the same host-local ranges, where each node had its own copy. " +
		"Check that they are large enough, and that no pod of Multus has one of the addresses.")
}

func (s *subnet) setGateway(f *fields, gateway netip.Addr) {
	if s.gateway.IsValid() && gateway.IsValid() && s.gateway != gateway {
		f.dropped("gateway", "subnet %s already has the gateway %s", s.cidr, s.gateway)
	}
	s.gateway = cmp.Or(s.gateway, gateway)
}

// checkRangeSets checks the subnets of an IPAM section. The caller passes one subnet for each address that a pod got
// from the IPAM plugin.
func checkRangeSets(f *fields, key string, subnets []*subnet) {
	if len(subnets) == 0 {
		f.fail("", "has no range of addresses")
	}
	seen := map[bool]bool{}
	for _, s := range subnets {
		isIPv4 := s.cidr.Addr().Is4()
		if seen[isIPv4] {
			f.changed(key, "a pod gets one address of each IP family, not one of each range")
			return
		}
		seen[isIPv4] = true
	}
}

// MaxStaticAddresses is the most addresses that a definition with the IPAM plugin static can have.
const MaxStaticAddresses = 16

func (a *attachment) readStatic(f *fields) {
	for _, item := range f.children("addresses") {
		address := item.parsePrefix("address", item.text("address"))
		if slices.ContainsFunc(a.static, func(other netip.Prefix) bool { return other.Addr() == address.Addr() }) {
			item.fail("address", "%s is repeated", address.Addr())
		}
		a.static = append(a.static, address)
		if len(a.static) > MaxStaticAddresses {
			f.fail("addresses", "has more than %d items", MaxStaticAddresses)
			return
		}
		if address.Bits() == 0 || !address.Addr().IsGlobalUnicast() || !ipspec.IsHost(address.Addr(), address) {
			item.fail("address", "%s is not a host of its subnet", address)
		}
		if gateway := item.router("gateway"); ipspec.IsUnicast(gateway) {
			a.cni.Gateways = append(a.cni.Gateways, gateway)
		}
	}
}
