// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package prefixes

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// hold is the way in which a node holds a prefix.
type hold int

const (
	byAssignment hold = iota
	byRequest
	// byPod holds a single address. The pod keeps it whatever happens to the node's set.
	byPod
)

// holder is a node's hold on a prefix.
type holder struct {
	prefix netip.Prefix
	node   string
	by     hold
}

func (h holder) String() string {
	if h.by == byPod {
		return fmt.Sprintf("address %s, which a pod on node %s still has", h.prefix.Addr(), h.node)
	}
	return fmt.Sprintf("prefix %s of node %s", h.prefix, h.node)
}

// yieldsTo reports whether an overlapping holder keeps this one from being assigned. A new request takes nothing away.
func (h holder) yieldsTo(other holder) bool {
	if h.node == other.node {
		return h.by == byRequest && other.by == byRequest && h.prefix != other.prefix
	}
	return h.by != byAssignment || other.by == byAssignment
}

// holders finds the holders that overlap a prefix, in logarithmic time.
type holders struct {
	// all is sorted by address, and then by prefix length.
	all []holder
	// lengths are the prefix lengths that occur in all.
	lengths []int
}

// newHolders collects the holders of a network. A request that isValid rejects holds nothing.
func newHolders(s state, isValid func(netip.Prefix) bool) *holders {
	h := &holders{}
	for node, set := range s.sets {
		for _, prefix := range assignedPrefixes(set) {
			h.all = append(h.all, holder{prefix, node, byAssignment})
		}
		for _, requested := range set.Spec.Prefixes {
			if prefix := requested.Prefix(); isValid(prefix) {
				h.all = append(h.all, holder{prefix, node, byRequest})
			}
		}
	}
	for node, addrs := range s.used {
		for _, addr := range addrs {
			h.all = append(h.all, holder{netip.PrefixFrom(addr, addr.BitLen()), node, byPod})
		}
	}
	slices.SortFunc(h.all, func(a, b holder) int {
		return cmp.Or(a.compare(b.prefix), cmp.Compare(a.by, b.by), cmp.Compare(a.node, b.node))
	})
	for _, one := range h.all {
		if !slices.Contains(h.lengths, one.prefix.Bits()) {
			h.lengths = append(h.lengths, one.prefix.Bits())
		}
	}
	return h
}

func (h holder) compare(prefix netip.Prefix) int {
	return cmp.Or(h.prefix.Addr().Compare(prefix.Addr()), cmp.Compare(h.prefix.Bits(), prefix.Bits()))
}

// rival returns a holder to which own yields, or nil. Two prefixes overlap only if one contains the other, so each
// rival is at or right after own's prefix, or at a shorter form of it.
func (h *holders) rival(own holder) *holder {
	for _, length := range h.lengths {
		from := netip.PrefixFrom(own.prefix.Addr(), min(length, own.prefix.Bits())).Masked()
		i, _ := slices.BinarySearchFunc(h.all, from, holder.compare)
		for ; i < len(h.all) && h.all[i].prefix.Overlaps(own.prefix); i++ {
			if own.yieldsTo(h.all[i]) {
				return &h.all[i]
			}
		}
	}
	return nil
}
