// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package claimtest has the fakes and builders for tests of a claim's life cycle. It imports neither allocation nor
// claimstatus, so that the internal tests of both can use it.
package claimtest

import (
	"log/slog"
	"testing"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// The identity of the node under test.
const (
	Driver   = "networkdriver.cilium.io"
	NodeName = "node-1"
	BootID   = "boot-1"
)

// Node is a node with real tables and fake dependencies.
type Node struct {
	T            testing.TB
	DB           *statedb.DB
	Devices      statedb.RWTable[*tables.DRADevice]
	Allocations  statedb.RWTable[*tables.DRAAllocation]
	Faults       statedb.RWTable[*tables.DeviceHealth]
	Host         *Host
	Status       *Status
	Networks     *Networks
	Dependencies *Dependencies
	// Rules are those of an executor that is built later.
	Rules []podtraffic.Rule
}

// Dependencies are those of the executor's dependencies that a test can replace at any time.
type Dependencies struct {
	executor.StatusWriter
	executor.Addresses
}

// NewNode returns a node whose inventory has the named devices.
func NewNode(t testing.TB, names ...string) *Node {
	t.Helper()
	db := statedb.New()
	devices, err := tables.NewDeviceTable(db)
	require.NoError(t, err)
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	faults, err := tables.NewHealthTable(db)
	require.NoError(t, err)
	n := &Node{
		T: t, DB: db, Devices: devices, Allocations: allocations, Faults: faults, Status: &Status{},
		Host: &Host{VLANs: map[string]int{}, Fail: map[string]error{}, Block: map[string]chan struct{}{}},
		Networks: &Networks{
			Pools: map[string]string{}, Rules: map[string]string{},
			ByName: map[string]*types.Network{}, Classes: map[string][]string{},
		},
	}
	n.Dependencies = new(fakenode.Complete(Dependencies{StatusWriter: n.Status, Addresses: n.Host}))
	for _, name := range names {
		n.AddDevice(&FakeDevice{Name: name})
	}
	return n
}

// ExecutorDependencies returns all dependencies of an executor that works on the node.
func (n *Node) ExecutorDependencies() executor.Dependencies {
	h := n.Host
	d := n.Dependencies
	return fakenode.Complete(executor.Dependencies{
		Links: h, Devices: h, Journal: h, Claims: h, Metadata: metadata{h}, Events: h, Clock: h,
		Addresses: d, Status: d, Rules: n.Rules,
	})
}

// NewComponents returns a real executor and a real admission checker that work on the node.
func (n *Node) NewComponents(log *slog.Logger) (*executor.Executor, *admission.Checker) {
	n.T.Helper()
	metrics, err := executor.NewMetrics(prometheus.NewRegistry())
	require.NoError(n.T, err)
	exec := executor.New(log, n.DB, n.Allocations, n.ExecutorDependencies(), metrics)
	return exec, admission.New(Complete(n, admission.Params{
		Logger: log, DB: n.DB, Devices: n.Devices, Allocations: n.Allocations, Faults: n.Faults, Node: exec,
		DriverName: Driver, NodeName: NodeName, BootID: BootID, Sandboxes: n.Host,
		Networks: n.Networks, Pools: n.Networks, Classes: n.Networks, Events: n.Host,
	}))
}

// AddDevice adds a device to the inventory.
func (n *Node) AddDevice(d *FakeDevice) { n.AddDeviceOf(types.DeviceManagerTypeSRIOV, d) }

// AddDeviceOf is [Node.AddDevice] for any device manager.
func (n *Node) AddDeviceOf(manager types.DeviceManagerType, d *FakeDevice) {
	n.T.Helper()
	d.Host = n.Host
	txn := n.DB.WriteTxn(n.Devices)
	_, _, err := n.Devices.Insert(txn, &tables.DRADevice{Name: d.Name, Manager: manager, Dev: d})
	require.NoError(n.T, err)
	txn.Commit()
}

// Rows returns all prepared devices.
func (n *Node) Rows() []*tables.DRAAllocation {
	return statedb.Collect(n.Allocations.All(n.DB.ReadTxn()))
}

// Row returns one prepared device, and fails the test if it does not exist.
func (n *Node) Row(device string) *tables.DRAAllocation {
	n.T.Helper()
	row, _, found := n.Allocations.Get(n.DB.ReadTxn(), tables.AllocationsByDevice(device))
	require.True(n.T, found, "no row for device %s", device)
	return row
}

// Insert writes prepared devices directly to the allocation table.
func (n *Node) Insert(rows ...*tables.DRAAllocation) {
	n.T.Helper()
	txn := n.DB.WriteTxn(n.Allocations)
	for _, row := range rows {
		_, _, err := n.Allocations.Insert(txn, row)
		require.NoError(n.T, err)
	}
	txn.Commit()
}

// Delete removes a prepared device directly from the allocation table.
func (n *Node) Delete(device string) {
	n.T.Helper()
	txn := n.DB.WriteTxn(n.Allocations)
	_, _, err := n.Allocations.Delete(txn, n.Row(device))
	require.NoError(n.T, err)
	txn.Commit()
}

// MarkAttached records in the allocation table that the device is in a sandbox.
func (n *Node) MarkAttached(device string) {
	n.T.Helper()
	n.Insert(n.Row(device).With(func(r *tables.DRAAllocation) {
		r.Attachment = &types.Attachment{SandboxID: "sandbox", NetNS: "/run/netns/x", IfName: "net1", IfIndex: 7,
			MAC: "02:00:00:00:00:01", IPs: []string{"192.0.2.4/24"}}
	}))
}

// NewJournal opens a real journal in the directory.
func NewJournal(t testing.TB, dir, driver string) *journal.Journal {
	db := statedb.New()
	table, err := journal.NewTable(db)
	require.NoError(t, err)
	j := journal.New(journal.Params{
		Logger: slog.New(slog.DiscardHandler), DB: db, Table: table, Dir: dir, BootID: BootID, NodeName: NodeName, DriverName: driver,
	})
	require.NoError(t, j.Open())
	return j
}

// metadata exists because the metadata's Remove has the same name as the journal's, which [Host] implements.
type metadata struct{ *Host }

func (m metadata) Remove(claim tables.ClaimRef)          { m.RemoveMetadata(claim) }
func (m metadata) RemoveOthers(claims []tables.ClaimRef) { m.RemoveOtherMetadata(claims) }
