// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Check reports the injected drift until the device is set up again.
func (w *fakeNode) Check(_ context.Context, rows []*tables.DRAAllocation) []error {
	w.write().Abort()
	w.mu.Lock()
	errs := make([]error, len(rows))
	for i, row := range rows {
		errs[i] = w.fail["check "+row.DeviceName]
	}
	w.mu.Unlock()
	if w.afterCheck != nil {
		w.afterCheck()
	}
	return errs
}

func (w *fakeNode) Examine(ctx context.Context, rows []*tables.DRAAllocation) []drift.Finding {
	return examineBy(ctx, w, rows)
}

// examineBy finds only the drift that Check reports.
func examineBy(ctx context.Context, d Devices, rows []*tables.DRAAllocation) (findings []drift.Finding) {
	if len(rows) == 0 {
		return nil
	}
	for _, err := range d.Check(ctx, rows) {
		findings = append(findings, drift.Finding{Drift: err})
	}
	return findings
}

// remake simulates a change of the VF count: the VF is on the host, with a new link and no VLAN.
func (w *fakeNode) remake(vf fakeDevice) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.made++
	w.place[vf.ID] = ""
	w.fail["check "+vf.Name] = types.WrongVLANError{Reason: "the PF has it with no VLAN"}
}

// change simulates an outside change to a device's settings.
func (w *fakeNode) change(device string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fail["check "+device] = errors.New("the PF has it in VLAN 6")
}

// none lists the sandboxes of a node that has none.
func none(kubetypes.UID) ([]types.Sandbox, error) { return nil, nil }

// sandboxesOf lists sandboxes as the NRI hooks do.
func sandboxesOf(all ...types.Sandbox) func(kubetypes.UID) []types.Sandbox {
	return func(pod kubetypes.UID) (list []types.Sandbox) {
		for _, s := range all {
			if s.PodUID == pod {
				list = append(list, s)
			}
		}
		return list
	}
}

// The VLAN is set before the link is moved, also in a late attach. If the VLAN cannot be set, the link stays out of the
// pod.
func TestDriftIsRepairedBeforeAttach(t *testing.T) {
	pod := newSandbox("pod", "s1")
	for name, attach := range map[string]func(*fixture){
		"hook":  func(f *fixture) { _ = f.AttachFor(t.Context(), pod, Caller{}) },
		"late":  func(f *fixture) { f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {}) },
		"retry": func(f *fixture) { f.scanAndRepair(t.Context(), sandboxesOf(pod)) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			vf := f.prepareVF("vf", "0000:03:00.1")
			f.node.change("vf")
			f.node.fail["setup vf"] = errors.New("PF is busy")
			attach(f)
			f.at(vf, "", "")
			require.Equal(t, "reason Failed: set the device up again, since the PF has it in VLAN 6: PF is busy", f.row("vf").Error)
			require.False(t, f.InPlace("pod", "s1"))

			delete(f.node.fail, "setup vf")
			f.node.takeCalls()
			attach(f)
			f.at(vf, pod.NetNS, "s1")
			require.Empty(t, f.row("vf").Error)
			require.Equal(t, []string{"setup vf", "attach vf"}, f.node.takeCalls())
		})
	}
}

// The executor moves only the link that existed when it checked the VF. It first checks and sets up a VF that was
// recreated since then. A VF that is recreated repeatedly stays out of the pod.
func TestRecreatedBeforeTheMove(t *testing.T) {
	former, pod := newSandbox("pod", "s0"), newSandbox("pod", "s1")
	for name, before := range map[string]func(f *fixture, vf fakeDevice){
		"on the host":     func(*fixture, fakeDevice) {},
		"in a former one": func(f *fixture, _ fakeDevice) { require.NoError(t, f.AttachFor(t.Context(), former, Caller{})) },
		"in a third one":  func(f *fixture, vf fakeDevice) { f.node.put(vf.ID, "elsewhere") },
		"in the sandbox":  func(f *fixture, vf fakeDevice) { f.node.put(vf.ID, pod.NetNS) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			vf := f.prepareVF("vf", "0000:03:00.1")
			before(f, vf)
			once := sync.OnceFunc(func() { f.node.remake(vf) })
			f.node.afterCheck = once
			require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
			f.at(vf, pod.NetNS, "s1")
			require.NoError(t, f.node.fail["check vf"], "it entered the pod without being set up")

			f = newFixture(t)
			vf = f.prepareVF("vf", "0000:03:00.1")
			before(f, vf)
			f.node.afterCheck = func() { f.node.remake(vf) }
			require.ErrorContains(t, f.AttachFor(t.Context(), pod, Caller{}), "its link was replaced")
			f.at(vf, "", "")
		})
	}
}

