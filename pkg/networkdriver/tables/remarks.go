// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import "maps"

// Remarks has the message of each remark that holds for a device, by its reason. Package claimdevices lists the
// reasons. The map is never changed, because rows share it.
type Remarks map[string]string

// With returns a copy in which the reason has the message. An empty message ends the remark. The result is nil if no
// remark is left.
func (r Remarks) With(reason, message string) Remarks {
	next := Remarks{}
	maps.Copy(next, r)
	next[reason] = message
	if message == "" {
		delete(next, reason)
	}
	if len(next) == 0 {
		return nil
	}
	return next
}
