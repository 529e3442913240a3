// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// setFaults sets a device's health conditions. With no causes, the device is healthy.
func setFaults(tb testing.TB, db *statedb.DB, table statedb.RWTable[*tables.DeviceHealth], device string, causes ...types.Cause) {
	tb.Helper()
	txn := db.WriteTxn(table)
	defer txn.Commit()
	row := &tables.DeviceHealth{Device: device}
	for _, cause := range causes {
		row.Faults = append(row.Faults, tables.DeviceFault{Fault: types.Fault{Cause: cause, Of: types.OfPF, Message: "message"}})
	}
	if len(causes) == 0 {
		_, _, err := table.Delete(txn, row)
		require.NoError(tb, err)
		return
	}
	_, _, err := table.Insert(txn, row)
	require.NoError(tb, err)
}

// published returns the devices of all slices with their taints.
func (f *fixture) published() map[string]string {
	list, err := f.client.ResourceV1().ResourceSlices().List(context.Background(), metav1.ListOptions{})
	require.NoError(f.t, err)
	published := map[string]string{}
	for _, s := range list.Items {
		for _, d := range s.Spec.Devices {
			published[d.Name] = ""
			for _, t := range d.Taints {
				published[d.Name] += fmt.Sprintf("%s=%s:%s ", t.Key, t.Value, t.Effect)
			}
		}
	}
	return published
}

func (f *fixture) waitPublished(want map[string]string) {
	f.t.Helper()
	require.Eventually(f.t, func() bool { return fmt.Sprint(f.published()) == fmt.Sprint(want) }, maxWait, 10*time.Millisecond,
		"want %v; log:\n%s", want, f.log)
}

// An unhealthy device has a taint until it recovers.
func TestFaultsAreTaints(t *testing.T) {
	f := newFixture(t, fakeClaims{}, nil)
	f.publishing()
	f.waitPublished(map[string]string{"dummy0": "", "dummy1": ""})
	setFaults(t, f.db, f.faults, "dummy1", types.CauseNoCarrier, types.CauseQuarantined)
	f.waitPublished(map[string]string{"dummy0": "", "dummy1": "networkdriver.cilium.io/no-carrier=pf:NoSchedule "})
	evicting := []v2alpha1.CiliumNetworkDriverDevicePoolConfig{everything[0]}
	evicting[0].FaultEffect = v2alpha1.FaultEffectNoExecute
	f.SetPools(evicting)
	f.waitPublished(map[string]string{"dummy0": "", "dummy1": "networkdriver.cilium.io/no-carrier=pf:NoExecute "})
	setFaults(t, f.db, f.faults, "dummy1")
	f.waitPublished(map[string]string{"dummy0": "", "dummy1": ""})
}

// A prepared device that has disappeared stays published with its taint, as long as there is a pod to evict.
func TestVanishedDeviceEvictsItsPod(t *testing.T) {
	f := newFixture(t, fakeClaims{}, nil)
	f.publishing()
	evicting := []v2alpha1.CiliumNetworkDriverDevicePoolConfig{everything[0]}
	evicting[0].FaultEffect = v2alpha1.FaultEffectNoExecute
	f.SetPools(evicting)
	row := &tables.DRAAllocation{Pool: evicting[0].PoolName, DeviceName: "lost",
		PreparedDevice: &discoverytest.FakeDevice{Name: "lost"}}
	txn := f.db.WriteTxn(f.allocations)
	_, _, err := f.allocations.Insert(txn, row)
	require.NoError(t, err)
	txn.Commit()
	setFaults(t, f.db, f.faults, "lost", types.CauseLinkMissing)
	f.waitPublished(map[string]string{"dummy0": "", "dummy1": "", "lost": "networkdriver.cilium.io/link-missing=pf:NoExecute "})
	txn = f.db.WriteTxn(f.allocations)
	require.NoError(t, f.allocations.DeleteAll(txn))
	txn.Commit()
	f.waitPublished(map[string]string{"dummy0": "", "dummy1": ""})
}

// If the API server stores no taints, an unusable device is unpublished and a degraded one stays. That is not a
// publication problem.
func TestTaintsNotSupported(t *testing.T) {
	f := newFixture(t, fakeClaims{}, nil)
	f.client.PrependReactor("update", "resourceslices", func(action clienttesting.Action) (bool, runtime.Object, error) {
		slice := action.(clienttesting.UpdateAction).GetObject().(*resourceapi.ResourceSlice).DeepCopy()
		for i := range slice.Spec.Devices {
			slice.Spec.Devices[i].Taints = nil
		}
		return true, slice, f.client.Tracker().Update(resourceapi.SchemeGroupVersion.WithResource("resourceslices"), slice, "")
	})
	f.publishing()
	f.waitPublished(map[string]string{"dummy0": "", "dummy1": ""})
	setFaults(t, f.db, f.faults, "dummy0", types.CauseNoCarrier)
	require.Eventually(t, func() bool { return f.log.Count("does not store device taints") == 1 }, maxWait, 10*time.Millisecond)
	setFaults(t, f.db, f.faults, "dummy1", types.CauseDriverGone)
	f.waitPublished(map[string]string{"dummy0": ""})
	state, _ := f.State()
	require.Nil(t, state.PublicationProblem)
	setFaults(t, f.db, f.faults, "dummy1")
	f.waitPublished(map[string]string{"dummy0": "", "dummy1": ""})
}

