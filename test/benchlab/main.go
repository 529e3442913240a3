// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command benchlab measures what the driver adds to a pod's start, on an emulated node with real Kubernetes, containerd
// and an SR-IOV NIC. In one cluster it alternates between the driver, an empty DRA driver, the macvlan plugin with
// whereabouts and, with --compare, the agent of another build. For each kind of pod, it prints a timeline and the
// node's CPU time by process.
//
// Run it from the root of the repository with `make bench-lab`.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// options holds the command-line flags.
type options struct {
	programs, compare, kinds, out string
	rounds, pods                  int
	keep                          bool
}

func main() {
	var o options
	flag.StringVar(&o.programs, "programs", "bin", "directory of the driver's binaries")
	flag.StringVar(&o.compare, "compare", "", "directory with another build's agent and gate hook to compare against")
	flag.StringVar(&o.kinds, "kinds", kindNames(), "comma-separated kinds of pods to measure")
	flag.IntVar(&o.rounds, "rounds", 4, "number of times that each setup is measured")
	flag.IntVar(&o.pods, "pods", 4, "number of single pods for each setup and round; larger kinds run less often")
	flag.StringVar(&o.out, "out", filepath.Join("_out", "bench-lab"),
		"directory for the table, the results of each pod and the cluster's state")
	flag.BoolVar(&o.keep, "keep", false, "reuse a running cluster, and leave the cluster running")
	bareVF := flag.String(bareFlag, "", "internal: measure only the kernel's moves, on this node and with the named VF")
	emptyOn := flag.String(emptyFlag, "", "internal: run as the empty driver on the named node")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM)
	defer stop()
	var err error
	switch {
	case *bareVF != "":
		err = printKernel(os.Stdout, *bareVF, o.pods)
	case *emptyOn != "":
		err = runEmptyDriver(ctx, *emptyOn)
	default:
		err = run(ctx, o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "benchlab:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) (err error) {
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return err
	}
	l, err := lab.Ensure(ctx, lab.Options{
		BuildOptions: lab.BuildOptions{Progress: os.Stderr}, State: filepath.Join(o.out, "state"), Detach: o.keep,
		NodeOptions: lab.NodeOptions{PFs: 2},
	})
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
	if err := c.Install(ctx, o.programs); err != nil {
		return fmt.Errorf("install the driver: %w", err)
	}
	b := &bench{Cluster: c, node: l.Nodes()[0], seen: results{}}
	if err := b.prepare(ctx, o); err != nil {
		return err
	}
	for round := range o.rounds {
		if err := b.round(ctx, round, o.pods); err != nil {
			return fmt.Errorf("round %d: %w", round+1, err)
		}
		fmt.Fprintf(os.Stderr, "round %d of %d is done\n", round+1, o.rounds)
		// Save after each round, so that an interrupted run keeps its results.
		if err := b.seen.save(o.out); err != nil {
			return err
		}
	}
	fmt.Print(b.seen.table())
	return nil
}
