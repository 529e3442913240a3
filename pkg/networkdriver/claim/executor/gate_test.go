// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/gatehook"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// OpenGate records which containers may start.
func (w *fakeNode) OpenGate(g cdi.Gate) error {
	w.write().Abort()
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.fail["open "+string(g.Claim)]; err != nil {
		return err
	}
	w.gates[g.Claim] = g.Sandbox + " " + strings.Join(g.Requests, ",")
	w.opened = g
	return nil
}

func (w *fakeNode) Warn(s types.Sandbox, reason, _ string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, s.PodName+" "+reason)
}

// CloseGate must be called before the links leave the pod.
func (w *fakeNode) CloseGate(claim kubetypes.UID) {
	w.write().Abort()
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.gates, claim)
}

func (w *fakeNode) WasOpened(claim kubetypes.UID, sandbox string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.HasPrefix(w.gates[claim], sandbox+" ")
}

func (w *fakeNode) CloseOtherGates(claims []kubetypes.UID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for claim := range w.gates {
		if !slices.Contains(claims, claim) {
			delete(w.gates, claim)
		}
	}
}

func (w *fakeNode) ReadMarkers(environment, _ []string) []cdi.Marker {
	return cdi.MarkersIn(environment)
}

// gate returns the sandbox and the requests for which the gate of the pod's claim is open.
func (f *fixture) gate(pod kubetypes.UID) string {
	f.node.mu.Lock()
	defer f.node.mu.Unlock()
	return f.node.gates["claim-of-"+pod]
}

// marked returns the environment of a container for which the runtime resolved the pod's claim.
func marked(pod kubetypes.UID, sandbox string) []string {
	return []string{"PATH=/bin", "NETWORKDRIVER_CLAIM_X=claim-of-" + string(pod) + "/" + sandbox}
}

// The gate identifies each hardware device, so that the hook can detect its loss. A device with several links cannot be
// identified.
func TestGateKnowsTheHardware(t *testing.T) {
	f := newFixture(t)
	row, _ := f.newRow("pod", "dummy", 1)
	f.insert(row)
	for i, id := range []nic.Identity{nic.PCI("0000:03:00.1"), {Bus: "pci", Device: "0000:03:00.2", PermMAC: "02:00:00:00:00:01"}} {
		f.node.put(id, "")
		f.insert(row.With(func(r *tables.DRAAllocation) {
			r.DeviceName = fmt.Sprint("vf", i)
			r.PreparedDevice = fakeDevice{Name: r.DeviceName, ID: id}
		}))
	}
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	require.Equal(t, []gatehook.BusDevice{{Bus: "pci", Name: "0000:03:00.1"}}, f.node.opened.Hardware)
}

// The gate is open while the devices are in the sandbox.
func TestGateFollowsTheDevices(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	vfio, _ := f.newRow("pod", "vfio", -1)
	vfio.Request = "user"
	f.insert(vfio)
	pod := newSandbox("pod", "s1")
	require.Empty(t, f.gate("pod"))
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	require.Equal(t, "s1 net,user", f.gate("pod"))
	opened := cdi.Gate{
		Claim: "claim-of-pod", Requests: []string{"net", "user"}, Sandbox: "s1", NetNS: pod.NetNS, ClaimName: "default/claim", Pod: "default/pod",
	}
	require.Equal(t, opened, f.node.opened)
	f.node.opened = cdi.Gate{}
	f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
	require.Equal(t, opened, f.node.opened)

	// The gate is closed before the first link leaves the pod.
	release := f.node.hold("detach a")
	done := make(chan error)
	go func() { done <- f.Detach(t.Context(), pod) }()
	require.Eventually(t, f.node.seen("detach a"), waitFor, tick)
	require.Empty(t, f.gate("pod"))
	release()
	require.NoError(t, <-done)

	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s2"), Caller{}))
	require.Equal(t, "s2 net,user", f.gate("pod"))
	require.NoError(t, f.release(t.Context(), "pod"))
	require.Empty(t, f.gate("pod"))
}

// driven is a device with a userspace driver.
type driven struct {
	fakeDevice
	missing error
	node    string
}

func (d driven) Info() device.Info {
	info := d.fakeDevice.Info()
	info.PCI.IOMMUGroup = new(int64(7))
	return info
}

func (d driven) Exposure(types.DeviceConfig) (types.Exposure, error) {
	return types.Exposure{Address: d.Name, Nodes: []string{"/dev/" + d.Name + d.node}}, d.missing
}

