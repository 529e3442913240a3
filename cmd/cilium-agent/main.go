// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command cilium-agent runs the network driver on a node.
package main

import (
	"os"
	"runtime"
	"time"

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

const (
	// garbageLimit is what three pods allocate in their lives. Each collection costs as much as an attach.
	garbageLimit = 8 << 20
	// timerSlack is how late the kernel may wake a thread for a timer. With the default, the monitor thread of Go's
	// scheduler wakes up more than 10,000 times a second while the agent works.
	timerSlack = time.Millisecond
)

func main() {
	tuneProcess()
	program.CollectAfter(garbageLimit)
	// Libraries link in the memory profiler, but the agent has no endpoint that serves its samples.
	runtime.MemProfileRate = 0
	cmd := program.Command("cilium-agent", "The network driver's agent, one on each node",
		infrastructure,
		networkdriver.Cell,
	)
	cmd.AddCommand(networkdriver.CleanupCommand())
	cmd.CompletionOptions.DisableDefaultCmd = true
	if err := cmd.Execute(); err != nil {
		os.Exit(1)
	}
}

// tuneProcess re-executes the agent with timerSlack, and with transparent huge pages disabled. Before main runs, Go has
// started threads with the former slack, and a kernel that enables huge pages by default has allocated several mostly
// unused megabytes. If the exec fails, the agent merely uses more memory and CPU time.
func tuneProcess() {
	runtime.LockOSThread() // The slack belongs to the thread.
	defer runtime.UnlockOSThread()
	hasNewSlack := setAttribute(unix.PR_GET_TIMERSLACK, unix.PR_SET_TIMERSLACK, int(timerSlack.Nanoseconds()))
	hasNewPages := setAttribute(unix.PR_GET_THP_DISABLE, unix.PR_SET_THP_DISABLE, 1)
	if self, err := os.Executable(); err == nil && (hasNewSlack || hasNewPages) {
		_ = unix.Exec(self, os.Args, os.Environ())
	}
}

// setAttribute raises an attribute of prctl(2) to the value, and reports whether it has. The kernel ignores the slack
// of a real-time thread without an error.
func setAttribute(get, set, value int) bool {
	if before, err := unix.PrctlRetInt(get, 0, 0, 0, 0); err != nil || before >= value {
		return false
	}
	_ = unix.Prctl(set, uintptr(value), 0, 0, 0)
	after, _ := unix.PrctlRetInt(get, 0, 0, 0, 0)
	return after == value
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
