// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// world fakes the monitor's inputs and records its outputs.
type world struct {
	t           *testing.T
	db          *statedb.DB
	faults      statedb.RWTable[*tables.DeviceHealth]
	allocations statedb.RWTable[*tables.DRAAllocation]
	inventory   *discovery.Inventory
	room        *Monitor
	log         bytes.Buffer
	events      chan struct{} // link events

	mu sync.Mutex // guards the fields below
	// seen is the manager's result for every device. If err is set, the manager fails instead.
	seen map[string][]types.Fault
	err  error
	// looks counts the calls to the manager, by whether they asked for fresh data.
	looks map[bool]int
	// dark lists the devices without a carrier in their pods.
	dark []string
	// quarantined are the quarantined devices.
	quarantined map[string]string
	told        []string
}

func (w *world) Examine(_ context.Context, devices []types.Prepared, fresh bool) ([][]types.Fault, []error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.looks[fresh]++
	faults := make([][]types.Fault, len(devices))
	for i, d := range devices {
		faults[i] = w.seen[d.Device.IfName()]
	}
	return faults, slices.Repeat([]error{w.err}, len(devices))
}

func (w *world) FailedLinks(rows []*tables.DRAAllocation) (failed []FailedLink, _ error) {
	w.with(func() {
		for _, row := range rows {
			if slices.Contains(w.dark, row.DeviceName) {
				failed = append(failed, FailedLink{row, errNoCarrier})
			}
		}
	})
	return failed, nil
}

