// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/discovery/discoverytest"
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
	reports, err := discovery.NewReportTable(db)
	require.NoError(t, err)
	log := slog.New(slog.DiscardHandler)
	configs := &concurrency.Watchable[*v2alpha1.CiliumNetworkDriverDeviceManagerConfig]{}
	m := &scripted{runs: make(chan func(context.Context, func(types.Snapshot)) error)}
	made := make(chan any, 10)
	r := &managerRunner{
		log: log, supervisor: newSupervisor(log), configs: configs, checked: &concurrency.Watchable[[]string]{},
		inventory: discovery.New(log, db, devices, reports, allocations),
		Kind: device.NewKind(types.DeviceManagerTypeDummy,
			func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *v2alpha1.DummyDeviceManagerConfig {
				return all.Dummy
			}, nil),
		quarantine: func() (map[string]string, <-chan struct{}) { return nil, nil },
		make:       func(config any) device.Manager { made <- config; return device.FromManager(m) },
	}
	r.inventory.Expect(types.DeviceManagerTypeDummy)
	_, initialized := devices.Initialized(db.ReadTxn())
	count := func(n int32) *v2alpha1.CiliumNetworkDriverDeviceManagerConfig {
		return &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{Dummy: &v2alpha1.DummyDeviceManagerConfig{Count: n}}
	}

	ctx, cancel := context.WithCancel(t.Context())
	_, health := cell.NewSimpleHealth()
	var running sync.WaitGroup
	running.Go(func() { r.run(ctx, health) })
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
	require.ErrorContains(t, r.supervisor.failure("device-manager-dummy").err, "sysfs is missing")
	require.Equal(t, cell.StatusDegraded, health.Level)
	require.Empty(t, made, "the same manager is restarted")

	// An equal configuration changes nothing. A different one creates a new manager and clears the failure.
	configs.Set(count(1))
	configs.Set(count(2))
	require.Equal(t, count(2).Dummy, receive(t, made))
	require.Nil(t, r.supervisor.failure("device-manager-dummy"))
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

// A restart of the agent would not repair a device manager, and would interrupt the others.
func TestFailingManagerKeepsTheAgentAlive(t *testing.T) {
	require.False(t, restartHelps(managerJobName("any")))
	require.True(t, restartHelps(restoreJob))
}
