// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

const (
	// minRestartDelay and maxRestartDelay limit the wait before a failed job is restarted.
	minRestartDelay = time.Second
	maxRestartDelay = time.Minute
	// stableAfter is how long a restarted job must run before its failure is cleared.
	stableAfter = 30 * time.Second
	// hopelessAfter is how long a job may keep failing before the liveness check fails, if restarting the agent may
	// help.
	hopelessAfter = 5 * time.Minute
)

// errExited is the failure of a job that returned early without an error. No job is supposed to do that.
var errExited = errors.New("it exited without an error")

// supervisor keeps the agent's jobs running and records their failures.
type supervisor struct {
	log *slog.Logger

	mu       sync.Mutex // guards the fields below
	failures map[string]*failure
	changed  concurrency.Signal // fires when failures changes
}

// failure describes a job that exited early and has not run for stableAfter since.
type failure struct {
	name string
	err  error
	// since is when the job first failed.
	since time.Time
}

func newSupervisor(log *slog.Logger) *supervisor {
	return &supervisor{log: log, failures: map[string]*failure{}}
}

// run runs a job until the context ends. If the job exits early, it is restarted with exponential back-off. The failure
// is reported until the job has run for stableAfter.
func (s *supervisor) run(ctx context.Context, health cell.Health, name string, run func(context.Context) error) {
	delays := concurrency.NewBackoff(minRestartDelay, maxRestartDelay)
	for {
		before := s.failure(name)
		stable := time.AfterFunc(stableAfter, panics.Guard(func() {
			if s.clear(before) {
				health.OK("Running again")
			}
		}))
		started := time.Now()
		err := cmp.Or(run(ctx), errExited)
		stable.Stop()
		if ctx.Err() != nil {
			s.clear(s.failure(name))
			return
		}
		if time.Since(started) >= stableAfter {
			delays.Reset()
		}
		delay := delays.Next()
		s.failed(name, err)
		health.Degraded(fmt.Sprintf("Failed, restarting in %s", delay), err)
		s.log.Error("A job of the network driver failed and will be restarted", "job", name, "delay", delay, "error", err)
		if !backOff(ctx, delay, err) {
			s.clear(s.failure(name))
			return
		}
	}
}

// changeable is an error with a method that waits until the error's cause changes.
type changeable interface {
	error
	AwaitChange(context.Context)
}

// backOff waits for the delay, or until the cause of the failure changes. It returns false if the context has ended.
func backOff(ctx context.Context, delay time.Duration, failure error) bool {
	cause, ok := errors.AsType[changeable](failure)
	if !ok {
		return concurrency.Sleep(ctx, delay)
	}
	limited, cancel := context.WithTimeout(ctx, delay)
	defer cancel()
	cause.AwaitChange(limited)
	return ctx.Err() == nil
}

func (s *supervisor) failure(name string) *failure {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures[name]
}

func (s *supervisor) failed(name string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := &failure{name: name, err: err, since: time.Now()}
	if before := s.failures[name]; before != nil {
		f.since = before.since
	}
	s.failures[name] = f
	s.changed.Notify()
}

// clear removes the failure if it is still the job's latest one, and reports whether it did.
func (s *supervisor) clear(f *failure) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f == nil || s.failures[f.name] != f {
		return false
	}
	delete(s.failures, f.name)
	s.changed.Notify()
	return true
}

// state returns the failures sorted by job name, and a channel that is closed when they change.
func (s *supervisor) state() ([]*failure, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var failures []*failure
	for _, f := range s.failures {
		failures = append(failures, f)
	}
	slices.SortFunc(failures, func(a, b *failure) int { return cmp.Compare(a.name, b.name) })
	return failures, s.changed.Changed()
}

// hopeless returns an error if a job has been failing for hopelessAfter and restarting the agent may fix it.
func (s *supervisor) hopeless() error {
	failures, _ := s.state()
	for _, f := range failures {
		if lasted := time.Since(f.since); lasted >= hopelessAfter && restartHelps(f.name) {
			return fmt.Errorf("job %s has been failing for %s, only a restart of the agent may help: %w",
				f.name, lasted.Round(time.Second), f.err)
		}
	}
	return nil
}
