// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
)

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
		row.PreparedDevice = &sriov.Device{Addr: addr}
		_, _, err := allocations.Insert(txn, row)
		require.NoError(t, err)
	}
	txn.Commit()
	owners := ownership.NICs{Dir: nicowner.Dir(t.TempDir() + "/deleted")}
	require.NoError(t, nodeState{db: db, allocations: allocations}.retakeNICs(owners))
	keys, err := owners.Owned(ownership.Program)
	require.NoError(t, err)
	require.Len(t, keys, 1)
	require.Contains(t, keys[0], "03:00.1")
}

func TestJournalBackupDefault(t *testing.T) {
	for dir, want := range map[string]string{
		"/run/cilium/networkdriver": "/run/cilium-network-driver", "/var/run/cilium/x/": "/run/cilium-network-driver", "/run/own": "",
	} {
		c, err := Config{JournalDir: dir, RenewInterfaces: rebindAuto}.complete()
		require.NoError(t, err)
		require.Equal(t, want, c.JournalBackupDir)
	}
	_, err := Config{JournalDir: "/run/own", JournalBackupDir: "/run/own/", RenewInterfaces: rebindAuto}.complete()
	require.ErrorContains(t, err, "name another directory")
}