// Containers get the device files of a userspace device while it is in their sandbox, and may lock memory.
func TestGateOfUserspaceDevice(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	row, dev := f.newRow("pod", "vfio", -1)
	row.PreparedDevice = driven{fakeDevice: dev}
	row.Config = types.DeviceConfig{Driver: v2alpha1.DriverVFIO}
	row.PodClaim = "nets"
	f.insert(row)
	plain, dev := f.newRow("pod", "bound", -1)
	plain.PreparedDevice = driven{fakeDevice: dev}
	f.insert(plain)
	f.prepare("other", "b", 2)
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	require.Equal(t, []cdi.Exposed{{Request: "net", PodClaim: "nets", Exposure: types.Exposure{Address: "vfio", Nodes: []string{"/dev/vfio"}}}}, f.node.opened.Exposed)
	require.True(t, f.LocksMemory(marked("pod", "s1")))
	require.False(t, f.LocksMemory([]string{"PATH=/bin"}))
	require.False(t, f.LocksMemory(marked("other", "s1")))

	f.node.takeCalls()
	f.scanAndRepair(t.Context(), func(kubetypes.UID) []types.Sandbox { return []types.Sandbox{newSandbox("pod", "s1")} })
	require.Empty(t, f.node.takeCalls(), "it has no link that could have left")
	require.NoError(t, f.Detach(t.Context(), newSandbox("pod", "s1")))
	require.Empty(t, f.gate("pod"))

	row.PodClaim = ""
	require.NoError(t, f.release(t.Context(), "pod"))
	f.insert(row)
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s2"), Caller{}))
	require.Equal(t, "claim", f.node.opened.Exposed[0].PodClaim, "a named claim keeps its own name")
}

// A device that is set up again during the attach may have different device files, such as a new IOMMU group number.
func TestGateOfRecreatedDevice(t *testing.T) {
	f := newFixture(t)
	row, dev := f.newRow("pod", "vf", -1)
	row.PreparedDevice = driven{fakeDevice: dev}
	row.Config = types.DeviceConfig{Driver: v2alpha1.DriverVFIO}
	f.insert(row)
	f.node.fail["check vf"] = errors.New("it was recreated")
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	require.Equal(t, []string{"/dev/vf-again"}, f.node.opened.Exposed[0].Nodes)
}

// Device files are looked up once the device is in the sandbox. If they are missing, no container starts and the lookup
// is retried.
func TestGateWithoutDeviceFiles(t *testing.T) {
	f := newFixture(t)
	row, dev := f.newRow("pod", "vf", -1)
	row.PreparedDevice = driven{fakeDevice: dev, missing: errors.New("no device node for verbs")}
	row.Config = types.DeviceConfig{Driver: v2alpha1.DriverVFIO}
	f.insert(row)
	require.ErrorContains(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}), "no device node for verbs")
	require.Empty(t, f.gate("pod"))
	require.True(t, f.LocksMemory(marked("pod", "s1")), "which looks for nothing")

	attached := row.With(func(r *tables.DRAAllocation) {
		r.Attachment = &types.Attachment{SandboxID: "s1", NetNS: newSandbox("pod", "s1").NetNS}
	})
	require.NoError(t, f.release(t.Context(), "pod"))
	f.insert(attached)
	f.SynchronizeFor(t.Context(), []types.Sandbox{newSandbox("pod", "s1")}, func() {})
	require.Empty(t, f.gate("pod"))
	require.Contains(t, f.row("vf").Error, "no device node for verbs")
}

// If the gate cannot be opened, the attach fails and no device stays in the pod.
func TestGateThatCannotBeOpened(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	f.node.fail["open claim-of-pod"] = errors.New("no space left on device")
	require.ErrorContains(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}), "default/claim: no space left on device")
	f.at(a, "", "")
	require.Contains(t, f.row("a").Error, "no space left on device")
	require.Empty(t, f.gate("pod"))

	clear(f.node.fail)
	pod := newSandbox("pod", "s2")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.at(a, pod.NetNS, "s2")
	require.Empty(t, f.row("a").Error)
}

