// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package discovery

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// scripted is a device manager whose Run executes the functions that the test sends.
type scripted struct {
	runs chan func(ctx context.Context, publish func(types.Snapshot)) error
}

func (s *scripted) Type() types.DeviceManagerType { return types.DeviceManagerTypeDummy }

func (s *scripted) RestoreDevice([]byte) (types.Device, error) {
	return nil, errors.New("restores nothing")
}

func (s *scripted) Run(ctx context.Context, publish func(types.Snapshot)) error {
	select {
	case run := <-s.runs:
		return run(ctx, publish)
	case <-ctx.Done():
		return nil
	}
}

func TestManagerRunner(t *testing.T) {
	defer goleak.VerifyNone(t)
	db := statedb.New()
	devices, err := tables.NewDeviceTable(db)
	require.NoError(t, err)
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	reports, err := NewReportTable(db)
	require.NoError(t, err)
	log := slog.New(slog.DiscardHandler)
	configs := &concurrency.Watchable[*v2alpha1.CiliumNetworkDriverDeviceManagerConfig]{}
	m := &scripted{runs: make(chan func(context.Context, func(types.Snapshot)) error)}
	made := make(chan any, 10)
	r := &Runner{
		Logger: log, Supervisor: health.NewSupervisor(log), Configs: configs, Checked: &concurrency.Watchable[[]string]{},
		Inventory: New(log, db, devices, reports, allocations),
		Kind: device.NewKind(types.DeviceManagerTypeDummy,
			func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *v2alpha1.DummyDeviceManagerConfig {
				return all.Dummy
			}, nil),
		Quarantine: func() (map[string]string, <-chan struct{}) { return nil, nil },
		NewManager: func(config any) device.Manager { made <- config; return device.FromManager(m) },
	}
	r.Inventory.Expect(types.DeviceManagerTypeDummy)
	_, initialized := devices.Initialized(db.ReadTxn())
	count := func(n int32) *v2alpha1.CiliumNetworkDriverDeviceManagerConfig {
		return &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{Dummy: &v2alpha1.DummyDeviceManagerConfig{Count: n}}
	}

	ctx, cancel := context.WithCancel(t.Context())
	_, health := cell.NewSimpleHealth()
	var running sync.WaitGroup
	running.Go(func() { r.Run(ctx, health) })
	defer running.Wait()
	defer cancel()

	// A disabled manager does not delay the initialization of the table.
	receive(t, initialized)
	require.Empty(t, made)

	// A manager that fails is restarted, and the failure is reported.
	configs.Set(count(1))
	require.Equal(t, count(1).Dummy, receive(t, made))
	m.runs <- func(context.Context, func(types.Snapshot)) error { return errors.New("sysfs is missing") }
	published := make(chan struct{})
	m.runs <- func(ctx context.Context, publish func(types.Snapshot)) error {
		publish(types.Snapshot{})
		close(published)
		<-ctx.Done()
		return nil
	}
	receive(t, published)
	failures, _ := r.Supervisor.Failures()
	require.Len(t, failures, 1)
	require.Equal(t, "device-manager-dummy", failures[0].Name)
	require.ErrorContains(t, failures[0].Err, "sysfs is missing")
	require.Equal(t, cell.StatusDegraded, health.Level)
	require.Empty(t, made, "the same manager is restarted")

	// An equal configuration changes nothing. A different one creates a new manager and clears the failure.
	configs.Set(count(1))
	configs.Set(count(2))
	require.Equal(t, count(2).Dummy, receive(t, made))
	failures, _ = r.Supervisor.Failures()
	require.Empty(t, failures)
	require.Equal(t, cell.StatusOK, health.Level)

	// Disabling the manager unpublishes its devices.
	configs.Set(nil)
	require.Eventually(t, func() bool { return reports.NumObjects(db.ReadTxn()) == 0 }, 10*time.Second, time.Millisecond)
}

// A quarantined device is unpublished whatever claims tolerate. That includes a device without a driver, which is
// normally published with a taint.
func TestQuarantinedDeviceIsUnpublished(t *testing.T) {
	snapshot := types.Snapshot{
		Devices: discoverytest.Devices(types.DeviceManagerTypeSRIOV, "d", 2),
		Skipped: []types.Skipped{
			{Device: "a", Reason: "no driver", Cause: types.CauseDriverGone, Of: types.OfVF},
			{Device: "b", Reason: "no driver", Cause: types.CauseDriverGone, Of: types.OfVF},
		},
	}
	rest := withoutQuarantined(snapshot, map[string]string{"d1": "why", "b": "why"})
	require.Equal(t, snapshot.Devices[:1], rest.Devices)
	require.Equal(t, []types.Skipped{snapshot.Skipped[0], {Device: "b", Reason: "no driver"}, {Device: "d1", Reason: "quarantined: why"}}, rest.Skipped)
	require.Equal(t, types.CauseDriverGone, snapshot.Skipped[1].Cause, "the manager's snapshot must not be modified")
}

func TestCheckedDeviceIsUnpublished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := statedb.New()
		devices, err := tables.NewDeviceTable(db)
		require.NoError(t, err)
		allocations, err := tables.NewAllocationTable(db)
		require.NoError(t, err)
		reports, err := NewReportTable(db)
		require.NoError(t, err)
		r := &Runner{
			Kind: device.Kind{Type: types.DeviceManagerTypeSRIOV}, Checked: &concurrency.Watchable[[]string]{},
			Inventory:  New(slog.New(slog.DiscardHandler), db, devices, reports, allocations),
			Quarantine: func() (map[string]string, <-chan struct{}) { return nil, nil },
		}
		snapshots := make(chan types.Snapshot)
		all := discoverytest.Devices(r.Type, "d", 2)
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
		r.Checked.Set([]string{"d1", "of-another-manager"})
		expect(1, checked)
		r.Checked.Set(nil)
		expect(2)

		// A scan that misses the interface during the check must not publish the device with a taint.
		r.Checked.Set([]string{"d1"})
		snapshots <- types.Snapshot{Devices: all[:1], Skipped: []types.Skipped{{Device: "d1", Cause: types.CauseLinkMissing}}}
		expect(1, checked)
	})
}

const receiveTimeout = 20 * time.Second

// receive returns the next value from the channel, and fails the test on a timeout.
func receive[T any](t *testing.T, from <-chan T) T {
	t.Helper()
	select {
	case v := <-from:
		return v
	case <-time.After(receiveTimeout):
		t.Fatal("timed out waiting for a value")
		panic("unreachable")
	}
}
