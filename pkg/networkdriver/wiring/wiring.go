// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package wiring has what the cells of all four parts share: the flags, the driver's identity, the tables and the list
// of jobs. Only the cells and the controller import it. Any other component takes just what it needs.
package wiring

import (
	"fmt"
	"os"
	"strings"

	"github.com/cilium/statedb"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Driver is the identity of a session: the time from the first NodeConfig until the agent stops.
type Driver struct {
	// Spec is the config that the session started with. It has the driver's name.
	Spec v2alpha1.CiliumNetworkDriverNodeConfigSpec
	// FromSavedConfig is true if Spec is the one in the journal, because the API server was silent.
	FromSavedConfig bool
	// BootID is that of the running kernel.
	BootID string
}

// Name returns the name under which the driver publishes devices.
func (d Driver) Name() string { return d.Spec.DriverName }

// ReadBootID returns the ID of the running kernel.
func ReadBootID() (string, error) {
	bootID, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read the kernel's boot id: %w", err)
	}
	return strings.TrimSpace(string(bootID)), nil
}

// Tables are the StateDB tables through which the parts learn of each other's work.
type Tables struct {
	DB          *statedb.DB
	Devices     statedb.RWTable[*tables.DRADevice]
	Allocations statedb.RWTable[*tables.DRAAllocation]
	Pools       statedb.RWTable[*tables.Pool]
	Faults      statedb.RWTable[*tables.DeviceHealth]
}

// Rows returns all prepared devices.
func (t Tables) Rows() []*tables.DRAAllocation {
	return statedb.Collect(t.Allocations.All(t.DB.ReadTxn()))
}

// Events records the Kubernetes events of all parts. Delivery is asynchronous and best effort.
type Events interface {
	types.Events
	WarnClaim(claim tables.ClaimRef, consumer resourceapi.ResourceClaimConsumerReference, reason, message string)
	WarnNode(reason, message string)
	DuplicateAddress(row *tables.DRAAllocation, message string)
	Unhealthy(row *tables.DRAAllocation, message string)
	Healthy(row *tables.DRAAllocation, message string)
}
