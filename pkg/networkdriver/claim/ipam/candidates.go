// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"crypto/sha256"
	"hash/fnv"
	"iter"
	"math/big"
	"net/netip"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// blockBits is the number of host bits in a block. Address objects are labelled and listed by block.
const blockBits = 8

// addressAt returns the set's address at a zero-based index, which must be less than the size of the set.
func addressAt(set *netipx.IPSet, number *big.Int) netip.Addr {
	rest := new(big.Int).Set(number)
	for _, r := range set.Ranges() {
		size := v2alpha1.SizeOfRange(r)
		if rest.Cmp(size) >= 0 {
			rest.Sub(rest, size)
			continue
		}
		from := new(big.Int).SetBytes(r.From().AsSlice())
		bytes := make([]byte, r.From().BitLen()/8)
		addr, _ := netip.AddrFromSlice(from.Add(from, rest).FillBytes(bytes))
		return addr
	}
	return netip.Addr{}
}

// draws yields pseudo-random addresses of the set. Different seeds start at different addresses, so concurrent requests
// rarely collide. A retry with the same seed starts at the same address.
func draws(set *netipx.IPSet, seed string) iter.Seq[netip.Addr] {
	size := new(big.Int)
	for _, r := range set.Ranges() {
		size.Add(size, v2alpha1.SizeOfRange(r))
	}
	return func(yield func(netip.Addr) bool) {
		hash := fnv.New128a()
		_, _ = hash.Write(append([]byte(seed), 0, 0))
		for sum := hash.Sum(nil); ; {
			number := new(big.Int).SetBytes(sum)
			if !yield(addressAt(set, number.Mod(number, size))) {
				return
			}
			// With FNV over a counter, all seeds would step through the set alike, and taken addresses would form runs.
			next := sha256.Sum256(sum)
			sum = next[:]
		}
	}
}

// blocksOf yields the blocks that contain addresses of the set, in ascending order.
func blocksOf(set *netipx.IPSet) iter.Seq[netip.Prefix] {
	return func(yield func(netip.Prefix) bool) {
		var last netip.Prefix
		for _, r := range set.Ranges() {
			for block := blockOf(r.From()); ; block = blockOf(netipx.PrefixLastIP(block).Next()) {
				if block != last && !yield(block) {
					return
				}
				last = block
				if !netipx.PrefixLastIP(block).Less(r.To()) {
					break
				}
			}
		}
	}
}

// blockOf returns the block of 256 addresses that contains addr.
func blockOf(addr netip.Addr) netip.Prefix {
	return netip.PrefixFrom(addr, addr.BitLen()-blockBits).Masked()
}

// freeIn returns the set's addresses in the block that are not taken, starting at a position that depends on the seed.
func freeIn(set *netipx.IPSet, block netip.Prefix, taken map[netip.Addr]bool, seed string) []netip.Addr {
	var free []netip.Addr
	for addr := block.Addr(); block.Contains(addr); addr = addr.Next() {
		if set.Contains(addr) && !taken[addr] {
			free = append(free, addr)
		}
	}
	if len(free) == 0 {
		return nil
	}
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(seed))
	first := int(hash.Sum32() % uint32(len(free)))
	return append(free[first:], free[:first]...)
}
