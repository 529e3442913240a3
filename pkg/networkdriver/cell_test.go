// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"slices"
	"testing"

	"github.com/cilium/hive/cell"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/node"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
)

// inspect adds a cell to the parts.
func inspect(c cell.Cell) cell.Cell {
	return cell.DecorateAll(func(parts node.Parts) node.Parts { return append(parts, c) })
}

// jobsOfParts starts an agent with a config, and returns the jobs of its parts.
func jobsOfParts(t *testing.T, cells ...cell.Cell) *wiring.Jobs {
	built := make(chan *wiring.Jobs, 1)
	cells = append(cells, inspect(cell.Invoke(func(jobs *wiring.Jobs) { built <- jobs })))
	configs := &nodeConfigs{first: nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{})}
	newTestAgent(t, t.TempDir(), configs, newClientset(nodeObject()), cells...).start(t)
	return <-built
}

func TestJobsOfTheParts(t *testing.T) {
	jobs := jobsOfParts(t)
	place := func(name string) int {
		i := slices.IndexFunc(jobs.List, func(job wiring.Job) bool { return job.Name == name })
		require.NotEqual(t, -1, i, "there is no job %s", name)
		return i
	}
	// A job that comes earlier stops later.
	for earlier, later := range map[string]string{
		"nri": "kubelet", "claim-queue": "nri", "claim-status": "claim-queue",
		"footprint": "claim-queue", "policies": "claim-queue", "container-gate": "claim-queue",
	} {
		require.Less(t, place(earlier), place(later), "%s must outlast %s", earlier, later)
	}

	// A restart of the agent would not repair a device manager, and would interrupt the others.
	require.True(t, jobs.FailsExternally(discovery.JobName("dummy")))
	require.True(t, jobs.FailsExternally("kubelet"))
	require.False(t, jobs.FailsExternally(jobs.List[place("restore")].Name))
}
