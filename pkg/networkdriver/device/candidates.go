// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import (
	"fmt"
	"slices"
	"strings"
)

// Candidates lists the interfaces that would fit, for the end of a message about a wrong name.
func Candidates(names []string) string {
	const shown = 12
	names = slices.Sorted(slices.Values(names))
	switch {
	case len(names) == 0:
		return "(the node has no candidate)"
	case len(names) > shown:
		return fmt.Sprintf("(candidates: %s and %d more)", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return "(candidates: " + strings.Join(names, ", ") + ")"
}
