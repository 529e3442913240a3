// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package health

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

// Supervisor keeps the agent's jobs running and records their failures.
type Supervisor struct {
	log *slog.Logger

	mu       sync.Mutex // guards the fields below
	failures map[string]*JobFailure
	changed  concurrency.Signal // fires when failures changes
}

// JobFailure describes a job that exited early and has not run for stableAfter since.
type JobFailure struct {
	Name string
	Err  error
	// since is when the job first failed.
	since time.Time
}

// NewSupervisor returns a Supervisor without jobs.
func NewSupervisor(log *slog.Logger) *Supervisor {
	return &Supervisor{log: log, failures: map[string]*JobFailure{}}
}

// Run runs a job until the context ends. If the job exits early, it is restarted with exponential back-off. The failure
// is reported until the job has run for stableAfter.
func (s *Supervisor) Run(ctx context.Context, health cell.Health, name string, run func(context.Context) error) {
	delays := concurrency.NewBackoff(minRestartDelay, maxRestartDelay)
	for {
		before := s.failure(name)
		stable := time.AfterFunc(stableAfter, panics.Guard(func() {
			if s.clear(before) {
				health.OK("Running again")
			}
		}))
		started := time.Now()
		err := run(ctx)
		if err == nil {
			err = errExited
		}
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

func (s *Supervisor) failure(name string) *JobFailure {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures[name]
}

func (s *Supervisor) failed(name string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := &JobFailure{Name: name, Err: err, since: time.Now()}
	if before := s.failures[name]; before != nil {
		f.since = before.since
	}
	s.failures[name] = f
	s.changed.Notify()
}

// clear removes the failure if it is still the job's latest one, and reports whether it did.
func (s *Supervisor) clear(f *JobFailure) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f == nil || s.failures[f.Name] != f {
		return false
	}
	delete(s.failures, f.Name)
	s.changed.Notify()
	return true
}

// Failures returns the failures sorted by job name, and a channel that is closed when they change.
func (s *Supervisor) Failures() ([]*JobFailure, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var failures []*JobFailure
	for _, f := range s.failures {
		failures = append(failures, f)
	}
	slices.SortFunc(failures, func(a, b *JobFailure) int { return cmp.Compare(a.Name, b.Name) })
	return failures, s.changed.Changed()
}

// Hopeless returns an error if a job has been failing for hopelessAfter and restarting the agent may fix it.
func (s *Supervisor) Hopeless(restartHelps func(job string) bool) error {
	failures, _ := s.Failures()
	for _, f := range failures {
		if lasted := time.Since(f.since); lasted >= hopelessAfter && restartHelps(f.Name) {
			return fmt.Errorf("job %s has been failing for %s, only a restart of the agent may help: %w",
				f.Name, lasted.Round(time.Second), f.Err)
		}
	}
	return nil
}

// StopLimit is how long an application waits for each of its jobs to stop, before it goes on to the next. An
// application that waits for all of them provides none.
type StopLimit time.Duration