func (w *world) WatchLinks(ctx context.Context, notify func()) error {
	notify()
	for {
		select {
		case <-w.events:
			notify()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (w *world) Unhealthy(row *tables.DRAAllocation, message string) {
	w.with(func() { w.told = append(w.told, row.Pod()+": "+message) })
}

func (w *world) Healthy(row *tables.DRAAllocation, message string) { w.Unhealthy(row, message) }

// refresh examines the devices and returns those whose health is unknown.
func (w *world) refresh() map[string]error {
	unknown, err := w.room.Look(w.t.Context())
	require.NoError(w.t, err)
	return unknown
}

// with reads or changes the fake while a monitor is running.
func (w *world) with(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// observe changes the manager's result and sends a link event.
func (w *world) observe(device string, faults ...types.Fault) {
	w.with(func() { w.seen[device] = faults })
	w.events <- struct{}{}
}

// causes returns the causes in the table, once all immediate work is done.
func (w *world) causes() map[string][]string {
	synctest.Wait()
	causes := map[string][]string{}
	for row := range w.faults.All(w.db.ReadTxn()) {
		causes[row.Device] = row.Causes()
	}
	return causes
}

func newWorld(t *testing.T, names ...string) *world {
	w := &world{t: t, db: statedb.New(), seen: map[string][]types.Fault{}, events: make(chan struct{}), looks: map[bool]int{}}
	devices, err := tables.NewDeviceTable(w.db)
	require.NoError(t, err)
	w.allocations, err = tables.NewAllocationTable(w.db)
	require.NoError(t, err)
	w.faults, err = tables.NewHealthTable(w.db)
	require.NoError(t, err)
	reports, err := discovery.NewReportTable(w.db)
	require.NoError(t, err)
	log := slog.New(slog.NewTextHandler(&w.log, nil))
	w.inventory = discovery.New(log, w.db, devices, reports, w.allocations)
	w.room = New(fakenode.Complete(Params{
		Logger: log, DB: w.db, Table: w.faults, Devices: devices, Allocations: w.allocations, Reports: reports,
		Examiners: map[types.DeviceManagerType]types.Examiner{types.DeviceManagerTypeSRIOV: w}, Pods: w,
		Quarantine: func() (quarantined map[string]string, changed <-chan struct{}) {
			w.with(func() { quarantined = w.quarantined })
			return quarantined, nil
		},
		Events: w, Metrics: NewMetrics(),
	}))
	w.publish(names)
	w.inventory.Expect(types.DeviceManagerTypeSRIOV)
	return w
}

func (w *world) publish(names []string, skipped ...types.Skipped) {
	s := types.Snapshot{Skipped: skipped}
	for _, name := range names {
		s.Devices = append(s.Devices, &discoverytest.FakeDevice{Name: name, Manager: types.DeviceManagerTypeSRIOV})
	}
	w.inventory.Publish(types.DeviceManagerTypeSRIOV, s)
}

// allocate gives a pod the device.
func (w *world) allocate(name, rowError string) {
	txn := w.db.WriteTxn(w.allocations)
	_, _, err := w.allocations.Insert(txn, &tables.DRAAllocation{
		DeviceName: name, Manager: types.DeviceManagerTypeSRIOV, Pool: "pool", ClaimNamespace: "ns", PodName: "pod", Error: rowError,
		PreparedDevice: &discoverytest.FakeDevice{Name: name, Manager: types.DeviceManagerTypeSRIOV},
		Attachment:     &types.Attachment{SandboxID: "s", IfName: "net1", IfIndex: 2},
	})
	require.NoError(w.t, err)
	txn.Commit()
}

// run runs the monitor for the rest of the test, in virtual time.
func (w *world) run() {
	ctx, cancel := context.WithCancel(w.t.Context())
	done := make(chan error)
	go func() { done <- w.room.Run(ctx) }()
	w.t.Cleanup(func() {
		cancel()
		require.NoError(w.t, <-done)
	})
	synctest.Wait()
}

// A lost carrier counts within two seconds of the event, and is cleared ten seconds after it returns. The pod gets an
// event for both. A flap is ignored.
func TestCarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		w.allocate("a", "")
		_, initialized := w.faults.Initialized(w.db.ReadTxn())
		w.run()
		<-initialized
		require.Empty(t, w.causes())

		told := func() (told []string) {
			w.with(func() { told = slices.Clone(w.told) })
			return told
		}
		lost := fault(types.CauseNoCarrier)
		w.observe("a", lost)
		time.Sleep(time.Second)
		w.observe("a")
		time.Sleep(time.Minute)
		require.Empty(t, w.causes())

		w.observe("a", lost)
		time.Sleep(2 * time.Second)
		require.Equal(t, map[string][]string{"a": {"NoCarrier"}}, w.causes())
		require.Equal(t, []string{"ns/pod: device a of pool pool: message of NoCarrier"}, told())
		require.NoError(t, testutil.CollectAndCompare(only{w.room.Metrics.unhealthy, "NoCarrier"}, bytes.NewBufferString(
			"# HELP cilium_networkdriver_unhealthy_devices Unhealthy devices, by cause. A device may have several.\n"+
				"# TYPE cilium_networkdriver_unhealthy_devices gauge\n"+
				"cilium_networkdriver_unhealthy_devices{cause=\"NoCarrier\"} 1\n")))
		w.observe("a")
		time.Sleep(9 * time.Second)
		require.Equal(t, map[string][]string{"a": {"NoCarrier"}}, w.causes())
		time.Sleep(2 * time.Second)
		require.Empty(t, w.causes())
		require.Len(t, told(), 2)
		require.Equal(t, "ns/pod: device a of pool pool is healthy again", told()[1])
	})
}

// only returns the gauge of one cause.
type only struct {
	*prometheus.GaugeVec
	cause string
}

func (o only) Collect(ch chan<- prometheus.Metric) { o.WithLabelValues(o.cause).Collect(ch) }

// Without events, devices are examined only every ten seconds. A call of Look gets a fresh result.
func TestLooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a")
		w.run()
		time.Sleep(time.Second)
		w.causes()
		looks := func() (looks map[bool]int) {
			w.with(func() { looks = maps.Clone(w.looks) })
			return looks
		}
		w.with(func() { clear(w.looks) })
		time.Sleep(time.Minute)
		w.causes()
		require.Equal(t, map[bool]int{true: 6}, looks())
		require.Empty(t, w.refresh())
		require.Equal(t, map[bool]int{true: 7}, looks())

		// If a device cannot be examined, its last state stays and the error is logged once.
		w.observe("a", fault(types.CausePFDown))
		time.Sleep(2 * time.Second)
		require.Equal(t, map[string][]string{"a": {"PFDown"}}, w.causes())
		w.with(func() { w.err = errors.New("boom") })
		w.observe("a")
		require.ErrorContains(t, w.refresh()["a"], "boom")
		time.Sleep(time.Minute)
		require.Equal(t, map[string][]string{"a": {"PFDown"}}, w.causes())
		require.Equal(t, 1, bytes.Count(w.log.Bytes(), []byte("Cannot check the health of devices")))
	})
}

