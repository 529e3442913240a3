// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command faults injects failures around the driver on emulated nodes that run real Kubernetes. It kills, stops or
// deletes the agent at each crash point, and it makes the runtime, kubelet, the API server, the node and its NIC fail.
//
// After each round the node must be in its previous state, no container may have started without its device, and no
// frame may have left outside its VLAN. The command updates faults.md and faults.json in _out/faults after every round.
// It exits with a non-zero status if any round failed.
//
// Run it from the root of the repository with `make test-faults`.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// options holds the command-line flags.
type options struct {
	only      *regexp.Regexp
	rounds    int
	short     bool
	budget    time.Duration
	programs  string
	out       string
	resume    bool
	churnPods int
	seed      int64
	nodes     int
	// kubernetes overrides the lab's default Kubernetes version.
	kubernetes string
	keep       bool
	list       bool
}

func main() {
	var o options
	only := flag.String("only", "", "run only the faults whose name matches this regular expression")
	flag.IntVar(&o.rounds, "rounds", 0, "number of rounds for every fault (default: each fault's own number)")
	flag.BoolVar(&o.short, "short", false, "run one round each of a small selection of faults")
	flag.IntVar(&o.churnPods, "churn-pods", defaultChurnPods, "number of pods in the single-node churn")
	flag.DurationVar(&o.budget, "budget", 0, "start no new round after this duration")
	flag.StringVar(&o.programs, "programs", filepath.Join("_out", "faults", "linux-amd64"),
		"directory of the driver's binaries, built with crash points")
	flag.StringVar(&o.out, "out", filepath.Join("_out", "faults"),
		"directory for the report, the logs of failed rounds and the cluster's state")
	flag.BoolVar(&o.resume, "resume", false, "continue the existing report and skip the rounds that it contains")
	flag.Int64Var(&o.seed, "seed", 1, "seed for random choices")
	flag.IntVar(&o.nodes, "nodes", 1, "number of nodes that run faults in parallel; some faults need two")
	flag.StringVar(&o.kubernetes, "kubernetes", "",
		"Kubernetes version to use instead of the lab's default; the report lists these rounds separately")
	flag.BoolVar(&o.keep, "keep", false, "reuse a running cluster, and leave the cluster running")
	flag.BoolVar(&o.list, "list", false, "list the faults with their number of rounds, and exit")
	other := flag.String(otherFlag, "", "internal: run as a second, failing DRA driver on the named node")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM)
	defer stop()
	var err error
	if *other != "" {
		err = runOtherDriver(ctx, *other)
	} else {
		o.only, err = regexp.Compile(*only)
		if err == nil {
			err = run(ctx, o)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "faults:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	if o.churnPods < minChurnPods {
		return fmt.Errorf("--churn-pods is %d, but must be at least %d", o.churnPods, minChurnPods)
	}
	jobs := chosen(o)
	if len(jobs) == 0 {
		return errors.New("no fault is selected; check --only, --short and --nodes against the output of --list")
	}
	if o.list {
		for _, j := range jobs {
			fmt.Printf("%-60s %3d  %s\n", j.name(), j.rounds, j.description)
		}
		return nil
	}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return err
	}
	report, err := openReport(o, jobs)
	if err != nil {
		return err
	}
	if o.budget > 0 {
		// A round that is running at the deadline still finishes.
		deadline := time.Now().Add(o.budget)
		report.over = func() bool { return time.Now().After(deadline) }
	}
	if err := report.write(); err != nil { // so that a report exists even if no round runs
		return err
	}
	if err := tryAll(ctx, o, jobs, report); err != nil {
		return err
	}
	return report.verdict(jobs)
}

// chosen returns the jobs that the flags select, each with its number of rounds.
func chosen(o options) []job {
	var jobs []job
	for _, j := range allJobs(o.churnPods) {
		if !o.only.MatchString(j.name()) || j.needsTwoNodes && o.nodes < 2 {
			continue
		}
		switch {
		case o.short && j.short == 0:
			continue
		case o.short:
			j.rounds = j.short
		}
		if o.rounds > 0 {
			j.rounds = o.rounds
		}
		if o.kubernetes != "" {
			j.group = versions
			j.description = strings.TrimSuffix(fmt.Sprintf("Kubernetes %s, %s", o.kubernetes,
				j.description), ", ")
		}
		jobs = append(jobs, j)
	}
	return jobs
}
