// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// tryAll runs the jobs. Jobs for physical NICs and subinterfaces run in a separate cluster, whose node has a second
// NIC.
func tryAll(ctx context.Context, o options, jobs []job, r *report) error {
	for _, kinds := range []bool{false, true} {
		mine := slices.DeleteFunc(slices.Clone(jobs), func(j job) bool { return j.kinds != kinds || r.missing(j) == 0 })
		if len(mine) == 0 || r.over() {
			continue
		}
		if err := tryInCluster(ctx, o, kinds, mine, r); err != nil {
			return err
		}
	}
	return nil
}

// tryInCluster boots a cluster and runs the jobs in it. Jobs that need the agent to run as a pod come last.
func tryInCluster(ctx context.Context, o options, kinds bool, jobs []job, r *report) (err error) {
	cluster := lab.Options{
		BuildOptions: lab.BuildOptions{Progress: os.Stdout,
			Kubernetes: o.kubernetes}, Nodes: o.nodes, State: filepath.Join(o.out, "state"), Detach: o.keep,
	}
	if kinds {
		cluster.Nodes = 1
		cluster.PFs = 2
		cluster.State = filepath.Join(o.out, "state-kinds")
	}
	l, err := lab.Ensure(ctx, cluster)
	if err != nil {
		return fmt.Errorf("start the lab: %w", err)
	}
	if !o.keep {
		defer func() { err = errors.Join(err, l.Down()) }()
	}
	c, err := deploy.Connect(l)
	if err != nil {
		return err
	}
	if kinds {
		server, failure := serveFeatures(ctx, c, cluster.State)
		if failure != nil {
			return failure
		}
		defer func() { err = errors.Join(err, server.Stop()) }()
	}
	var benches []*bench
	for _, n := range l.Nodes() {
		b := newBench(c, n, o)
		b.kinds = kinds
		benches = append(benches, b)
	}
	if len(benches) > 1 {
		benches[0].peer = benches[1]
	}
	for _, phase := range []struct {
		mode    agentMode
		enter   func(context.Context, *deploy.Cluster, options) error
		benches []*bench
	}{
		{daemon, asDaemon, benches},
		{alone, asDaemon, benches[:1]},
		{pod, asPod, benches},
	} {
		mine := slices.DeleteFunc(slices.Clone(jobs),
			func(j job) bool { return j.mode != phase.mode || r.missing(j) == 0 })
		if len(mine) == 0 || ctx.Err() != nil || r.over() {
			continue
		}
		if err := phase.enter(ctx, c, o); err != nil {
			return fmt.Errorf("install the driver: %w", err)
		}
		if err := work(ctx, phase.benches, mine, r); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// task is one round of a job.
type task struct {
	job
	number int
}

// missingRounds returns the rounds that have not run yet. Every fault gets its second round before any gets its third,
// so that an interrupted run covers all faults evenly.
func missingRounds(jobs []job, r *report) []task {
	var tasks []task
	for _, j := range jobs {
		for n := j.rounds - r.missing(j); n < j.rounds; n++ {
			tasks = append(tasks, task{j, n})
		}
	}
	slices.SortStableFunc(tasks, func(a, b task) int { return a.number - b.number })
	return tasks
}

// work distributes the rounds of the jobs among the benches. Each bench runs one round at a time.
func work(ctx context.Context, benches []*bench, jobs []job, r *report) error {
	tasks := make(chan task)
	var wg sync.WaitGroup
	errs := make([]error, len(benches))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for i, b := range benches {
		wg.Go(func() {
			errs[i] = func() (err error) {
				if b.peer != nil && slices.ContainsFunc(jobs, func(j job) bool { return j.needsTwoNodes }) {
					if err := b.peer.prepare(ctx); err != nil {
						return err
					}
					defer func() { err = errors.Join(err, b.peer.leave(ctx)) }()
				}
				if err := b.prepare(ctx); err != nil {
					return err
				}
				for t := range tasks {
					done, err := b.try(ctx, t.job, t.number)
					if err == nil {
						err = r.add(t.job, done)
					}
					if err != nil {
						return fmt.Errorf("%s: %w", t.name(), err)
					}
				}
				return b.leave(ctx)
			}()
			if errs[i] != nil {
				cancel() // stop the other benches too
			}
		})
	}
	func() {
		defer close(tasks)
		for _, t := range missingRounds(jobs, r) {
			if r.over() {
				return
			}
			select {
			case tasks <- t:
			case <-ctx.Done():
				return
			}
		}
	}()
	wg.Wait()
	return errors.Join(errs...)
}
