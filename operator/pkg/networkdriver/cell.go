// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package networkdriver provides the parts of the operator that act on the objects of tenants.
package networkdriver

import (
	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/multus/podnetworks"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/policies"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/services"
)

// Cell maintains Services and policies on a second network, and turns the Multus annotations of pods into claims.
var Cell = cell.Group(services.Cell, podnetworks.Cell, policies.Cell)
