// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestDeviceSaysWhichRulesAreOutdated(t *testing.T) {
	row := &tables.DRAAllocation{Attachment: &types.Attachment{}, PendingRules: tables.PendingRules{"mark": ""}}
	rows := []*tables.DRAAllocation{row}
	healthy := healthOf(nil)
	require.Equal(t, healthy, healthy.withRules(row, rows), "a rule that is only due is no problem")

	row.PendingRules = row.PendingRules.With("limit", "no module")
	require.Equal(t, deviceHealth{"True", "RulesOutdated", "no module"}, healthy.withRules(row, rows))
	down := deviceHealth{"False", "NoCarrier", "no carrier"}
	require.Equal(t, deviceHealth{"False", "NoCarrier", "no carrier; no module"}, down.withRules(row, rows))

	row.Attachment = nil
	require.Equal(t, healthy, healthy.withRules(row, rows), "the device has left its pod")
}
