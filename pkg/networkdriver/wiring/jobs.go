// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package wiring

import (
	"context"
	"slices"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
)

// Job is work that lasts until the agent stops. It is restarted if it returns before that.
type Job struct {
	Name string
	// Needs is the phase of the agent's start in which the job begins.
	Needs phase.Phase
	Run   func(context.Context, cell.Health) error
	// FailsExternally is true if the causes of the job's failures lie outside the agent, so that a restart of the agent
	// would not help.
	FailsExternally bool
}

// Runs adapts work that does not report its health.
func Runs(run func(context.Context) error) func(context.Context, cell.Health) error {
	return func(ctx context.Context, _ cell.Health) error { return run(ctx) }
}

// Loops adapts work that cannot fail.
func Loops(run func(context.Context)) func(context.Context, cell.Health) error {
	return func(ctx context.Context, _ cell.Health) error {
		run(ctx)
		return nil
	}
}

// Jobs is a list of jobs that stop in the reverse of their order. The parts do not use Hive's job groups, because those
// of a running Hive would stop last, after the agent has given up the node's lock.
type Jobs struct {
	Supervisor *health.Supervisor
	Phases     *phase.Tracker
	// StopLimit, if not zero, is how long the application waits for [Jobs.Run] to return.
	StopLimit health.StopLimit
	List      []Job
}

// Add appends jobs. It must not be called once they run.
func (j *Jobs) Add(jobs ...Job) { j.List = append(j.List, jobs...) }

// Run runs all jobs until the context ends, and then stops one after the other. Inside Cilium, a job that has panicked
// never returns, and the others must not go on without it. So once half of the StopLimit has passed, Run stops all
// remaining jobs at once.
func (j *Jobs) Run(ctx context.Context, health cell.Health) error {
	all, stopAll := context.WithCancel(context.WithoutCancel(ctx))
	defer stopAll()
	var stops []func()
	for _, job := range j.List {
		running, cancel := context.WithCancel(all)
		ended := make(chan struct{})
		go panics.Guard(func() {
			defer close(ended)
			scope := health.NewScope("job-" + job.Name)
			defer scope.Close()
			scope.OK("Running")
			j.Supervise(running, scope, job)
		})()
		stops = append(stops, func() {
			cancel()
			<-ended
		})
	}
	<-ctx.Done()
	if j.StopLimit != 0 {
		deadline := time.AfterFunc(time.Duration(j.StopLimit)/2, panics.Guard(func() { stopAll() }))
		defer deadline.Stop()
	}
	for _, stop := range slices.Backward(stops) {
		stop()
	}
	return nil
}

// Supervise starts the job in its phase, and restarts it after each failure until the context ends.
func (j *Jobs) Supervise(ctx context.Context, health cell.Health, job Job) {
	j.Supervisor.Run(ctx, health, job.Name, func(ctx context.Context) error {
		if !j.Phases.Wait(ctx, job.Needs) {
			return nil
		}
		return job.Run(ctx, health)
	})
}

// FailsExternally reports whether the list has a job of that name whose failures have their causes outside the agent.
func (j *Jobs) FailsExternally(name string) bool {
	return slices.ContainsFunc(j.List, func(job Job) bool { return job.Name == name && job.FailsExternally })
}
