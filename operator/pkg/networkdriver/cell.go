// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package networkdriver is the operator's Hive cell. Each controller has a package below it.
package networkdriver

import (
	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/multus/podnetworks"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/networks"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/policies"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/services"
)

// Cell returns the operator's controllers, with these defaults for the flags that they share.
func Cell(defaults config.Config) cell.Cell {
	return cell.Group(
		config.Cell(defaults), // turns ClusterConfigs into NodeConfigs
		networks.Cell,         // reports on networks, and generates their classes and templates
		services.Cell,         // maintains the endpoints of Services on a network
		podnetworks.Cell,      // turns the Multus annotations of pods into claims
		policies.Cell,         // resolves the selectors of network policies
	)
}
