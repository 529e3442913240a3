// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package health_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
)

// testJob is a supervised job that exits when the test asks it to.
type testJob struct {
	*health.Supervisor
	health *cell.SimpleHealth
	runs   atomic.Int32
	// A value on end makes one run exit. Closing failing makes every run fail.
	end     chan error
	failing chan struct{}
}

// startJob runs a job in a synctest bubble until the test ends.
func startJob(t *testing.T, name string) *testJob {
	t.Helper()
	_, jobHealth := cell.NewSimpleHealth()
	p := &testJob{
		Supervisor: health.NewSupervisor(slog.New(slog.DiscardHandler)), health: jobHealth,
		end: make(chan error), failing: make(chan struct{}),
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.Run(ctx, jobHealth, name, func(ctx context.Context) error {
			p.runs.Add(1)
			select {
			case err := <-p.end:
				return err
			case <-p.failing:
				return errors.New("table is gone")
			case <-ctx.Done():
				return nil
			}
		})
	}()
	t.Cleanup(func() {
		cancel()
		<-done
		failures, _ := p.Failures()
		require.Empty(t, failures, "stopping a job is not a failure")
	})
	return p
}

// degraded returns the Degraded condition that results from the failures.
func (p *testJob) degraded(t *testing.T) metav1.Condition {
	t.Helper()
	var v nodestatus.View
	failures, _ := p.Failures()
	for _, f := range failures {
		v.AddFailedJob(f.Name, f.Err)
	}
	return *meta.FindStatusCondition(v.Status().Conditions, v2alpha1.ConditionDegraded)
}

func (p *testJob) pass(d time.Duration) {
	time.Sleep(d) // fake time
	synctest.Wait()
}

func TestJobThatFailsOnceIsStartedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startJob(t, "inventory")
		synctest.Wait()
		require.Equal(t, metav1.ConditionFalse, p.degraded(t).Status)

		_, changed := p.Failures()
		p.end <- errors.New("table is gone")
		synctest.Wait()
		<-changed
		c := p.degraded(t)
		require.Equal(t, metav1.ConditionTrue, c.Status)
		require.Equal(t, nodestatus.ReasonJobFailed, c.Reason)
		require.Contains(t, c.Message, "inventory")
		require.Contains(t, c.Message, "table is gone")
		require.Equal(t, cell.StatusDegraded, p.health.Level)
		require.EqualValues(t, 1, p.runs.Load())

		p.pass(health.MinRestartDelay)
		require.EqualValues(t, 2, p.runs.Load(), "it is started again")
		require.Equal(t, metav1.ConditionTrue, p.degraded(t).Status, "the job has not proved stable yet")
		_, changed = p.Failures()
		p.pass(health.StableAfter)
		<-changed
		require.Equal(t, metav1.ConditionFalse, p.degraded(t).Status)
		require.Equal(t, cell.StatusOK, p.health.Level)
		p.pass(time.Hour)
		require.NoError(t, p.Hopeless(restartHelps))
		require.EqualValues(t, 2, p.runs.Load())

		p.end <- nil
		synctest.Wait()
		require.Contains(t, p.degraded(t).Message, health.ErrExited.Error())
		p.pass(health.MinRestartDelay)
		require.EqualValues(t, 3, p.runs.Load(), "a stable run resets the delay")
	})
}

func TestJobThatKeepsFailingStaysVisible(t *testing.T) {
	for name, want := range map[string]string{
		"inventory": "job inventory has been failing for 5m0s, only a restart of the agent may help: table is gone",
		"driver":    "job driver has been failing for 5m0s, only a restart of the agent may help: table is gone",
		"kubelet":   "", // restarting the agent does not help
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startJob(t, name)
				close(p.failing)
				for range int(health.HopelessAfter / time.Second) {
					synctest.Wait()
					require.Equal(t, metav1.ConditionTrue, p.degraded(t).Status)
					require.Equal(t, cell.StatusDegraded, p.health.Level)
					require.NoError(t, p.Hopeless(restartHelps))
					p.pass(time.Second)
				}
				require.Less(t, p.runs.Load(), int32(12), "the delay grows")
				if want == "" {
					require.NoError(t, p.Hopeless(restartHelps))
				} else {
					require.EqualError(t, p.Hopeless(restartHelps), want)
				}
			})
		})
	}
}

// changing is a failure whose cause changes when the channel is closed.
type changing struct {
	error
	changed chan struct{}
}

func (c changing) AwaitChange(ctx context.Context) {
	select {
	case <-c.changed:
	case <-ctx.Done():
	}
}

// A failed job restarts as soon as the cause of its failure changes, or after the delay at the latest.
func TestJobStartsWhenItsCauseChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startJob(t, "dra")
		cause := changing{errors.New("not registered"), make(chan struct{})}
		p.end <- cause
		time.Sleep(health.MinRestartDelay)
		synctest.Wait()
		require.EqualValues(t, 2, p.runs.Load())

		p.end <- fmt.Errorf("wrapped: %w", cause)
		synctest.Wait()
		require.EqualValues(t, 2, p.runs.Load())
		close(cause.changed)
		synctest.Wait()
		require.EqualValues(t, 3, p.runs.Load())
	})
}

func restartHelps(job string) bool { return job != "kubelet" }
