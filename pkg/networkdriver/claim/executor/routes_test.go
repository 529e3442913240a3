// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

func TestRoutesThatFollowThePodAreNoWarning(t *testing.T) {
	for cause, warns := range map[error]bool{routing.ErrRoutesOutdated: false, nil: true} {
		var log strings.Builder
		e := &Executor{log: slog.New(slog.NewTextHandler(&log, nil))}
		repaired := false
		e.repair(t.Context(), begin(&tables.DRAAllocation{}), device.RepairableDrift{
			Cause: cause, Repair: func(context.Context) error { repaired = true; return nil },
		})
		require.True(t, repaired)
		require.Equal(t, warns, strings.Contains(log.String(), "Device had drifted"), cause)
	}
}
