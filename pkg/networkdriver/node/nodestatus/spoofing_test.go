// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestSpoofingIsOneNoticeForEachCause(t *testing.T) {
	row := func(pool, message string) *tables.DRAAllocation {
		state := tables.SpoofingState{Message: message, NeedsFix: message != "chosen"}
		return &tables.DRAAllocation{Pool: pool, Attachment: &types.Attachment{}, Spoofing: state}
	}
	v := View{Allocations: []*tables.DRAAllocation{row("b", "it can"), row("a", "it can"), row("b", "it can"), row("c", "chosen")}}
	v.AddSpoofing()
	require.Equal(t, []Problem{{Reason: ReasonSpoofingPossible, Pools: []string{"a", "b"}, Message: "a claim reports that it can"}},
		v.Notices)
	require.Empty(t, v.Degraded)
}
