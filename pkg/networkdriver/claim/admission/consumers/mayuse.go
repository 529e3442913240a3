// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// MayUse reports whether the sandbox's pod lists the claim with the given name. It is true for an unknown pod.
func (ch *Checker) MayUse(s types.Sandbox, claim string) bool {
	pod, known := ch.pods.of(s.PodUID)
	return !known || slices.ContainsFunc(pod.uses, func(u use) bool { return u.claim == claim })
}
