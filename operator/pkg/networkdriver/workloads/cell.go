// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package workloads provides the parts of the operator that act on the objects of tenants.
package workloads

import (
	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/operator/internal/multus/podnetworks"
	"github.com/cilium/networkdriver/operator/internal/policies"
	"github.com/cilium/networkdriver/operator/internal/services"
)

// Cell maintains Services and policies on a second network, and turns the Multus annotations of pods into claims.
var Cell = cell.Group(services.Cell, podnetworks.Cell, policies.Cell)