// A failed attach leaves no gate open, that of the pod's other claim included.
func TestGateAfterFailedAttach(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	other, _ := f.newRow("pod", "b", 2)
	other.ClaimUID = "claim-of-other"
	f.insert(other)
	f.node.fail["open claim-of-pod"] = errors.New("no")
	require.Error(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	require.Empty(t, f.node.gates)
}

// A device that is lost or kept out of its pod blocks the containers, even if the agent is down later.
func TestGateOfALostDevice(t *testing.T) {
	f := newFixture(t)
	vf := f.prepareVF("vf", "0000:03:00.1")
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.node.end(vf.ID)
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Empty(t, f.gate("pod"))

	f.node.put(vf.ID, "")
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Equal(t, "s1 net", f.gate("pod"))

	f.node.put(vf.ID, "")
	f.node.change("vf")
	f.node.fail["setup vf"] = errors.New("refused")
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Empty(t, f.gate("pod"))

	delete(f.node.fail, "setup vf")
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Equal(t, "s1 net", f.gate("pod"))
	f.node.put(vf.ID, "nested")
	f.scanAndRepair(t.Context(), sandboxesOf(pod))
	require.Equal(t, "s1 net", f.gate("pod"), "a link that the pod moved still counts as attached")
}

// After a restart, the gates match the runtime's sandboxes.
func TestGateAfterRestart(t *testing.T) {
	f := newFixture(t)
	inside, dev := f.newRow("inside", "a", 1)
	gone, _ := f.newRow("gone", "b", 2)
	late, _ := f.newRow("late", "c", 3)
	pod := newSandbox("inside", "s1")
	f.node.put(dev.ID, pod.NetNS)
	f.node.gates = map[kubetypes.UID]string{
		"claim-of-inside": "s1 net", "claim-of-gone": "s0 net", "claim-of-late": "s0 net", "claim-of-nobody": "s9 net",
	}
	require.NoError(t, f.Restore([]*tables.DRAAllocation{inside, gone, late}))
	require.Equal(t, "s1 net", f.gate("inside"), "a restart does not close it")
	require.Empty(t, f.gate("nobody"))

	f.node.gates["claim-of-inside"] = ""
	f.SynchronizeFor(t.Context(), []types.Sandbox{pod, newSandbox("late", "s2")}, func() {})
	require.Equal(t, "s1 net", f.gate("inside"))
	require.Empty(t, f.gate("gone"))
	require.Equal(t, "s2 net", f.gate("late"))
}

// A second pod of a claim is refused, with an error that names the holder and the fix.
func TestAdmit(t *testing.T) {
	f := newFixture(t)
	f.prepare("one", "a", 1)
	one, two := newSandbox("one", "s1"), newSandbox("two", "s2")
	require.NoError(t, f.AttachFor(t.Context(), one, Caller{}))
	require.NoError(t, f.AttachFor(t.Context(), two, Caller{}), "kubelet has prepared nothing for it")
	require.NoError(t, f.CheckSandbox(one, marked("one", "s1"), nil))
	require.NoError(t, f.CheckSandbox(one, marked("one", "s0"), nil), "the devices have come meanwhile")
	require.NoError(t, f.CheckSandbox(two, []string{"PATH=/bin"}, nil), "does not use the claim")

	err := f.CheckSandbox(two, marked("one", "s1"), nil)
	for _, part := range []string{"claim default/claim is in use by pod default/one", "device a", "ResourceClaimTemplate", "Recreate"} {
		require.ErrorContains(t, err, part)
	}
	require.Equal(t, []string{"two ClaimInUse"}, f.node.events)
	require.NoError(t, f.Detach(t.Context(), one))
	require.ErrorContains(t, f.CheckSandbox(one, marked("one", "s1"), nil), "not in the sandbox")
	require.NoError(t, f.release(t.Context(), "one"))
	require.ErrorContains(t, f.CheckSandbox(two, marked("one", "s1"), nil), "claim-of-one is not prepared")
}

// Claim status data identifies a pod only by UID. That must not give a device to a pod in another namespace.
func TestClaimOfAnotherNamespace(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	pod.PodNamespace = "elsewhere"
	require.ErrorContains(t, f.AttachFor(t.Context(), pod, Caller{}), "not in the namespace of pod elsewhere/pod")
	f.at(a, "", "")
}

// A prepared device remembers that its pod has had it.
func TestHeld(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	f.node.fail["attach a"] = errors.New("no")
	require.Error(t, f.AttachFor(t.Context(), pod, Caller{}))
	require.False(t, f.row("a").State.Held())
	clear(f.node.fail)
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	require.NoError(t, f.Detach(t.Context(), pod))
	require.True(t, f.row("a").State.Held())
}

// A pod that forges the marker of another tenant's claim is refused and learns no name from it.
func TestAdmitHidesOtherNamespaces(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "secret-device", 1)
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	intruder := newSandbox("intruder", "s2")
	intruder.PodNamespace = "other"
	for _, sandbox := range []string{"s1", "s2"} {
		err := f.CheckSandbox(intruder, marked("pod", sandbox), nil)
		require.Error(t, err)
		require.NotContains(t, err.Error(), "default/")
		require.NotContains(t, err.Error(), "secret-device")
	}
	require.Empty(t, f.node.events)
}
