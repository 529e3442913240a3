// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipspec

import (
	"math/big"
	"net/netip"
)

// Covers reports whether all addresses of inner are in outer.
func Covers(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// AddressAt returns the address at a zero-based offset in the prefix, or false if the prefix has no such address.
func AddressAt(prefix netip.Prefix, offset int64) (netip.Addr, bool) {
	n := big.NewInt(offset)
	if !prefix.IsValid() || offset < 0 || n.BitLen() > prefix.Addr().BitLen()-prefix.Bits() {
		return netip.Addr{}, false
	}
	bytes := prefix.Masked().Addr().AsSlice()
	return netip.AddrFromSlice(n.Add(n, new(big.Int).SetBytes(bytes)).FillBytes(bytes))
}
