// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

//go:build !crashpoints

package crashpoint

// Here does nothing.
func Here(Point) {}
