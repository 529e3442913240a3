// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package driverbind

// ComebackTimeout is the former name of [InterfaceTimeout].
//
// Deprecated: Use [InterfaceTimeout].
const ComebackTimeout = InterfaceTimeout

// Renew is the former name of [Bus.Rebind].
//
// Deprecated: Use [Bus.Rebind].
func (b Bus) Renew(addr, driver string, begun bool) (bound bool, err error) {
	return b.Rebind(addr, driver, begun)
}
