// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package embedded

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/k8s/client/hostapi"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	checkInterval = 2 * time.Second
	// stopTimeout is the driver's share of the one second that Cilium's pod has to stop.
	stopTimeout = 400 * time.Millisecond
	// noteDuration is how long module health shows an error that the driver has survived.
	noteDuration = 10 * time.Minute
)

// supervisor starts and stops the driver, and shows its state in the host's module health. That state must not reach
// the host's probes, because a problem of a second network would then disturb all pods of the node.
type supervisor struct {
	log    *slog.Logger
	checks *health.Checks
	hooks  hooks
	// report may be nil.
	report func(ctx context.Context, cause error) error

	// failed ends with the first failure as its cause.
	failed context.Context
	cancel context.CancelCauseFunc
	noted  atomic.Pointer[note]
	// restart is set once the driver has requested a shutdown.
	restart atomic.Bool
}

type note struct {
	err error
	at  time.Time
}

func newSupervisor(log *slog.Logger) *supervisor {
	s := &supervisor{log: log, checks: &health.Checks{}}
	s.failed, s.cancel = context.WithCancelCause(context.Background())
	s.checks.AddLiveness("failure", func() error { return context.Cause(s.failed) })
	s.checks.AddLiveness("restart", func() error {
		if s.restart.Load() {
			return errors.New("the driver requested a restart; the log has the reason")
		}
		return nil
	})
	return s
}

// Shutdown implements [hive.Shutdowner]. The driver keeps serving, and a check fails.
func (s *supervisor) Shutdown(...hive.ShutdownOption) { s.restart.Store(true) }

func (s *supervisor) fail(cause error) {
	s.log.Error("The network driver has stopped; pods keep their devices, and the rest of this program continues",
		"error", cause)
	s.cancel(cause)
}

// note records an error that the driver has survived.
func (s *supervisor) note(err error) {
	if before := s.noted.Swap(&note{err, time.Now()}); before == nil || before.err.Error() != err.Error() {
		s.log.Error("The network driver continues after an internal error", "error", err)
	}
}

func (s *supervisor) panicked(p panics.Panic) {
	s.log.Error("The network driver panicked", "error", p.Error(), "stack", p.Stack)
	if p.Survived {
		s.note(p)
		return
	}
	s.fail(problem.Errorf("the network driver has stopped after a %w", p).
		Fix("report that with the output of %s bugreport, and restart this pod", hostapi.DebugCommand))
}

// run returns soon after the context has ended, whatever the driver does.
func (s *supervisor) run(ctx context.Context, module cell.Health) error {
	if s.failed.Err() == nil {
		if err := s.hooks.start(ctx); err != nil {
			s.fail(fmt.Errorf("the network driver cannot start: %w", err))
		}
	}
	s.watch(ctx, module)
	if s.failed.Err() == nil {
		stopping, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		s.hooks.stop(stopping)
		return nil
	}
	cause := context.Cause(s.failed)
	module.Degraded("The network driver has stopped", cause)
	s.hooks.stop(ctx)
	if s.report != nil {
		go panics.Guard(func() {
			if err := s.report(ctx, cause); err != nil {
				s.log.Warn("Cannot report that the network driver has stopped", "error", err)
			}
		})()
	}
	<-ctx.Done() // Hive removes the health of a job that has returned.
	return nil
}

// watch shows the results of the driver's checks until the driver fails or the context ends.
func (s *supervisor) watch(ctx context.Context, module cell.Health) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.failed, panics.Guard(cancel))()
	results := make(chan health.Status)
	go panics.Guard(func() {
		for ok := true; ok; ok = concurrency.Sleep(ctx, checkInterval) {
			select {
			case results <- s.checks.Status():
			case <-ctx.Done():
			}
		}
	})()
	for {
		select {
		case status := <-results:
			s.show(module, status)
		case <-ctx.Done():
			return
		}
	}
}

func (s *supervisor) show(module cell.Health, status health.Status) {
	var failures []error
	for _, f := range status.Failures {
		failures = append(failures, fmt.Errorf("%s: %s", f.Check, f.Reason))
	}
	switch noted := s.noted.Load(); {
	case !status.Live:
		module.Degraded("The network driver needs a restart of this pod", errors.Join(failures...))
	case !status.Ready:
		module.Degraded("The network driver is not ready", errors.Join(failures...))
	case noted != nil && time.Since(noted.at) < noteDuration:
		module.Degraded("The network driver continues after an internal error", noted.err)
	default:
		module.OK("Ready")
	}
}