// Flapping health causes at most one publication every two seconds.
func TestHealthChangesAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := statedb.New()
		table, err := tables.NewHealthTable(db)
		require.NoError(t, err)
		p := &publisher{db: db, faults: table, describer: pools.NewDescriber(testNode)}
		publishedFaults := p.faultsToPublish(db.ReadTxn(), statedb.NewWatchSet())
		changes := 0
		for i := range 600 {
			time.Sleep(100 * time.Millisecond)
			setFaults(t, db, table, fmt.Sprint("d", i), types.CauseNoCarrier)
			if now := p.faultsToPublish(db.ReadTxn(), statedb.NewWatchSet()); len(now) != len(publishedFaults) {
				publishedFaults = now
				changes = changes + 1
			}
		}
		require.Equal(t, 30, changes, "in a minute")

		// The watch set fires when a delayed change is due.
		setFaults(t, db, table, "e", types.CauseNoCarrier)
		for {
			watch := statedb.NewWatchSet()
			if p.faultsToPublish(db.ReadTxn(), watch)["e"] != nil {
				break
			}
			_, err := watch.Wait(t.Context(), 0)
			require.NoError(t, err)
		}
	})
}

// fakeHealth is a health checker that returns the configured errors.
type fakeHealth struct {
	mu      sync.Mutex // guards the fields below
	checks  int
	unknown map[string]error
	err     error
}

func (l *fakeHealth) Look(context.Context) (map[string]error, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checks++
	return l.unknown, l.err
}

func (l *fakeHealth) fail(unknown map[string]error, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unknown = unknown
	l.err = err
}

func (l *fakeHealth) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.checks
}

// Kubelet gets a report immediately, after each change, and before its last report expires. It gets none if the check
// failed.
func TestHealthReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := statedb.New()
		allocations, err := tables.NewAllocationTable(db)
		require.NoError(t, err)
		faults, err := tables.NewHealthTable(db)
		require.NoError(t, err)
		txn := db.WriteTxn(allocations)
		for _, name := range []string{"b", "a"} {
			row := &tables.DRAAllocation{DeviceName: name, Pool: "fast",
				PreparedDevice: &discoverytest.FakeDevice{Name: name}}
			_, _, err := allocations.Insert(txn, row)
			require.NoError(t, err)
		}
		txn.Commit()
		health := &fakeHealth{}
		plugin := &kubeletPlugin{reporter: newReporter(Params{DB: db, Allocations: allocations, Faults: faults, Health: health, Config: Config{NodeName: testNode}})}
		reports := make(chan kubeletplugin.DeviceHealthReport)
		done := make(chan error)
		ctx, cancel := context.WithCancel(t.Context())
		go func() { done <- plugin.WatchHealthStatus(ctx, reports) }()
		next := func() (report kubeletplugin.DeviceHealthReport, after time.Duration) {
			start := time.Now()
			report = <-reports
			for i := range report.Devices {
				require.WithinDuration(t, time.Now(), report.Devices[i].LastUpdated, time.Second)
				report.Devices[i].LastUpdated = time.Time{}
			}
			return report, time.Since(start)
		}
		a := kubeletplugin.DeviceHealth{PoolName: testNode + "/fast", DeviceName: "a", Health: kubeletplugin.HealthStatusHealthy}
		b := kubeletplugin.DeviceHealth{PoolName: testNode + "/fast", DeviceName: "b", Health: kubeletplugin.HealthStatusHealthy}
		report, _ := next()
		require.Equal(t, []kubeletplugin.DeviceHealth{a, b}, report.Devices)
		setFaults(t, db, faults, "unprepared", types.CauseNoCarrier) // this changes no report
		report, after := next()
		require.Equal(t, []kubeletplugin.DeviceHealth{a, b}, report.Devices)
		require.Equal(t, reportInterval, after)

		time.Sleep(2 * reportPause)
		setFaults(t, db, faults, "a", types.CauseNoCarrier)
		a.Health = kubeletplugin.HealthStatusUnhealthy
		a.Message = "message"
		report, after = next()
		require.Equal(t, []kubeletplugin.DeviceHealth{a, b}, report.Devices)
		require.LessOrEqual(t, after, debounceTime)
		require.Equal(t, 2, health.count(), "a change does not query the kernel")

		health.fail(map[string]error{"b": errors.New("its PF does not answer")}, nil)
		b.Health = kubeletplugin.HealthStatusUnknown
		b.Message = "its PF does not answer"
		report, _ = next()
		require.Equal(t, []kubeletplugin.DeviceHealth{a, b}, report.Devices)

		health.fail(nil, errors.New("boom"))
		select {
		case <-reports:
			t.Error("a report was sent although the check failed")
		case <-time.After(time.Minute):
		}
		require.GreaterOrEqual(t, health.count(), 4)
		cancel()
		require.NoError(t, <-done)
	})
}

// Missing health reports do not count as a failure of the server.
func TestStaleReports(t *testing.T) {
	f := newFixture(t, fakeClaims{}, nil)
	p := newKubeletPlugin(f.Driver.log, testDriver, fakeClaims{}, nil, noMetadata{}, fakeRuntime{})
	p.HandleError(t.Context(), fmt.Errorf("none: %w", kubeletplugin.ErrRecoverable), "stale")
	require.Empty(t, p.failed)
	require.Equal(t, 1, f.log.Count("Cannot report device health to kubelet"))
}