// An interface that stays without a carrier in its pod makes the VF unhealthy, unless a condition of its PF explains
// that. The time that a link needs to come up is ignored.
func TestCarrierInPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b", "free")
		w.allocate("a", "")
		w.allocate("b", "")
		w.with(func() { w.dark = []string{"a"} })
		w.run()
		for range 3 { // extra calls of Look do not shorten the delay
			require.Empty(t, w.refresh())
		}
		require.Empty(t, w.causes())
		w.with(func() { w.dark = nil })
		time.Sleep(time.Minute)
		require.Empty(t, w.causes())

		w.with(func() { w.dark = []string{"a", "free"} })
		time.Sleep(2*examineInterval + 2*time.Second)
		require.Equal(t, map[string][]string{"a": {"NoCarrier"}}, w.causes())
		row, _, _ := w.faults.Get(w.db.ReadTxn(), tables.HealthByDevice("a"))
		require.Equal(t, types.OfVF, row.Faults[0].Of)
		require.Contains(t, row.Message(), "interface net1 has no carrier in the pod")

		w.observe("a", fault(types.CausePFDown))
		time.Sleep(recoveryDelay + 2*time.Second)
		require.Equal(t, map[string][]string{"a": {"PFDown"}}, w.causes())
		w.observe("a")
		w.with(func() { w.dark = nil })
		time.Sleep(recoveryDelay + examineInterval + time.Second)
		require.Empty(t, w.causes())
	})
}

// These devices are unhealthy too: skipped ones with a cause, prepared ones that disappeared, ones that keep failing,
// and quarantined ones.
func TestOtherCauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "driverless", "gone", "failing", "fine", "quarantined")
		for _, name := range []string{"driverless", "gone", "fine"} {
			w.allocate(name, "")
		}
		w.run()
		require.Empty(t, w.causes())
		w.with(func() { w.quarantined = map[string]string{"quarantined": "why"} })
		w.allocate("failing", "boom")
		w.publish([]string{"failing", "fine"},
			types.Skipped{Device: "driverless", Reason: "no driver", Cause: types.CauseDriverGone, Of: types.OfVF},
			types.Skipped{Device: "never offered", Reason: "no driver", Cause: types.CauseDriverGone, Of: types.OfVF},
			types.Skipped{Device: "quarantined", Reason: "quarantined: why"})
		time.Sleep(5 * time.Second)
		want := map[string][]string{"driverless": {"DriverGone"}, "gone": {"LinkMissing"}, "quarantined": {"Quarantined"}}
		require.Equal(t, want, w.causes())
		time.Sleep(30 * time.Second)
		want["failing"] = []string{"Failing"}
		require.Equal(t, want, w.causes())

		// A disabled manager reports no health conditions.
		w.with(func() { w.quarantined = nil })
		w.inventory.Withdraw(types.DeviceManagerTypeSRIOV)
		w.allocate("failing", "")
		time.Sleep(recoveryDelay + time.Second)
		require.Empty(t, w.causes())
	})
}

// A scan misses a device while its interface is recreated. That does not make the device unhealthy.
func TestMissingWhileReleasing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "renewed")
		w.allocate("renewed", "")
		txn := w.db.WriteTxn(w.allocations)
		row, _, _ := w.allocations.Get(txn, tables.AllocationsByDevice("renewed"))
		_, _, err := w.allocations.Insert(txn, row.With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease); r.Attachment = nil }))
		require.NoError(t, err)
		txn.Commit()
		w.run()
		w.publish(nil)
		time.Sleep(5 * time.Second)
		require.Empty(t, w.causes())
	})
}

// If a device has a condition when the agent starts, the table is initialized once that condition counts or disappears.
// Otherwise it is initialized at once. Conditions with a longer delay are not waited for.
func TestStartWithFault(t *testing.T) {
	for name, tt := range map[string]struct {
		faults []types.Fault
		over   bool
		want   map[string][]string
		wait   time.Duration
	}{
		"none":    {nil, false, map[string][]string{}, 0},
		"lasts":   {[]types.Fault{fault(types.CauseNoCarrier)}, false, map[string][]string{"a": {"NoCarrier"}}, debounceDelay},
		"flap":    {[]types.Fault{fault(types.CauseNoCarrier)}, true, map[string][]string{}, time.Second + batchDelay},
		"failing": {[]types.Fault{fault(types.CauseFailing)}, false, map[string][]string{}, debounceDelay},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, "a", "b")
				w.seen["a"] = tt.faults
				_, initialized := w.faults.Initialized(w.db.ReadTxn())
				start := time.Now()
				w.run()
				if tt.over {
					time.Sleep(time.Second)
					w.observe("a")
				}
				<-initialized
				require.Equal(t, tt.wait, time.Since(start))
				require.Equal(t, tt.want, w.causes())
			})
		})
	}
}

// share is a claim's link on the NIC "parent".
type share struct{ *discoverytest.FakeDevice }