// The executor reverts outside changes to a pod's device. If it cannot, it records the error in the row and reports it
// once.
func TestRepairDrift(t *testing.T) {
	f := newFixture(t)
	var log bytes.Buffer
	f.log = slog.New(slog.NewTextHandler(&log, nil))
	vf := f.prepareVF("vf", "0000:03:00.1")
	f.prepare("other", "waiting", 7)
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.node.takeCalls()
	ensure := func() { f.scanAndRepair(t.Context(), sandboxesOf(pod)) }

	f.insert(f.row("waiting").With(func(r *tables.DRAAllocation) { r.Error = "attach: the name is taken" }))
	before := f.rows()
	ensure()
	require.Empty(t, f.node.takeCalls(), "nothing has changed")
	require.Equal(t, before, f.rows())

	f.node.change("vf")
	f.node.change("waiting")
	log.Reset()
	ensure()
	require.ElementsMatch(t, []string{"setup vf", "setup waiting"}, f.node.takeCalls())
	f.at(vf, pod.NetNS, "s1")
	require.Equal(t, 2, strings.Count(log.String(), "was set up again"), log.String())
	require.Contains(t, log.String(), `reason="the PF has it in VLAN 6"`)

	f.node.change("vf")
	f.node.change("waiting")
	f.node.fail["setup vf"], f.node.fail["setup waiting"] = errors.New("refused"), errors.New("refused")
	log.Reset()
	for range 3 {
		ensure()
		for _, device := range []string{"vf", "waiting"} {
			require.Equal(t, "Failed", f.row(device).Summary())
			require.Contains(t, f.row(device).Error, "refused")
		}
	}
	f.at(vf, pod.NetNS, "s1")
	require.Equal(t, 2, strings.Count(log.String(), "level=ERROR"), log.String())
	delete(f.node.fail, "setup vf")
	ensure()
	require.Equal(t, "Attached", f.row("vf").Summary())

	delete(f.node.fail, "setup waiting")
	f.node.end(f.row("waiting").PreparedDevice.Link())
	ensure()
	require.Empty(t, f.row("waiting").Error)
	require.Equal(t, 107, f.row("waiting").PreparedDevice.Link().Index, "what Setup returned is in the row")
	require.Equal(t, 107, f.node.notedIndex, "and in the journal")
}

// A device that sends into another tenant's network and cannot be corrected is removed from its pod, wherever the pod
// keeps it. The device is attached again after a correction succeeds.
func TestUnrepairableDeviceIsDetached(t *testing.T) {
	pod := newSandbox("pod", "s1")
	for name, tt := range map[string]struct {
		// before changes the link or the agent before the repair.
		before func(f *fixture, vf fakeDevice)
		ensure func(f *fixture)
	}{
		"in its pod": {ensure: func(f *fixture) { f.scanAndRepair(t.Context(), sandboxesOf(pod)) }},
		"moved on": {
			before: func(f *fixture, vf fakeDevice) {
				f.node.put(vf.ID, "nested")
				f.scanAndRepair(t.Context(), sandboxesOf(pod))
				require.Equal(t, "Moved", f.row("vf").Summary())
			},
			ensure: func(f *fixture) { f.scanAndRepair(t.Context(), sandboxesOf(pod)) },
		},
		"after a restart": {
			before: func(f *fixture, _ fakeDevice) {
				f.insert(f.row("vf").With(func(r *tables.DRAAllocation) { r.Attachment = nil }))
			},
			ensure: func(f *fixture) { f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {}) },
		},
		"in a former sandbox": {
			before: func(f *fixture, vf fakeDevice) {
				f.node.put(vf.ID, "/run/netns/s0")
				f.insert(f.row("vf").With(func(r *tables.DRAAllocation) {
					r.Attachment = &types.Attachment{SandboxID: "s0", NetNS: "/run/netns/s0"}
				}))
			},
			ensure: func(f *fixture) { _ = f.AttachFor(t.Context(), pod, Caller{}) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			vf := f.prepareVF("vf", "0000:03:00.1")
			require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
			if tt.before != nil {
				tt.before(f, vf)
			}
			wrongVLAN := types.WrongVLANError{Reason: "the PF has it in VLAN 6"}
			f.node.fail["check vf"], f.node.fail["setup vf"] = wrongVLAN, errors.New("refused")
			f.node.takeCalls()
			tt.ensure(f)
			f.at(vf, "", "")
			require.Equal(t, "reason Failed: set the device up again, since the PF has it in VLAN 6: refused", f.row("vf").Error)
			require.Equal(t, 1, strings.Count(strings.Join(f.node.takeCalls(), " "), "detach vf"))
			require.Empty(t, f.node.gates)
			require.Len(t, f.node.events, 1)
			require.Contains(t, f.node.events[0], "DeviceExpelled")
			require.ErrorContains(t, f.AttachFor(t.Context(), pod, Caller{}), "refused", "containers do not start")

			for range 2 {
				f.scanAndRepair(t.Context(), sandboxesOf(pod))
			}
			require.NotContains(t, f.node.takeCalls(), "detach vf", "once is enough")
			require.Len(t, f.node.events, 1)
			delete(f.node.fail, "setup vf")
			f.scanAndRepair(t.Context(), sandboxesOf(pod))
			f.at(vf, pod.NetNS, "s1")
			require.Empty(t, f.row("vf").Error)
			require.NotEmpty(t, f.node.gates)
		})
	}
}

