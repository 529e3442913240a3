// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package node

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/controller"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
)

// The liveness check fails while the scan for drift hangs in the kernel, because no device is repaired meanwhile.
func TestHangingDriftScanFailsLiveness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := claimtest.NewNode(t, "a")
		log := slog.New(slog.DiscardHandler)
		exec, checker := node.NewComponents(log)
		manager := allocation.New(claimtest.Complete(node, allocation.Params{
			Executor: exec, Admission: checker,
			Restorer: allocation.NewRestorer(claimtest.Complete(node, allocation.RestorerParams{
				Executor: exec, Journal: node.EmptyJournal(),
			})),
			Metrics: allocation.NewMetrics(),
		}))
		_, err := manager.Prepare(t.Context(), claimtest.NewClaim("c", claimtest.With("net", "a")))
		require.NoError(t, err)
		a := &Agent{
			Controller: controller.New(controller.Params{Supervisor: health.NewSupervisor(log), Phases: phase.NewTracker()}),
			session:    &session{Jobs: &wiring.Jobs{}, Manager: manager, Hooks: &nri.Hooks{}},
		}
		a.Phases.Complete(phase.Alone, phase.Started)

		go manager.ScanForDrift(t.Context())
		time.Sleep(2 * hangLimit)
		require.NoError(t, a.alive(), "a scan that has finished does not count")

		kernel := make(chan struct{})
		defer close(kernel)
		node.Host.Drift = func() error {
			<-kernel
			return nil
		}
		go manager.ScanForDrift(t.Context())
		time.Sleep(hangLimit - time.Second)
		require.NoError(t, a.alive())
		time.Sleep(2 * time.Second)
		require.ErrorContains(t, a.alive(), "scan for device drift")
	})
}

func TestRestartHelpsOnlyWithInternalFailures(t *testing.T) {
	jobs := &wiring.Jobs{List: []wiring.Job{{Name: "kubelet", FailsExternally: true}, {Name: "restore"}}}
	a := &Agent{Controller: controller.New(controller.Params{Phases: phase.NewTracker()}), session: &session{Jobs: jobs}}
	a.Phases.Complete(phase.Alone, phase.Started)
	for name, helps := range map[string]bool{
		"restore": true, "driver": true, "kubelet": false, lockJob: false, lastConfigJob: false,
	} {
		require.Equal(t, helps, a.restartHelps(name), name)
	}
}
