// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Command cilium-agent runs the network driver on a node.
package main

import (
	"os"
	"runtime"

	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/hive/shell"
	"github.com/cilium/statedb"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/metrics"
	"github.com/cilium/networkdriver/pkg/networkdriver"
	"github.com/cilium/networkdriver/pkg/program"
)

func main() {
	disableHugePages()
	program.LimitHeapGrowth()
	// Libraries link in the memory profiler, but the agent has no endpoint that serves its samples.
	runtime.MemProfileRate = 0
	cmd := program.Command("cilium-agent", "The network driver's agent, one on each node",
		infrastructure,
		networkdriver.Cell,
	)
	if err := cmd.Execute(); err != nil {
		os.Exit(1)
	}
}

// disableHugePages re-executes the agent with transparent huge pages disabled. A kernel that enables them by default
// has already allocated several mostly unused megabytes before main runs, and only an exec releases those. If the exec
// fails, the agent merely uses more memory.
func disableHugePages() {
	if off, err := unix.PrctlRetInt(unix.PR_GET_THP_DISABLE, 0, 0, 0, 0); err != nil || off != 0 {
		return
	}
	if self, err := os.Executable(); err == nil && unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0) == nil {
		_ = unix.Exec(self, os.Args, os.Environ())
	}
}

// infrastructure provides the dependencies of the driver's cell.
var infrastructure = cell.Group(
	job.Cell,
	cell.SimpleHealthCell,
	statedb.Cell,
	client.Cell,
	metrics.Cell,
	health.Cell,
	// debugapi creates the socket directory, so it must come before the shell.
	debugapi.Cell,
	shell.ServerCell(debugapi.DefaultShellSocketPath),
)
