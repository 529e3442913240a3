// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package inventory

import (
	"fmt"
	"strings"
)

// PodName returns the pod that has the device, followed by the number of pods waiting for it.
func (u *Use) PodName() string {
	switch {
	case u.Pod == "":
		return ""
	case len(u.Waiting) > 0:
		return fmt.Sprintf("%s/%s (+%d)", u.Namespace, u.Pod, len(u.Waiting))
	}
	return u.Namespace + "/" + u.Pod
}

// Health returns the short forms of the device's problems, or "ok".
func (d *ListedDevice) Health() string {
	if len(d.Problems) == 0 {
		if d.State == StateNotPublished {
			return d.Reason
		}
		return "ok"
	}
	words := make([]string, len(d.Problems))
	for i, p := range d.Problems {
		words[i] = p.String()
	}
	return strings.Join(words, ",")
}
