// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package operator runs the network driver's operator inside Cilium's operator.
package operator

import (
	"github.com/cilium/cilium/pkg/option"
	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/integration/cilium/internal/hosted"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/pkg/embedded"
)

// Clientset is what the cell needs of the type Clientset in Cilium's package pkg/k8s/client.
type Clientset = hosted.Clientset

// Cell returns the driver's cell for Cilium's operator. It elects its own leader, and its webhook runs on every
// replica, so add it outside Cilium's leader lifecycle.
func Cell[C Clientset]() cell.Cell {
	defaults := config.DefaultConfig()
	defaults.NetworkDriverAgentSelector = "k8s-app=cilium"
	return cell.Module("network-driver-operator", "Adapts the network driver to the Cilium operator",
		hosted.Cell[C](embedded.Driver{
			Cells: []cell.Cell{networkdriver.Cell(defaults)},
			HostFlags: []string{
				option.K8sNamespaceName,
				"leader-election-lease-duration", "leader-election-renew-deadline", "leader-election-retry-period",
			},
		}))
}
