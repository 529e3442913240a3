// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/nri"
)

// The liveness check fails while the scan for drift hangs in the kernel, because no device is repaired meanwhile.
func TestHangingDriftScanFailsLiveness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, log := claimtest.NewNode(t, "a"), slog.New(slog.DiscardHandler)
		exec, checker := node.NewComponents(log)
		manager := allocation.New(allocation.Params{Logger: log, Executor: exec, Admission: checker})
		_, err := manager.Prepare(t.Context(), claimtest.NewClaim("c", claimtest.With("net", "a")))
		require.NoError(t, err)
		a := &agent{
			supervisor: newSupervisor(log), started: make(chan struct{}),
			session: &session{Lifecycle: &Lifecycle{Manager: manager, Hooks: &nri.Hooks{}}},
		}
		close(a.started)

		go manager.ScanForDrift(t.Context())
		time.Sleep(2 * stepHangLimit)
		require.NoError(t, a.alive(), "a scan that has finished does not count")

		kernel := make(chan struct{})
		defer close(kernel)
		node.Host.Drift = func() error {
			<-kernel
			return nil
		}
		go manager.ScanForDrift(t.Context())
		time.Sleep(stepHangLimit - time.Second)
		require.NoError(t, a.alive())
		time.Sleep(2 * time.Second)
		require.ErrorContains(t, a.alive(), "scan for device drift")
	})
}