// A device with a userspace driver cannot be taken out of its pod. New containers are blocked, and the pod gets an
// event.
func TestUnrepairableDeviceWithoutLink(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "vfio", -1)
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	require.NotEmpty(t, f.node.gates)
	f.node.fail["check vfio"], f.node.fail["setup vfio"] = types.WrongVLANError{Reason: "the PF has it in VLAN 6"}, errors.New("refused")
	for range 2 {
		f.scanAndRepair(t.Context(), sandboxesOf(pod))
		require.Contains(t, f.row("vfio").Error, "refused; the device has no interface that could be taken out of the pod; to fix it: delete the pod")
		require.NotNil(t, f.row("vfio").Attachment)
		require.Empty(t, f.node.gates)
	}
	require.Equal(t, []string{"pod DeviceAstray"}, f.node.events)
	delete(f.node.fail, "setup vfio")
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Empty(t, f.row("vfio").Error)
	require.NotEmpty(t, f.node.gates)
}

// The link of a recreated VF is on the host, although its recorded attachment is in the pod.
func TestRepairAttachesAgain(t *testing.T) {
	f := newFixture(t)
	vf := f.prepareVF("vf", "0000:03:00.1")
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.node.takeCalls()

	f.node.put(vf.ID, "")
	f.node.change("vf")
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Equal(t, []string{"setup vf", "detach vf", "attach vf"}, f.node.takeCalls())
	f.at(vf, pod.NetNS, "s1")
	require.True(t, f.row("vf").Attachment.Again)

	// While the device is missing, it does not count as attached.
	f.node.end(vf.ID)
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Contains(t, f.row("vf").Error, "the device is lost")
	require.Nil(t, f.row("vf").Attachment)
	f.node.put(vf.ID, "")
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	f.at(vf, pod.NetNS, "s1")
	require.True(t, f.row("vf").Attachment.Again)
	require.Empty(t, f.row("vf").Error)
	f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
	require.True(t, f.row("vf").Attachment.Again)

	// A link that the pod moved to another network namespace stays there.
	f.node.put(vf.ID, "nested")
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Equal(t, "Moved", f.row("vf").Summary())
	f.node.takeCalls()
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Empty(t, f.node.takeCalls())

	require.NoError(t, f.Detach(t.Context(), pod))
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s2"), Caller{}))
	require.False(t, f.row("vf").Attachment.Again, "a sandbox that it was not in before")
}

// A sandbox that stops while the repair waits does not get its devices back. A device that is being released is left
// alone.
func TestRepairSkipsStoppedAndReleasing(t *testing.T) {
	f := newFixture(t)
	vf := f.prepareVF("vf", "0000:03:00.1")
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.node.put(vf.ID, "")
	f.node.takeCalls()
	f.scanAndRepair(t.Context(), sandboxesOf())
	require.Empty(t, f.node.takeCalls())

	require.NoError(t, f.Detach(t.Context(), pod))
	f.node.change("vf")
	f.node.takeCalls()
	f.insert(f.row("vf").With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease); r.Error = "free: no" }))
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
	require.Empty(t, f.node.takeCalls())
	f.at(vf, "", "")
}

// fakeChecker counts its calls.
type fakeChecker struct{ asked int }

