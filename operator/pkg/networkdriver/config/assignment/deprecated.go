// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package assignment

// Has reports whether the node exists.
//
// Deprecated: Use the second result of [Assignment.Labels].
func (a *Assignment) Has(name string) bool {
	_, exists := a.Labels(name)
	return exists
}
