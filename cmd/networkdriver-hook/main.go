// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command networkdriver-hook is the OCI createRuntime hook of containers that list a claim. It refuses a container
// whose sandbox does not have the claim's devices. Its arguments are the file that names the sandbox that has the
// devices, followed by the IOMMU groups and PTP clocks whose device files the container receives.
package main

import (
	"fmt"
	"os"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/gatehook"
	"github.com/cilium/networkdriver/pkg/problem"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "networkdriver-hook is run by the container runtime, with a claim's gate file as its argument")
		os.Exit(2)
	}
	if err := gatehook.Run(os.Stdin, os.Args[1], os.Args[2:]); err != nil {
		// runc does not name the hook, and kubectl ndev looks for that name.
		fmt.Fprintln(os.Stderr, "networkdriver-hook:", err)
		os.Exit(int(problem.GateCodeOf(err)))
	}
}