func (c *fakeChecker) Check(_ context.Context, devices []types.Prepared) []error {
	c.asked++
	errs := make([]error, len(devices))
	for i, p := range devices {
		errs[i] = errors.New(p.Device.IfName())
	}
	return errs
}

// The executor retries the detach of a link that did not return to the host when its sandbox stopped. The claim's next
// pod then need not wait for kubelet, which does not unprepare the claim while it knows of that pod.
func TestRepairRetriesDetach(t *testing.T) {
	f := newFixture(t)
	vf := f.prepareVF("vf", "0000:03:00.1")
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.node.fail["detach vf"] = errors.New("busy")
	require.Error(t, f.Detach(t.Context(), pod))
	f.scanAndRepair(t.Context(), sandboxesOf())
	f.at(vf, pod.NetNS, "s1")
	require.Equal(t, "reason Failed: busy", f.row("vf").Error)

	delete(f.node.fail, "detach vf")
	f.scanAndRepair(t.Context(), sandboxesOf())
	f.at(vf, "", "")
	require.Empty(t, f.row("vf").Error)
}

// A sandbox may stop without an event. Its devices still return to the host, so that the claim can be released or
// reassigned. A sandbox whose namespace is not visible keeps its devices.
func TestSandboxStopsWithoutEvent(t *testing.T) {
	f := newFixture(t)
	vf := f.prepareVF("vf", "0000:03:00.1")
	dummy := f.prepare("pod", "dummy", 7)
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.node.gone[pod.NetNS] = true
	f.node.put(vf.ID, "nobody knows")
	f.node.put(dummy.ID, "nobody knows")
	f.node.takeCalls()
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Empty(t, f.node.takeCalls())

	f.node.put(vf.ID, "") // as the kernel does
	f.node.end(dummy.ID)
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.ElementsMatch(t, []string{"detach vf", "detach dummy"}, f.node.takeCalls())
	for _, device := range []string{"vf", "dummy"} {
		require.Nil(t, f.row(device).Attachment)
		require.Empty(t, f.row(device).Error)
	}
	require.Empty(t, f.node.gates)
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Empty(t, f.node.takeCalls(), "once")
}

// Each device manager is called once, with its own devices.
func TestHostChecksByManager(t *testing.T) {
	checker := &fakeChecker{}
	o := NewHost(HostParams{Checkers: map[types.DeviceManagerType]DriftChecker{types.DeviceManagerTypeSRIOV: checker}})
	row := func(manager types.DeviceManagerType, name string) *tables.DRAAllocation {
		return &tables.DRAAllocation{Manager: manager, DeviceName: name, PreparedDevice: fakeDevice{Name: name}}
	}
	errs := o.Check(t.Context(), []*tables.DRAAllocation{
		row(types.DeviceManagerTypeSRIOV, "a"), row(types.DeviceManagerTypeDummy, "b"), row(types.DeviceManagerTypeSRIOV, "c"),
	})
	require.EqualError(t, errs[0], "a")
	require.NoError(t, errs[1])
	require.EqualError(t, errs[2], "c")
	require.Equal(t, 1, checker.asked)
	require.Equal(t, []error{nil}, o.Check(t.Context(), []*tables.DRAAllocation{row(types.DeviceManagerTypeDummy, "b")}))
	require.Equal(t, 1, checker.asked)
}

// The kernel deletes subinterfaces together with their parent. The device reports an error while the parent is missing,
// and the pod gets a new link afterwards.
func TestSubinterfaceDeletedWithItsParent(t *testing.T) {
	f := newFixture(t)
	row, dev := f.newRow("pod", "nic-0", 1)
	dev.Of = "nic"
	f.insert(row.With(func(r *tables.DRAAllocation) { r.PreparedDevice = dev }))
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	pod.Populated = true
	sandboxes := func(kubetypes.UID) []types.Sandbox { return []types.Sandbox{pod} }

	f.node.end(dev.ID)
	f.node.fail["setup nic-0"] = errors.New("there is no such interface")
	f.scanAndRepair(t.Context(), sandboxes)
	require.Contains(t, f.row("nic-0").Error, "there is no such interface")
	require.Empty(t, f.gate("pod"))

	delete(f.node.fail, "setup nic-0")
	f.scanAndRepair(t.Context(), sandboxes)
	f.at(f.row("nic-0").PreparedDevice.(fakeDevice), pod.NetNS, "s1")
	require.NotEmpty(t, f.gate("pod"))
}
