// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package consumers

import (
	"slices"

	kubetypes "k8s.io/apimachinery/pkg/types"
)

// MaySpoof reports whether a container of a pod with claims is privileged or has NET_ADMIN. [Guard.Permit] refuses the
// pods whose pool does not allow that.
func (g *Guard) MaySpoof(pod kubetypes.UID) (may, known bool) {
	kept, _ := g.pods.of(pod)
	return slices.ContainsFunc(kept.containers, func(c container) bool {
		return !c.idle && (c.privileged || c.has == netAdmin)
	}), len(kept.uses) > 0
}

// LacksNetRaw reports whether the container is known to have no NET_RAW, or so much more that nothing can confine it.
func (g *Guard) LacksNetRaw(pod kubetypes.UID, name string) bool {
	kept, _ := g.pods.of(pod)
	return slices.ContainsFunc(kept.containers, func(c container) bool { return c.name == name && c.has != netRaw })
}
