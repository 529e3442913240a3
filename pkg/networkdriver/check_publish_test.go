// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestCheckedDeviceIsUnpublished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := statedb.New()
		devices, err := tables.NewDeviceTable(db)
		require.NoError(t, err)
		allocations, err := tables.NewAllocationTable(db)
		require.NoError(t, err)
		reports, err := discovery.NewReportTable(db)
		require.NoError(t, err)
		r := &managerRunner{
			Kind: device.Kind{Type: types.DeviceManagerTypeSRIOV}, checked: &concurrency.Watchable[[]string]{},
			inventory:  discovery.New(slog.New(slog.DiscardHandler), db, devices, reports, allocations),
			quarantine: func() (map[string]string, <-chan struct{}) { return nil, nil },
		}
		snapshots, all := make(chan types.Snapshot), discoverytest.Devices(r.Type, "d", 2)
		go r.publish(t.Context(), nil, snapshots)
		expect := func(published int, skipped ...types.Skipped) {
			t.Helper()
			synctest.Wait()
			require.Equal(t, published, devices.NumObjects(db.ReadTxn()))
			require.ElementsMatch(t, skipped, statedb.Collect(reports.All(db.ReadTxn()))[0].Skipped)
		}
		snapshots <- types.Snapshot{Devices: all}
		expect(2)
		checked := types.Skipped{Device: "d1", Reason: "a device check is testing it"}
		r.checked.Set([]string{"d1", "of-another-manager"})
		expect(1, checked)
		r.checked.Set(nil)
		expect(2)

		// A scan that misses the interface during the check must not publish the device with a taint.
		r.checked.Set([]string{"d1"})
		snapshots <- types.Snapshot{Devices: all[:1], Skipped: []types.Skipped{{Device: "d1", Cause: types.CauseLinkMissing}}}
		expect(1, checked)
	})
}
