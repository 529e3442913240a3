// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

func TestRestoredRowKeepsTheRemarkOfItsClaim(t *testing.T) {
	for reason, want := range map[string]string{claimdevices.ReasonNUMAMisaligned: "why", "NoCarrier": ""} {
		row := &tables.DRAAllocation{}
		conditions := []metav1.Condition{{Type: claimdevices.ConditionHealthy, Reason: reason, Message: "why"}}
		noteRemark(conditions, row, row)
		require.Empty(t, row.Remarks, "the journal is newer")
		noteRemark(conditions, row, nil)
		require.Equal(t, want, row.Remarks[reason], reason)
	}
}
