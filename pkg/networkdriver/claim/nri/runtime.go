// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import "k8s.io/apimachinery/pkg/util/version"

// locksShimDuringHooks reports whether the runtime's shim answers no request while runc runs a hook. The node's
// statistics then wait for that shim, and so do all pods whenever an NRI plugin connects.
func locksShimDuringHooks(runtime, release string) bool {
	// ParseGeneric ignores a distribution's suffix, as in v2.3.2-k3s1.
	v, err := version.ParseGeneric(release)
	return runtime != crio && (err != nil || v.LessThan(version.MustParseGeneric("2.3.2")))
}
