// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"slices"

	kubetypes "k8s.io/apimachinery/pkg/types"
)

// MaySpoof names a container of a pod with claims that is privileged or has NET_ADMIN, or returns no cause. An init
// container counts after it has exited too. [Checker.Permit] refuses the pods whose pool does not allow that.
func (ch *Checker) MaySpoof(pod kubetypes.UID) (cause string, known bool) {
	kept, _ := ch.pods.of(pod)
	known = len(kept.uses) > 0
	for _, c := range kept.containers {
		switch {
		case c.idle:
		case c.privileged:
			return "container " + c.name + " is privileged", known
		case c.has == netAdmin:
			return "container " + c.name + " has NET_ADMIN", known
		}
	}
	return "", known
}

// MayHaveNetRaw is false if the pod is known, and none of its containers can open a raw socket.
func (ch *Checker) MayHaveNetRaw(pod kubetypes.UID) bool {
	kept, _ := ch.pods.of(pod)
	return len(kept.containers) == 0 ||
		slices.ContainsFunc(kept.containers, func(c container) bool { return !c.idle && (c.privileged || c.has != none) })
}
