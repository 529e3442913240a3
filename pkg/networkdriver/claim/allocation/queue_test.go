// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// run runs the work queue with the given steps until the test ends. Call it in a synctest bubble.
func (f *fixture) run(steps ...Step) {
	f.Enable(steps...)
	go func() { _ = f.Run(f.T.Context()) }()
	synctest.Wait()
}

// prepareEach prepares each device for a claim of the same name, whose pod is "pod-" and that name.
func (f *fixture) prepareEach(devices ...string) {
	for _, name := range devices {
		_, err := f.Prepare(f.T.Context(), newClaim(name, with("net", name)))
		require.NoError(f.T, err)
	}
	f.Host.TakeCalls()
}

// leaveOver marks a device as Releasing, as a restart of the agent does when the device's claim is gone.
func (f *fixture) leaveOver(device string) {
	f.Insert(f.Row(device).With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease) }))
}

func TestStuckReleaseDelaysNoOtherClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "a", "b")
		f.prepareEach("a", "b")
		f.Host.Block["free a"] = make(chan struct{})
		f.leaveOver("a")
		f.run(StepRelease)
		time.Sleep(5 * time.Minute)

		f.leaveOver("b")
		synctest.Wait()
		require.Len(t, f.Rows(), 1)
		require.True(t, f.Row("a").State.Releasing())
	})
}

// A device that waits for its sandbox to end is released as soon as that happens, however long the retry delay is.
func TestReleaseAsSoonAsSandboxEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.AddDevice(&claimtest.FakeDevice{Name: "a", NoLink: true})
		f.prepareEach("a")
		sandbox := f.Host.StartSandbox("pod-a", "s1")
		f.leaveOver("a")
		f.run(StepRelease)
		time.Sleep(time.Hour)
		require.Len(t, f.Rows(), 1)

		f.Host.StopSandbox("s1")
		require.NoError(t, f.Executor.Detach(t.Context(), sandbox))
		synctest.Wait()
		require.Empty(t, f.Rows())
	})
}

// A claim that is still reserved is read less and less often, and is released once no pod has reserved it.
func TestOrphanIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "a")
		f.prepareEach("a")
		var reads atomic.Int32
		var orphaned atomic.Bool
		f.Host.Held = func(*tables.DRAAllocation) (bool, error) {
			reads.Add(1)
			return !orphaned.Load(), nil
		}
		f.run(StepReleaseOrphan)
		time.Sleep(29 * time.Second)
		require.Zero(t, reads.Load())
		time.Sleep(24 * time.Hour)
		require.InDelta(t, 145, reads.Load(), 5)
		require.Len(t, f.Rows(), 1)

		orphaned.Store(true)
		time.Sleep(10 * time.Minute)
		synctest.Wait()
		require.Empty(t, f.Rows())
		require.Empty(t, f.tracked, "nothing is remembered about a claim that is gone")
	})
}

// A repair that hangs in the kernel is visible to the liveness check.
func TestHangingRepairIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "a")
		f.prepareEach("a")
		f.run(StepRepair)
		kernel := make(chan struct{})
		f.Host.Drift = func() error {
			<-kernel
			return errors.New("the VLAN has changed")
		}
		go f.ScanForDrift(t.Context())
		time.Sleep(2 * time.Minute)
		require.Contains(t, f.Stuck(time.Minute), "scan for device drift")

		kernel <- struct{}{}
		time.Sleep(2 * time.Minute)
		require.Contains(t, f.Stuck(time.Minute), "repair of pod uid-pod-a")

		close(kernel)
		synctest.Wait()
		require.Empty(t, f.Stuck(0))
		require.Equal(t, []string{"setup a"}, f.Host.TakeCalls())
	})
}

// fullNetwork never has a free address.
type fullNetwork struct{ executor.Addresses }

func (fullNetwork) Allocate(context.Context, *tables.DRAAllocation, func(*tables.DRAAllocation) error,
) (*tables.DRAAllocation, error) {
	return nil, fmt.Errorf("network n: %w", ipam.ErrUnavailable)
}

// kubelet's call waits for up to 30 seconds, reports the reason in a pod event, and counts as one failure.
func TestPrepareOnFullNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "a")
		f.Dependencies.Addresses = fullNetwork{f.Dependencies.Addresses}
		start := time.Now()
		_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a")))
		require.ErrorIs(t, err, ipam.ErrUnavailable)
		require.InDelta(t, 27, time.Since(start).Seconds(), 3)
		require.Contains(t, f.Host.TakeEvents()[0], "pod-c: WaitsForAddress: reason Failed: network n")
		require.Equal(t, 1.0, testutil.ToFloat64(f.Metrics.calls.WithLabelValues("prepare", "waiting")))
		require.Empty(t, f.Rows())
	})
}
