// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command demo boots a cluster with emulated SR-IOV NICs, installs the network driver, creates a network, and pings
// between two pods on it. It leaves the cluster up.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

func main() {
	nodes := flag.Int("nodes", 1, "how many nodes")
	buildOnly := flag.Bool("build-only", false, "only build Kubernetes and the nodes")
	cilium := flag.Bool("cilium", false, "run the driver inside the real Cilium, on one node")
	isTest := flag.Bool("test", false, "with --cilium, use a cluster of its own and stop it")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM)
	defer stop()
	var err error
	if *cilium {
		err = runInsideCilium(ctx, *isTest)
	} else {
		err = run(ctx, *nodes, *buildOnly)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

const hints = `
The pods reach each other through their VFs, and the cluster stays up.
Use it:                      eval $(bin/lab env); PATH=$PWD/bin:$PATH
                             kubectl ndev pod client
A shell command on a node:   bin/lab exec node1 -- 'ip link'
An agent's state:            kubectl -n kube-system exec ds/cilium-network-driver -c cilium-agent -- cilium-dbg networkdriver
Logs:                        bin/lab logs; bin/lab logs node1/kubelet
Stop it:                     make demo-down
`

func run(ctx context.Context, nodes int, buildOnly bool) error {
	build := lab.BuildOptions{Progress: os.Stderr, EmulatedOnly: true}
	if buildOnly {
		_, err := lab.Build(ctx, build)
		return err
	}
	l, err := lab.Ensure(ctx, lab.Options{BuildOptions: build, Nodes: nodes, Detach: true})
	if err != nil {
		return err
	}
	c, err := deploy.Connect(l)
	if err != nil {
		return err
	}
	if err := c.ImportImages(ctx, filepath.Join("_out", "images")); err != nil {
		return err
	}
	const trial = "test/demo/trial.sh --sriov " + lab.Uplink + " --vfs 4 --pool sriov-pool --vlan 100"
	if _, err := c.Shell(ctx, ".", trial, os.Stdout); err != nil {
		return fmt.Errorf("the last command failed: %w; the cluster stays up until make demo-down", err)
	}
	fmt.Print(hints)
	return nil
}