func (share) Info() device.Info { return device.Info{ShareOf: "parent"} }

// A parent that was already unhealthy when the agent started never enters the inventory. Its subinterfaces are still
// reported as unhealthy.
func TestShareOfSkippedParent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.publish(nil, types.Skipped{Device: "parent", Cause: types.CauseNoCarrier, Of: types.OfPF})
		txn := w.db.WriteTxn(w.allocations)
		_, _, err := w.allocations.Insert(txn, &tables.DRAAllocation{DeviceName: "parent-0", PreparedDevice: share{}})
		require.NoError(t, err)
		txn.Commit()
		w.run()
		time.Sleep(2 * debounceDelay)
		require.Equal(t, map[string][]string{"parent-0": {"NoCarrier"}}, w.causes())
	})
}

// A share's VF that disappears is a fault of the PF only if no VF of that PF is left.
func TestVanishedVFOfShare(t *testing.T) {
	for want, left := range map[string][]types.Device{types.OfVF: {discoverytest.VF(0)}, types.OfPF: nil} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			vf := discoverytest.VF(1)
			w.inventory.Publish(types.DeviceManagerTypeSRIOV, types.Snapshot{Devices: left})
			txn := w.db.WriteTxn(w.allocations)
			_, _, err := w.allocations.Insert(txn, &tables.DRAAllocation{
				DeviceName: vf.Name, Manager: vf.Manager, PreparedDevice: vf, Config: types.DeviceConfig{PFShare: &types.PFShare{}},
			})
			require.NoError(t, err)
			txn.Commit()
			w.run()
			time.Sleep(time.Minute)
			h, _, found := w.faults.Get(w.db.ReadTxn(), tables.HealthByDevice(vf.Name))
			require.True(t, found)
			require.Equal(t, want, h.Faults[0].Of)
		})
	}
}

// A pod with another kind of device does not make the monitor query this manager's cards.
func TestOnlyAChangedManagerIsAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a")
		w.run()
		time.Sleep(time.Second)
		looksAfter := func(change func()) (looks int) {
			w.with(func() { clear(w.looks) })
			change()
			time.Sleep(2 * batchDelay)
			w.with(func() { looks = w.looks[false] })
			return looks
		}
		otherKind := func() {
			dummy := &discoverytest.FakeDevice{Name: "b", Manager: types.DeviceManagerTypeDummy}
			txn := w.db.WriteTxn(w.allocations)
			_, _, err := w.allocations.Insert(txn,
				&tables.DRAAllocation{DeviceName: dummy.Name, Manager: dummy.Manager, PreparedDevice: dummy})
			require.NoError(t, err)
			txn.Commit()
		}
		require.Zero(t, looksAfter(otherKind))
		require.Equal(t, 1, looksAfter(func() { w.allocate("a", "") }))
		require.Equal(t, 1, looksAfter(func() { w.publish([]string{"a", "c"}) }))
		require.Equal(t, 1, looksAfter(func() { w.publish([]string{"a", "c"}, types.Skipped{Device: "d", Reason: "why"}) }))
		require.Equal(t, 1, looksAfter(func() { w.observe("a") }))

		w.with(func() { w.err = errors.New("boom") })
		require.Equal(t, 1, looksAfter(func() { w.observe("a") }))
		require.Equal(t, 1, looksAfter(otherKind), "a failure is not an answer")
	})
}

func TestRestartRepeatsNoEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "shown", "changed")
		down := types.Fault{Cause: types.CausePFDown, Of: types.OfPF, Message: "down"}
		for name, former := range map[string]string{"shown": "PFDown", "changed": "NoCarrier"} {
			w.allocate(name, "")
			txn := w.db.WriteTxn(w.allocations)
			row, _, _ := w.allocations.Get(txn, tables.AllocationsByDevice(name))
			_, _, err := w.allocations.Insert(txn, row.With(func(r *tables.DRAAllocation) { r.FormerHealth = former }))
			require.NoError(t, err)
			txn.Commit()
			w.seen[name] = []types.Fault{down}
		}
		w.run()
		time.Sleep(rediscoveryTime)
		require.Len(t, w.causes(), 2)
		require.Len(t, w.told, 1)
		require.Contains(t, w.told[0], "device changed")

		w.observe("shown")
		time.Sleep(2 * recoveryDelay)
		w.observe("shown", down)
		time.Sleep(2 * debounceDelay)
		require.Len(t, w.causes(), 2)
		require.Len(t, w.told, 3, "the recovery and the next fault are news")
	})
}
