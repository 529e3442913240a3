// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package wiring

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
)

func TestJobsStartInTheirPhaseAndStopInReverse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		jobs := &Jobs{Supervisor: health.NewSupervisor(slog.New(slog.DiscardHandler)), Phases: phase.NewTracker()}
		log := make(chan string, 10)
		add := func(name string, needs phase.Phase, stopTime time.Duration) {
			jobs.Add(Job{Name: name, Needs: needs, Run: Loops(func(ctx context.Context) {
				log <- "start " + name
				<-ctx.Done()
				time.Sleep(stopTime)
				log <- "stop " + name
			})})
		}
		add("fast", phase.Alone, 0)
		add("slow", phase.Launched, time.Minute)
		add("never", phase.Serving, 0)

		ctx, cancel := context.WithCancel(t.Context())
		scope, _ := cell.NewSimpleHealth()
		go func() {
			defer close(log)
			require.NoError(t, jobs.Run(ctx, scope))
		}()
		synctest.Wait()
		jobs.Phases.Complete(phase.Alone)
		synctest.Wait()
		cancel()
		var lines []string
		for line := range log {
			lines = append(lines, line)
		}
		require.Equal(t, []string{"start slow", "start fast", "stop slow", "stop fast"}, lines)
	})
}

func TestJobThatHangsKeepsNoOtherRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		jobs := &Jobs{
			Supervisor: health.NewSupervisor(slog.New(slog.DiscardHandler)), Phases: phase.NewTracker(),
			StopLimit: health.StopLimit(time.Second),
		}
		stopped, hanging := make(chan struct{}), make(chan struct{})
		defer close(hanging)
		jobs.Add(
			Job{Name: "nri", Run: Loops(func(ctx context.Context) {
				<-ctx.Done()
				close(stopped)
			})},
			Job{Name: "kubelet", Run: Loops(func(context.Context) { <-hanging })},
		)
		ctx, cancel := context.WithCancel(t.Context())
		scope, _ := cell.NewSimpleHealth()
		go func() { _ = jobs.Run(ctx, scope) }()
		synctest.Wait()

		began := time.Now()
		cancel()
		<-stopped
		require.Less(t, time.Since(began), time.Second)
	})
}
