// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/cilium/statedb"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
	"github.com/cilium/networkdriver/pkg/networkdriver/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// nodeState answers the components' questions about the node from the tables, the journal and the configured pools.
type nodeState struct {
	node        string
	db          *statedb.DB
	devices     statedb.Table[*tables.DRADevice]
	allocations statedb.Table[*tables.DRAAllocation]
	journal     *journal.Journal
	pools       *configuredPools
}

// held returns the devices in the journal, without their manager's data. The journal records only one claim for each
// device, so held adds the prepared devices of any other claim.
func (s nodeState) held() []*tables.DRAAllocation {
	var rows []*tables.DRAAllocation
	for _, e := range s.journal.Entries() {
		row := e.Row(nil)
		if !e.Committed {
			row.Advance(tables.BeginRelease)
		}
		rows = append(rows, row)
	}
	for row := range s.allocations.All(s.db.ReadTxn()) {
		if !slices.ContainsFunc(rows, func(r *tables.DRAAllocation) bool {
			return r.DeviceName == row.DeviceName && r.ClaimUID == row.ClaimUID
		}) {
			rows = append(rows, row)
		}
	}
	return rows
}

// sharedSegment reports whether two sets of pools share an L2 segment, based on the node's devices.
func (s nodeState) sharedSegment(some, others []string) string {
	txn := s.db.ReadTxn()
	rows := statedb.Collect(s.allocations.All(txn))
	assignment, _ := pools.Assign(statedb.ToSeq(s.devices.All(txn)), slices.Values(rows), s.pools.get())
	table := l2segment.NewTable()
	table.Set(s.node, assignment.PFsWithWishes(s.pools.merged.Load(), rows...))
	return table.Between(some, others)
}

// governing is [pools.Governing] for a device that is prepared, or about to be.
func (s nodeState) governing(row *tables.DRAAllocation) string {
	if d, _, found := s.devices.Get(s.db.ReadTxn(), tables.DeviceByName(row.Inventoried())); found {
		return pools.Governing(s.pools.get(), row.Pool, d.Dev)
	}
	return row.Pool
}

// prepared reports whether a device is prepared for a claim.
func (s nodeState) prepared(device string) bool {
	for range s.allocations.List(s.db.ReadTxn(), tables.AllocationsByDevice(device)) {
		return true
	}
	return false
}

// pciAddresses returns the PCI addresses of a pod's devices by request.
func (s nodeState) pciAddresses(pod kubetypes.UID) map[string]string {
	addresses := map[string]string{}
	for row := range s.allocations.List(s.db.ReadTxn(), tables.AllocationsByPod(pod)) {
		addresses[row.Request] = device.InfoOf(row.PreparedDevice).PCI.Address
	}
	return addresses
}

// shared reports whether any claim has a share of the device.
func (s nodeState) shared(device string) bool {
	for row := range s.allocations.List(s.db.ReadTxn(), tables.AllocationsOf(device)) {
		if row.DeviceName != device {
			return true
		}
	}
	return len(s.onDefaultParent(s.db.ReadTxn(), device)) > 0
}

// onDefaultParent returns the shares of the parent default that are on the NIC of a device.
func (s nodeState) onDefaultParent(txn statedb.ReadTxn, device string) (rows []*tables.DRAAllocation) {
	for _, parent := range subinterface.DefaultDevices() {
		for row := range s.allocations.List(txn, tables.AllocationsOf(parent)) {
			if subinterface.IsOn(row.PreparedDevice, device) {
				rows = append(rows, row)
			}
		}
	}
	return rows
}

// pods returns the sorted names of the pods that have the device or a share of it.
func (s nodeState) pods(device string) (pods []string) {
	txn := s.db.ReadTxn()
	for row := range s.allocations.List(txn, tables.AllocationsOf(device)) {
		pods = append(pods, row.Pod())
	}
	for _, row := range s.onDefaultParent(txn, device) {
		pods = append(pods, row.Pod())
	}
	slices.Sort(pods)
	return slices.Compact(pods)
}

// preparedShares returns the shares of all devices that are prepared for claims.
func (s nodeState) preparedShares() []types.Prepared {
	txn := s.db.ReadTxn()
	shares := make([]types.Prepared, 0, s.allocations.NumObjects(txn))
	for row := range s.allocations.All(txn) {
		if row.Inventoried() != row.DeviceName {
			shares = append(shares,
				types.Prepared{Device: row.PreparedDevice, Config: row.Config, Attachment: row.Attachment})
		}
	}
	return shares
}

// siblings returns all shares of the row's parent.
func (s nodeState) siblings(row *tables.DRAAllocation) []*tables.DRAAllocation {
	return statedb.Collect(s.allocations.List(s.db.ReadTxn(), tables.AllocationsOf(row.Inventoried())))
}

// quarantine returns the reason for each quarantined device, and a channel that is closed when they may have changed.
func (s nodeState) quarantine() (map[string]string, <-chan struct{}) {
	entries, changed := s.journal.Table.AllWatch(s.db.ReadTxn())
	return quarantined(entries), changed
}

func quarantined(entries iter.Seq2[*journal.Entry, statedb.Revision]) map[string]string {
	reasons := map[string]string{}
	for e := range entries {
		if e.Quarantine != "" {
			reasons[e.Name] = e.Quarantine
		}
	}
	return reasons
}

// reclaimNICs makes the agent the owner of the restored devices' NICs, and deletes the owner files that a crash left.
func (s nodeState) reclaimNICs(log *slog.Logger, owners ownership.NICs, rows []*tables.DRAAllocation) {
	var prepared []types.Device
	for _, row := range rows {
		if !row.Config.AllocateOnly { // a CNI plugin owns allocate-only devices
			prepared = append(prepared, row.PreparedDevice)
		}
	}
	quarantined, _ := s.quarantine()
	owners.Reclaim(log, prepared, slices.Collect(maps.Keys(quarantined)))
}

// configuredPools holds the pools of the applied node config.
type configuredPools struct {
	// merged is replaced as a whole. It is nil until the first config is applied.
	merged atomic.Pointer[wishes.Merged]
}

var _ admission.Pools = (*configuredPools)(nil)

func (p *configuredPools) get() []v2alpha1.CiliumNetworkDriverDevicePoolConfig {
	if merged := p.merged.Load(); merged != nil {
		return merged.Spec.Pools
	}
	return nil
}

// attributes returns the attributes that the administrator set for a pool's devices.
func (p *configuredPools) attributes(pool string) pools.Attributes {
	return pools.AttributesOf(p.get())[pool]
}

// named returns a pool's configuration, or the zero value if the pool is not configured.
func (p *configuredPools) named(pool string) v2alpha1.CiliumNetworkDriverDevicePoolConfig {
	for _, c := range p.get() {
		if c.PoolName == pool {
			return c
		}
	}
	return v2alpha1.CiliumNetworkDriverDevicePoolConfig{}
}

// ClaimParameters implements [admission.Pools].
func (p *configuredPools) ClaimParameters(pool string) (string, bool) {
	c := p.named(pool)
	return c.Claims, c.PoolName != ""
}

// AllocateOnly implements [admission.Pools].
func (p *configuredPools) AllocateOnly(pool string) bool {
	return p.named(pool).Mode == v2alpha1.ModeAllocateOnly
}

// Of implements [admission.Pools].
func (p *configuredPools) Of(device *tables.DRADevice, rows iter.Seq[*tables.DRAAllocation]) string {
	return pools.Of(device, rows, p.get())
}
