// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package simulation runs the agent in one process against a simulated kernel, container runtime, API server and
// kubelet, in virtual time. The agent's four parts are wired as in the product; wiring_test.go replaces what is outside
// them.
//
// Every call from the driver to a dependency blocks until the simulation runs it. Calls run one at a time, with an
// order and delays that the seed chooses, and nothing else runs while a call takes effect. Any two calls can thus run
// in either order, a process can exit between any two, and a seed always gives the same result.
//
// Each step is followed by checks that each device has one claim, each VF is in its claim's VLAN, no address is used
// twice, no container starts without its devices, and no hook holds the runtime's lock for too long. At the end, every
// device must be as it was found.
package simulation

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"
)

// sim is the simulation of one seed: a node and its control plane.
type sim struct {
	pf    pfPool
	seed  uint64
	rng   *rand.Rand
	start time.Time

	mu      sync.Mutex // guards arrived, said, and the field gone of each call
	arrived []*call    // calls since the last step
	said    []string   // the driver's log messages since the last step
	wake    chan struct{}
	waiting []*call

	steps   int
	trace   []string
	failure string

	faults faults
	mutant mutant
	// interfaceMutant is separate, because a mutant turns off bonds, leases and early gates.
	interfaceMutant interfaceMutant
	kernel          *kernel
	api             *apiServer
	runtime         *containerRuntime
	kubelet         *kubelet
	agent           *agentRun
	world           *process // never killed: the control plane, failure injection and the kernel
	dir             string   // of the node's files
	bootID          string
	others          []*otherNode
	// machines are virtual machines. If there are any, they are the only pods of the other nodes.
	machines []*machine
	dhcp     dhcpServer
	// marks is nil unless the agent has a rule.
	marks *marks
	// router, if valid, is the address of a host that answers probes.
	router netip.Addr
	// killAfter, if not empty, kills the agent after the effect of the first call whose name contains it.
	killAfter string
	names     int
	// heard, if not nil, receives the driver's log messages.
	heard func(line string)
}

// process is a component that can be killed. Its goroutines have no effect afterwards.
type process struct {
	name   string
	ctx    context.Context
	cancel context.CancelFunc
	dead   bool
	// kill is set if the process can be killed between calls. crashIn, if not 0, is the number of calls until it is.
	kill    func()
	crashIn int
}

func newProcess(name string) *process {
	p := &process{name: name}
	p.ctx, p.cancel = context.WithCancel(withActor(context.Background(), name))
	return p
}

type actorKey struct{}

// withActor names the caller in the context. Simultaneous calls are sorted by that name.
func withActor(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, actorKey{}, name)
}

func actorOf(ctx context.Context) string {
	name, _ := ctx.Value(actorKey{}).(string)
	return name
}

// call is a step that waits for its turn.
type call struct {
	process *process
	key     string
	takes   span
	// effect is the step's change to the simulated state. It may be nil.
	effect func()
	// poll marks a check for pending work, which does not count as a step.
	poll bool
	// The call waits until ready returns true, and ends its delay when early does. Both may be nil.
	ready, early func() bool

	due      time.Time
	gone     bool
	released chan struct{}
}

// span is a range of durations from which the seed chooses.
type span struct{ from, to time.Duration }

func (s *sim) between(t span) time.Duration {
	if t.to <= t.from {
		return t.from
	}
	return t.from + time.Duration(s.rng.Int64N(int64(t.to-t.from)))
}

func (s *sim) chance(p float64) bool { return p > 0 && s.rng.Float64() < p }

// do waits for the step's turn and runs it. It never returns to a killed process.
func (s *sim) do(c *call) {
	_ = s.doUntil(context.Background(), c)
}

// doUntil is like do, but gives up without any effect when the context ends.
func (s *sim) doUntil(ctx context.Context, c *call) error {
	if c.process.dead {
		runtime.Goexit()
	}
	c.released = make(chan struct{})
	s.mu.Lock()
	s.arrived = append(s.arrived, c)
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
	select {
	case <-c.released:
	case <-ctx.Done():
		s.mu.Lock()
		c.gone = true
		s.mu.Unlock()
		if !c.process.dead {
			return context.Cause(ctx)
		}
	}
	if c.process.dead {
		runtime.Goexit()
	}
	return nil
}

// sleep waits in virtual time. It returns early when wake, which may be nil, returns true.
func (s *sim) sleep(p *process, actor string, t span, wake func() bool) {
	s.do(&call{process: p, key: actor + " sleeps", takes: t, early: wake})
}

