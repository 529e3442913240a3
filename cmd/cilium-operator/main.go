// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command cilium-operator creates the network driver's node configs from cluster configs, maintains networks, and can
// serve a map of all devices. It normally runs as two replicas, of which one is the leader.
package main

import (
	"os"

	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/hive/shell"
	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/devicemap"
	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/metrics"
	"github.com/cilium/networkdriver/pkg/program"
)

func main() {
	program.LimitHeapGrowth()
	cmd := program.Command("cilium-operator", "The network driver's operator, for the whole cluster",
		infrastructure,
		networkdriver.Cell(config.DefaultConfig()),
		devicemap.Cell,
	)
	if err := cmd.Execute(); err != nil {
		os.Exit(1)
	}
}

// infrastructure provides the dependencies of the network driver's cells.
var infrastructure = cell.Group(
	job.Cell,
	cell.SimpleHealthCell,
	statedb.Cell,
	client.Cell,
	metrics.Cell,
	health.Cell,
	health.ServerCell,
	// debugapi creates the socket directory, so it must come before the shell.
	debugapi.Cell,
	shell.ServerCell(debugapi.DefaultShellSocketPath),
)
