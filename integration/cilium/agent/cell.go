// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package agent runs the network driver inside Cilium's agent.
package agent

import (
	nodetypes "github.com/cilium/cilium/pkg/node/types"
	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/integration/cilium/internal/hosted"
	"github.com/cilium/networkdriver/pkg/embedded/agentdriver"
)

// Clientset is what the cell needs of the type Clientset in Cilium's package pkg/k8s/client.
type Clientset = hosted.Clientset

// Cell returns the driver's cell for Cilium's agent.
func Cell[C Clientset]() cell.Cell {
	return cell.Module("network-driver-agent", "Adapts the network driver to the Cilium agent",
		hosted.Cell[C](agentdriver.New(nodetypes.GetName)))
}