// run runs steps until the condition holds or an invariant is violated.
func (s *sim) run(until func() bool) {
	for s.failure == "" && !until() {
		synctest.Wait()
		s.admit()
		if c := s.pick(); c != nil {
			s.step(c)
		} else {
			s.idle()
		}
	}
	synctest.Wait()
}

// admit queues the new calls, in an order that does not depend on goroutine scheduling.
func (s *sim) admit() {
	s.mu.Lock()
	arrived := s.arrived
	said := s.said
	s.arrived = nil
	s.said = nil
	s.mu.Unlock()
	slices.Sort(said)
	for _, line := range said {
		if s.heard != nil {
			s.heard(line)
		}
		s.note("    %s", line)
	}
	slices.SortStableFunc(arrived, func(a, b *call) int {
		return cmp.Or(strings.Compare(a.process.name, b.process.name), strings.Compare(a.key, b.key))
	})
	for _, c := range arrived {
		c.due = time.Now().Add(s.between(c.takes))
	}
	s.waiting = append(s.waiting, arrived...)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting = slices.DeleteFunc(s.waiting, func(c *call) bool {
		if c.process.dead && !c.gone {
			close(c.released)
		}
		return c.gone || c.process.dead
	})
}

// pick chooses one of the calls that are due.
func (s *sim) pick() *call {
	now := time.Now()
	var due []int
	for i, c := range s.waiting {
		if (!c.due.After(now) || c.early != nil && c.early()) && (c.ready == nil || c.ready()) {
			due = append(due, i)
		}
	}
	if len(due) == 0 {
		return nil
	}
	i := due[s.rng.IntN(len(due))]
	c := s.waiting[i]
	s.waiting = slices.Delete(s.waiting, i, i+1)
	return c
}

// idle lets time pass until a call is due or another one arrives.
func (s *sim) idle() {
	now := time.Now()
	next := now.Add(time.Hour)
	for _, c := range s.waiting {
		if c.due.After(now) && c.due.Before(next) {
			next = c.due
		}
	}
	timer := time.NewTimer(next.Sub(now))
	defer timer.Stop()
	select {
	case <-s.wake:
	case <-timer.C:
	}
}

func (s *sim) step(c *call) {
	if p := c.process; p.crashIn > 0 {
		p.crashIn--
		if p.crashIn == 0 {
			s.note("%s is killed before: %s", p.name, c.key)
			s.waiting = append(s.waiting, c)
			p.kill()
			return
		}
	}
	if !c.poll {
		s.steps++
	}
	if c.effect != nil {
		if !c.poll {
			s.note("%s: %s", c.process.name, c.key)
		}
		c.effect()
	}
	s.check()
	if a := s.agent; a != nil && c.process == a.process && s.killAfter != "" && strings.Contains(c.key, s.killAfter) {
		s.note("the agent is killed after: %s", c.key)
		s.killAgent()
	}
	close(c.released)
}

// note adds a line to the trace.
func (s *sim) note(format string, args ...any) {
	line := strings.ReplaceAll(fmt.Sprintf(format, args...), s.dir, "DIR") // the directory differs between runs
	s.trace = append(s.trace, fmt.Sprintf("%6d %10.4f ", s.steps, time.Since(s.start).Seconds())+line)
}

// fail records a violated invariant.
func (s *sim) fail(format string, args ...any) {
	if s.failure == "" {
		s.failure = fmt.Sprintf(format, args...)
		s.note("BROKEN: %s", s.failure)
	}
}

// after runs the effect some time later.
func (s *sim) after(what string, t span, effect func()) {
	go s.do(&call{process: s.world, key: what, takes: t, effect: effect})
}

// name returns a new unique name.
func (s *sim) name(prefix string) string {
	s.names++
	return fmt.Sprintf("%s-%d", prefix, s.names)
}

// ask sends a process's request to the agent, and waits for the response until limit. After a timeout, the agent's work
// continues with a cancelled context, as it does behind a real connection.
func (s *sim) ask(p *process, a *agentRun, what string, limit time.Duration, work func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(withActor(a.ctx, what), limit)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	done := make(chan error, 1)
	go func() { done <- work(ctx) }()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = fmt.Errorf("no answer: %w", ctx.Err())
	}
	answer := "ok"
	s.do(&call{process: p, key: what + " is answered", takes: span{0, 2 * time.Millisecond}, effect: func() {
		if a.dead {
			err = fmt.Errorf("the agent is gone")
		}
		if err != nil {
			answer = err.Error()
		}
		s.note("  %s: %s", what, answer)
	}})
	return err
}
