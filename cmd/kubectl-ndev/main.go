// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Command kubectl-ndev is a kubectl plugin that lists the network devices of all nodes and diagnoses a pod's devices.
package main

import (
	"os"

	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/cilium/networkdriver/pkg/ndev"
)

func main() {
	streams := genericiooptions.IOStreams{In: os.Stdin, Out: os.Stdout, ErrOut: os.Stderr}
	if err := ndev.Command(streams).Execute(); err != nil {
		os.Exit(1)
	}
}
