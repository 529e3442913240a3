// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serviceaddress

import (
	"fmt"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// DescribeMove returns the event's message for a status with an unreported move.
func DescribeMove(s Status) string {
	addresses := strings.Join(s.Addresses, " and ")
	cause := fmt.Sprintf("%s (%s)", Explain(s.UnreportedMove), s.UnreportedMove)
	if !s.Holder.Exists() {
		return fmt.Sprintf("A pod has had %s for a moment, because %s", addresses, cause)
	}
	return fmt.Sprintf("Pod %s on node %s has taken %s, because %s", s.Holder.Name, s.Holder.Node, addresses, cause)
}

// Explain returns a cause as a clause that can follow "because".
func Explain(cause v2alpha1.MoveCause) string {
	switch cause {
	case v2alpha1.MoveFirstUse:
		return "the address is new"
	case v2alpha1.MovePodUnready:
		return "the holder is not ready"
	case v2alpha1.MovePodTerminating:
		return "the holder is terminating"
	case v2alpha1.MoveLinkLost:
		return "the holder has lost its link"
	case v2alpha1.MovePodDeselected:
		return "the Service no longer selects the holder"
	case v2alpha1.MoveWithdrawn:
		return "the Service has given the address up"
	case v2alpha1.MoveHolderSilent:
		return "the holder does not answer"
	case v2alpha1.MoveRestored:
		return "the API server has lost that the pod has the address"
	}
	return "the holder, its interface or its node is gone"
}
