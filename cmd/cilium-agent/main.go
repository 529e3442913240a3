// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Command cilium-agent runs the network driver on a node.
package main

import (
	"os"
	"runtime"
	"runtime/debug"

	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/hive/shell"
	"github.com/cilium/statedb"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/client"
	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/metrics"
	"github.com/cilium/networkdriver/pkg/networkdriver"
	"github.com/cilium/networkdriver/pkg/program"
)

// gcPercent has the heap, most of which is caches that stay, grow by a quarter before it is collected. It is idle time of one node that this costs, and
// memory of every node that it saves. GOGC in the environment says otherwise.
const gcPercent = 25

func main() {
	shedHugePages()
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	// Libraries link the profiler in, whose samples nobody can ask for here.
	runtime.MemProfileRate = 0
	cmd := program.Command("cilium-agent", "The network driver's agent, one on each node",
		infrastructure,
		networkdriver.Cell,
	)
	if err := cmd.Execute(); err != nil {
		os.Exit(1)
	}
}

// shedHugePages starts the program anew, in the same process, without transparent huge pages. Where the kernel gives them unasked it has done
// so before main: megabytes of which the agent uses next to nothing. If that fails the agent is larger, no more.
func shedHugePages() {
	if off, err := unix.PrctlRetInt(unix.PR_GET_THP_DISABLE, 0, 0, 0, 0); err != nil || off != 0 {
		return
	}
	if self, err := os.Executable(); err == nil && unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0) == nil {
		_ = unix.Exec(self, os.Args, os.Environ())
	}
}

// infrastructure is what the driver takes from the application it is in.
var infrastructure = cell.Group(
	job.Cell,
	cell.SimpleHealthCell,
	statedb.Cell,
	client.Cell,
	metrics.Cell,
	health.Cell,
	// The socket directory is made by the local API, which therefore comes before the shell.
	debugapi.Cell,
	shell.ServerCell(debugapi.DefaultShellSocketPath),
)
