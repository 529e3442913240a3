// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package prefixes

import (
	"net/netip"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// subnet is a perNode subnet during one plan.
type subnet struct {
	v2alpha1.NetworkSubnet
	cidr netip.Prefix
	// free holds ascending ranges that consist of whole free prefixes. It is nil until the first prefix is carved.
	free []netipx.IPRange
}

// allows reports whether a node could use the prefix.
func (s *subnet) allows(prefix netip.Prefix) bool {
	if !ipspec.Covers(s.cidr, prefix) {
		return false
	}
	_, _, err := s.ForPrefix(v2alpha1.NodePrefix{CIDR: prefix.String()})
	return err == nil
}

// carve takes the lowest prefix that nobody holds and that has an allocatable address.
func (s *subnet) carve(held *holders) (netip.Prefix, bool) {
	if s.free == nil {
		s.free = s.freeRanges(held)
	}
	for len(s.free) > 0 {
		prefix := netip.PrefixFrom(s.free[0].From(), int(s.PerNode.PrefixLength))
		s.free[0] = netipx.IPRangeFrom(netipx.PrefixLastIP(prefix).Next(), s.free[0].To())
		if !s.free[0].IsValid() {
			s.free = s.free[1:]
		}
		if s.allows(prefix) {
			return prefix, true
		}
	}
	return netip.Prefix{}, false
}

func (s *subnet) freeRanges(held *holders) []netipx.IPRange {
	// Everything is rounded to whole prefixes, so that a large excluded or held range is skipped in one step.
	rounded := func(p netip.Prefix) netip.Prefix {
		return netip.PrefixFrom(p.Addr(), min(p.Bits(), int(s.PerNode.PrefixLength))).Masked()
	}
	var free netipx.IPSetBuilder
	if allocatable, err := s.Addresses(); err == nil {
		for _, p := range allocatable.Prefixes() {
			free.AddPrefix(rounded(p))
		}
	}
	for _, h := range held.all {
		if h.prefix.Overlaps(s.cidr) {
			free.RemovePrefix(rounded(h.prefix))
		}
	}
	set, _ := free.IPSet() // it got only valid prefixes
	return append([]netipx.IPRange{}, set.Ranges()...)
}
