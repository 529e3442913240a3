// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package usage

import (
	"log/slog"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
)

// Pools share an L2 segment if their devices on the node belong to the same PF. Prepared devices also count, whichever
// pool would match them now.
func TestSharedSegment(t *testing.T) {
	db := statedb.New()
	devices, err := tables.NewDeviceTable(db)
	require.NoError(t, err)
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	s := State{Pools: &pools.Applied{}, DB: db, Devices: devices, Allocations: allocations, NodeName: "n1"}
	filter := func(pf string) *v2alpha1.CiliumNetworkDriverDeviceFilter {
		return &v2alpha1.CiliumNetworkDriverDeviceFilter{PfNames: []string{pf}}
	}
	s.Pools.Merged.Store(&wishes.Merged{Spec: &v2alpha1.CiliumNetworkDriverNodeConfigSpec{
		Pools: []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{PoolName: "a", Filter: filter("eth0")}, {PoolName: "b", Filter: filter("eth1")}},
	}})
	between := func() string { return s.SharedSegment([]string{"a"}, []string{"b"}) }
	txn := db.WriteTxn(devices, allocations)
	for i, pf := range []string{"eth0", "eth0", "eth1"} {
		vf := discoverytest.VF(i)
		vf.PFName = pf
		_, _, err := devices.Insert(txn, &tables.DRADevice{Name: vf.Name, Manager: vf.Manager, Dev: vf})
		require.NoError(t, err)
	}
	txn.Commit()
	require.Empty(t, between())

	txn = db.WriteTxn(allocations)
	_, _, err = allocations.Insert(txn, &tables.DRAAllocation{DeviceName: discoverytest.VF(1).Name, Pool: "b", ClaimUID: "c"})
	require.NoError(t, err)
	txn.Commit()
	require.Equal(t, "pools a and b have devices of PF eth0 on node n1", between())
}

// The journal records one claim for each device. If a bug gives a device to two claims, both count as holders, so that
// IPAM releases the addresses of neither.
func TestHeldByTwoClaims(t *testing.T) {
	db := statedb.New()
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	entries, err := journal.NewTable(db)
	require.NoError(t, err)
	s := State{DB: db, Allocations: allocations, Entries: entries}
	records := journal.New(journal.Params{
		Logger: slog.New(slog.DiscardHandler), DB: db, Table: entries, Dir: t.TempDir(), BootID: "boot", DriverName: "d", NodeName: "n",
	})
	require.NoError(t, records.Open())

	one := &tables.DRAAllocation{
		DeviceName: "vf0", Manager: types.DeviceManagerTypeSRIOV, PreparedDevice: &sriov.VFDevice{}, Pool: "a",
		PodUID: "p", ClaimUID: "one",
		ClaimNamespace: "default", ClaimName: "one", PodName: "p", Request: "net",
	}
	two := one.With(func(r *tables.DRAAllocation) {
		r.Pool = "b"
		r.ClaimUID = "two"
		r.ClaimName = "two"
	})
	require.NoError(t, records.Save(one, true))
	txn := db.WriteTxn(allocations)
	for _, row := range []*tables.DRAAllocation{one, two} {
		_, _, err := allocations.Insert(txn, row)
		require.NoError(t, err)
	}
	txn.Commit()
	var claims []kubetypes.UID
	for _, row := range s.Held() {
		claims = append(claims, row.ClaimUID)
	}
	require.Equal(t, []kubetypes.UID{"one", "two"}, claims)
}

func TestRetakeNICs(t *testing.T) {
	db := statedb.New()
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	txn := db.WriteTxn(allocations)
	for addr, row := range map[string]*tables.DRAAllocation{
		"0000:03:00.1": {DeviceName: "prepared"},
		"0000:03:00.2": {DeviceName: "releasing", State: tables.StateReleasingPrepared},
		"0000:03:00.3": {DeviceName: "for-cni", Config: types.DeviceConfig{AllocateOnly: true}},
	} {
		row.PreparedDevice = &sriov.VFDevice{Addr: addr}
		_, _, err := allocations.Insert(txn, row)
		require.NoError(t, err)
	}
	txn.Commit()
	owners := ownership.NICs{Dir: nicowner.Dir(t.TempDir() + "/deleted")}
	require.NoError(t, State{DB: db, Allocations: allocations}.RetakeNICs(owners))
	keys, err := owners.Owned(ownership.Program)
	require.NoError(t, err)
	require.Len(t, keys, 1)
	require.Contains(t, keys[0], "03:00.1")
}

// A device manager scans at once for the events of a device that is not in use.
func TestInUse(t *testing.T) {
	db := statedb.New()
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	s := State{DB: db, Allocations: allocations}
	require.False(t, s.InUse("vf"))
	for name, c := range map[string]struct {
		row   tables.DRAAllocation
		inUse bool
	}{
		"prepared":     {tables.DRAAllocation{State: tables.StatePrepared}, true},
		"probed":       {tables.DRAAllocation{State: tables.StateTried}, true},
		"in its pod":   {tables.DRAAllocation{State: tables.StateHeld, Attachment: &types.Attachment{}}, true},
		"back from it": {tables.DRAAllocation{State: tables.StateReturned}, false},
		"releasing":    {tables.DRAAllocation{State: tables.StateReleasingPrepared}, false},
		"failed":       {tables.DRAAllocation{State: tables.StateTried, Error: "boom"}, false},
	} {
		c.row.DeviceName = "vf"
		txn := db.WriteTxn(allocations)
		_, _, err := allocations.Insert(txn, &c.row)
		require.NoError(t, err)
		txn.Commit()
		require.Equal(t, c.inUse, s.InUse("vf"), name)
	}
}
