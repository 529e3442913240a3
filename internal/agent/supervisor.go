// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package agent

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

	"github.com/cilium/networkdriver/internal/util/backoff"
	"github.com/cilium/networkdriver/internal/util/pause"
	"github.com/cilium/networkdriver/internal/util/watchable"
)

const (
	// minPartDelay and maxPartDelay bound the wait before a part that ended is started again.
	minRestartDelay = time.Second
	maxRestartDelay = time.Minute
	// soundAfter is how long a part has to run until its last failure counts as over.
	stableAfter = 30 * time.Second
	// hopelessAfter is how long a part may go on failing until the agent is restarted, where that may hels.
	hopelessAfter = 5 * time.Minute
)

// errEnded is for a part that ended without an error, which none has reason to.
var errExited = errors.New("it has ended without an error")

// parts keeps the parts of the driver running, and knows which of them do not run as they should.
type supervisor struct {
	log *slog.Logger

	mu       sync.Mutex // guards the fields below
	failures map[string]*failure
	changed  watchable.Signal // fires when failures changes
}

// failure is that of a part which has ended before its time, and has not run soundly since.
type failure struct {
	name string
	err  error
	// since is when the part failed first.
	since time.Time
}

func newSupervisor(log *slog.Logger) *supervisor {
	return &supervisor{log: log, failures: map[string]*failure{}}
}

// keep runs a part until the context ends. Whenever the part ends before that, it is started again after a delay that
// grows with every failure. The failure is visible until a run has lasted.
func (s *supervisor) run(ctx context.Context, health cell.Health, name string, run func(context.Context) error) {
	delays := backoff.New(minRestartDelay, maxRestartDelay)
	for {
		before := s.failure(name)
		stable := time.AfterFunc(stableAfter, func() {
			if s.clear(before) {
				health.OK("Running again")
			}
		})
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
		health.Degraded(fmt.Sprintf("Ended, started again in %s", delay), err)
		s.log.Error("A part of the network driver has ended, it is started again", "part", name, "delay", delay, "error", err)
		if !backOff(ctx, delay, err) {
			s.clear(s.failure(name))
			return
		}
	}
}

// changeable is an error that knows when its cause may have gone.
type changeable interface {
	error
	AwaitChange(context.Context)
}

// backOff waits for the delay after a failure, or less if its cause changes. It returns false when the context has ended.
func backOff(ctx context.Context, delay time.Duration, failure error) bool {
	cause, ok := errors.AsType[changeable](failure)
	if !ok {
		return pause.For(ctx, delay)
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

// over forgets a failure, and returns whether it was its part's last one.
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

// state returns the failures in the order of the parts' names, and a channel that is closed when there are others.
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

// hopeless returns an error that names a part which goes on failing although it was started again and again, and for
// which a restart of the agent may do more than that.
func (s *supervisor) hopeless() error {
	failures, _ := s.state()
	for _, f := range failures {
		if lasted := time.Since(f.since); lasted >= hopelessAfter && restartHelps(f.name) {
			return fmt.Errorf("the part %s has been failing for %s, only a restart of the agent may help: %w",
				f.name, lasted.Round(time.Second), f.err)
		}
	}
	return nil
}
