// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// fakeObserver records its calls.
type fakeObserver map[kubetypes.UID]int

func (o fakeObserver) Observe(claim *resourceapi.ResourceClaim, rows []*tables.DRAAllocation) {
	o[claim.UID] += len(rows)
}

func (fakeObserver) NotPrepared(tables.ClaimRef, string) {}

// restored is the result of a restore.
type restored struct {
	*fixture
	log      *testenv.LogBuffer
	observed fakeObserver
	api      *claimtest.API
	restorer *Restorer
}

func newRestored(t testing.TB, api *claimtest.API) *restored {
	return newRestoredWith(t, api, claimtest.NewJournal(t, t.TempDir(), testDriver))
}

func newRestoredWith(t testing.TB, api *claimtest.API, j Journal) *restored {
	r := &restored{fixture: newFixture(t), log: &testenv.LogBuffer{}, observed: fakeObserver{}, api: api}
	r.restorer = NewRestorer(claimtest.Complete(r.Node, RestorerParams{
		Logger: slog.New(slog.NewTextHandler(r.log, nil)), Executor: r.Executor, Claims: api,
		Managers: []device.Manager{claimtest.DeviceManager{Host: r.Host}}, Observer: r.observed,
		Journal:    j,
		DriverName: testDriver, NodeName: testNode, BootID: testBoot, Networks: r.Networks, Addresses: r.Networks,
		Pools: r.Networks, Classes: r.Networks, Reservations: r.Admission.Reservations,
	}))
	return r
}

// goodRecord is the record of a device that was prepared for the pod.
func goodRecord(device, pod string) types.Record {
	return types.Record{
		Version: types.RecordVersion, Manager: types.DeviceManagerTypeSRIOV, PodUID: kubetypes.UID("uid-" + pod), BootID: testBoot,
		Config: types.DeviceConfig{PodIfName: "net1", Vlan: ptr.To(5)}, Device: json.RawMessage(fmt.Sprintf(`{"name":%q,"found":true}`, device)),
	}
}

// recorded adds an entry to the claim's status.
func recorded(device string, record any) claimOption {
	return func(c *resourceapi.ResourceClaim) {
		entry := resourceapi.AllocatedDeviceStatus{Driver: testDriver, Pool: testNode + "/pool", Device: device}
		switch r := record.(type) {
		case nil:
		case string:
			entry.Data = &runtime.RawExtension{Raw: []byte(r)}
		default:
			raw, err := json.Marshal(r)
			if err != nil {
				panic(err)
			}
			entry.Data = &runtime.RawExtension{Raw: raw}
		}
		c.Status.Devices = append(c.Status.Devices, entry)
	}
}

// changed returns a valid record of device a for pod p, with one change applied.
func changed(change func(*types.Record)) types.Record {
	r := goodRecord("a", "p")
	change(&r)
	return r
}

const parameters = `{"podIfName":"net1","vlan":5}`

func TestRestore(t *testing.T) {
	claim := newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", goodRecord("a", "p")))
	ips := []string{"192.0.2.5/24"}
	claim.Status.Devices[0].NetworkData = &resourceapi.NetworkDeviceData{IPs: ips}
	r := newRestored(t, claimtest.NewAPI(claim))
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
	require.Equal(t, []*tables.DRAAllocation{{
		DeviceName: "a", Manager: types.DeviceManagerTypeSRIOV,
		PreparedDevice: &claimtest.FakeDevice{Host: r.Host, Name: "a", Found: true},
		Pool:           "pool", PodUID: "uid-p", ClaimUID: "uid-c", Config: types.DeviceConfig{PodIfName: "net1", Vlan: ptr.To(5)},
		ClaimNamespace: "default", ClaimName: "c", PodName: "p", Request: "net", State: tables.StateUnlocated, FormerIPs: ips,
	}}, r.Rows())
	require.Equal(t, fakeObserver{"uid-c": 1, "withdrawn uid-c": 1}, r.observed, "a record of a former version is rewritten")
	require.Zero(t, r.log.Count("level=WARN"), r.log.String())
	require.Empty(t, r.Host.TakeCalls(), "a restore touches nothing")
}

// The claim would otherwise lose the condition from the time that the device is found until its policy is updated.
func TestRestoreKeepsThePolicyCondition(t *testing.T) {
	claim := newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", goodRecord("a", "p")))
	claim.Status.Devices[0].Conditions = []metav1.Condition{{
		Type: netpolicy.ConditionPolicyEnforced, Reason: netpolicy.ReasonEnforced, Message: "ingress is isolated",
	}}
	r := newRestored(t, claimtest.NewAPI(claim))
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
	require.Equal(t, tables.PolicyState{Reason: netpolicy.ReasonEnforced, Message: "ingress is isolated"}, r.Rows()[0].Policy)
}

// Restore reads what Prepare wrote, and Prepare and Unprepare work on the restored devices.
func TestRestoreWhatPrepareWrote(t *testing.T) {
	claim := newClaim("c", forPod("p"), with("net/s", "a"), with("x", "b"), fromClaim(parameters, "net"))
	f := newWriterFixture(t, claimtest.NewAPI(claim), "a", "b")
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	f.Host.TakeCalls()

	r := newRestored(t, f.api)
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
	require.Len(t, r.Rows(), 2)
	for i, row := range r.Rows() {
		want := f.Rows()[i]
		want.PreparedDevice.(*claimtest.FakeDevice).Host = r.Host
		want = want.With(func(r *tables.DRAAllocation) { r.State = tables.StateUnlocated })
		require.Equal(t, want, row)
	}
	_, err = r.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.Empty(t, r.Host.TakeCalls())
	require.NoError(t, r.Unprepare(t.Context(), claim.UID))
	require.Equal(t, []string{"return a", "free a", "return b", "free b"}, r.Host.TakeCalls())
}

func TestRestoreMatrix(t *testing.T) {
	const invalidData = "claim status data is invalid"
	good := goodRecord("a", "p")
	tests := []struct {
		name    string
		options []claimOption
		rows    []string
		logs    []string // all must be logged
		quiet   bool     // no warning
	}{
		{name: "another boot", options: []claimOption{recorded("a", changed(func(r *types.Record) { r.BootID = "boot-0" }))},
			logs: []string{"level=INFO", "prepared before the node was booted", "device=a"}, quiet: true},
		{name: "no record", logs: []string{"level=WARN", "no record that it was prepared", "manual cleanup", "device=a", "claim=default/c", "default/p"}},
		{name: "entry without data", options: []claimOption{recorded("a", nil)}, logs: []string{"no record that it was prepared"}},
		{name: "no JSON", options: []claimOption{recorded("a", `{"version":`)}, logs: []string{"level=WARN", invalidData, "device=a", "claim=default/c", "decode record"}},
		{name: "no object", options: []claimOption{recorded("a", `"x"`)}, logs: []string{invalidData}},
		{name: "unknown version", options: []claimOption{recorded("a", changed(func(r *types.Record) { r.Version = 14 }))}, logs: []string{invalidData, "version 14"}},
		{name: "incomplete", options: []claimOption{recorded("a", changed(func(r *types.Record) { r.BootID = "" }))}, logs: []string{invalidData, "incomplete"}},
		{name: "bad vlan", options: []claimOption{recorded("a", changed(func(r *types.Record) { r.Config.Vlan = ptr.To(5000) }))}, logs: []string{invalidData, "vlan"}},
		{name: "bad name", options: []claimOption{recorded("a", changed(func(r *types.Record) { r.Config.PodIfName = "../x" }))}, logs: []string{invalidData, "podIfName"}},
		{name: "another vlan than the claim's", options: []claimOption{recorded("a", changed(func(r *types.Record) { r.Config.Vlan = ptr.To(6) }))},
			logs: []string{invalidData, "not what the claim asks for"}},
		{name: "not reserved for the pod", options: []claimOption{forPod("q"), recorded("a", good)}, logs: []string{invalidData, "not reserved for pod default/p"}},
		{name: "unknown manager", options: []claimOption{recorded("a", changed(func(r *types.Record) { r.Manager = "macvlan" }))}, logs: []string{invalidData, "macvlan"}},
		{name: "device that the manager refuses", options: []claimOption{recorded("a", changed(func(r *types.Record) { r.Device = json.RawMessage(`{"name":"a"}`) }))},
			logs: []string{invalidData, "not a prepared device"}},
		{name: "another device's identity", options: []claimOption{recorded("a", goodRecord("eth0", "p"))}, logs: []string{invalidData, "eth0"}},
		{name: "entry for a device that is not allocated", options: []claimOption{recorded("a", good), recorded("b", goodRecord("b", "p"))},
			rows: []string{"a"}, logs: []string{"level=WARN", "not allocated is ignored", "device=b"}},
		{name: "entry in another pool", options: []claimOption{recorded("a", good), func(c *resourceapi.ResourceClaim) { c.Status.Devices[0].Pool = testNode + "/pool2" }},
			logs: []string{"no record that it was prepared", "not allocated is ignored"}},
		{name: "another driver's entry", options: []claimOption{recorded("a", good), recorded("b", `"x"`), func(c *resourceapi.ResourceClaim) { c.Status.Devices[1].Driver = "gpu.example.com" }},
			rows: []string{"a"}, quiet: true},
		{name: "device on another node", options: []claimOption{recorded("a", good), func(c *resourceapi.ResourceClaim) {
			c.Status.Allocation.Devices.Results[0].Pool = "node-2/pool"
			c.Status.Devices[0].Pool = "node-2/pool"
		}}, quiet: true},
		{name: "not allocated any more", options: []claimOption{recorded("a", good), func(c *resourceapi.ResourceClaim) { c.Status.Allocation = nil }}, quiet: true},
		{name: "adminAccess", options: []claimOption{recorded("a", good), func(c *resourceapi.ResourceClaim) {
			c.Status.Allocation.Devices.Results[0].AdminAccess = ptr.To(true)
		}}, quiet: true},
		{name: "one bad, the rest good", options: []claimOption{with("x", "b"), with("y", "d"), recorded("a", `{}`), recorded("b", goodRecord("b", "p")), recorded("d", goodRecord("d", "p"))},
			rows: []string{"b", "d"}, logs: []string{invalidData, "device=a"}},
		{name: "parameters that this version does not take", options: []claimOption{recorded("a", good), fromClaim(`{"later":1}`)}, rows: []string{"a"}, quiet: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			claim := newClaim("c", append([]claimOption{forPod("p"), with("net", "a"), fromClaim(parameters)}, tt.options...)...)
			r := newRestored(t, claimtest.NewAPI(claim))
			require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
			var rows []string
			for _, row := range r.Rows() {
				rows = append(rows, row.DeviceName)
			}
			require.Equal(t, tt.rows, rows)
			for _, text := range tt.logs {
				require.Contains(t, r.log.String(), text)
			}
			if tt.quiet {
				require.NotContains(t, r.log.String(), "level=WARN")
			}
			mayHave := len(r.Rows())+r.log.Count(invalidData) > 0
			require.Len(t, r.Host.KeptMetadata, 1)
			require.Equal(t, mayHave, len(r.Host.KeptMetadata[0]) > 0, "a pod that may have its device keeps what it reads about it")
			require.Empty(t, r.Host.TakeCalls(), "a restore touches nothing")
			_, writes := r.api.Counts()
			require.Zero(t, writes)
		})
	}
}

func TestRestoreFindsClaimsOfPods(t *testing.T) {
	owned := func(pod string) claimOption {
		return func(c *resourceapi.ResourceClaim) {
			c.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod, UID: kubetypes.UID("uid-" + pod), Controller: ptr.To(true)}}
		}
	}
	claim := func(name, device string, options ...claimOption) *resourceapi.ResourceClaim {
		return newClaim(name, append([]claimOption{forPod("p"), with("net", device), fromClaim(parameters), recorded(device, goodRecord(device, "p"))}, options...)...)
	}
	pod := podWith("p", "direct", "gone")
	pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims,
		corev1.PodResourceClaim{Name: "tmpl", ResourceClaimTemplateName: ptr.To("t")},
		corev1.PodResourceClaim{Name: "stolen", ResourceClaimTemplateName: ptr.To("t")},
		corev1.PodResourceClaim{Name: "unneeded", ResourceClaimTemplateName: ptr.To("t")},
		corev1.PodResourceClaim{Name: "pending", ResourceClaimTemplateName: ptr.To("t")})
	pod.Status.ResourceClaimStatuses = []corev1.PodResourceClaimStatus{
		{Name: "tmpl", ResourceClaimName: ptr.To("p-tmpl-x7")}, {Name: "stolen", ResourceClaimName: ptr.To("stolen")}, {Name: "unneeded"},
	}
	pod.Status.ExtendedResourceClaimStatus = &corev1.PodExtendedResourceClaimStatus{ResourceClaimName: "p-extended-x7"}
	succeeded, failed := podWith("done", "of-done"), podWith("bad", "of-bad")
	succeeded.Status.Phase, failed.Status.Phase = corev1.PodSucceeded, corev1.PodFailed

	r := newRestored(t, claimtest.NewAPI(claim("direct", "a"), claim("p-tmpl-x7", "b", owned("p")), claim("p-extended-x7", "c", owned("p")),
		claim("stolen", "d", owned("q")), claim("of-done", "e", forPod("done")), claim("of-bad", "f", forPod("bad")), claim("unrelated", "g")))
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{pod, succeeded, failed, podWith("plain")}))
	var devices []string
	for _, row := range r.Rows() {
		devices = append(devices, row.DeviceName)
	}
	require.Equal(t, []string{"a", "b", "c"}, devices)
	require.Contains(t, r.log.String(), "was not created for Pod")
	require.Contains(t, r.log.String(), "Claim of a pod is gone")
	reads, _ := r.api.Counts()
	require.Equal(t, 5, reads, "one read for each claim of a pod that has not ended")
}

// A claim that two pods list is read once. Its status data identifies the pod that has the device.
func TestRestoreClaimOfTwoPods(t *testing.T) {
	claim := newClaim("c", forPod("p"), alsoFor(resourceapi.ResourceClaimConsumerReference{Resource: "pods", Name: "q", UID: "uid-q"}),
		with("net", "a"), fromClaim(parameters), recorded("a", goodRecord("a", "q")))
	r := newRestored(t, claimtest.NewAPI(claim))
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c"), podWith("q", "c")}))
	require.Equal(t, "q", r.Row("a").PodName)
	require.Len(t, r.Rows(), 1)
	reads, _ := r.api.Counts()
	require.Equal(t, 1, reads)
}

// If a claim is no longer reserved for its pod and another pod on the node waits for it, the device is restored so that
// it can be reassigned. It is not attached to the former pod again.
func TestRestoreForTheNextPod(t *testing.T) {
	static := podWith("static")
	static.Annotations = map[string]string{"kubernetes.io/config.hash": "uid-hash"}
	pods := []*corev1.Pod{podWith("first", "c"), podWith("second", "c"), podWith("bystander"), static}
	tests := map[string]struct {
		record  string // the pod that the record names
		pods    []*corev1.Pod
		options []claimOption
		podName string // of the restored device, if any
	}{
		"former pod is ending":                    {record: "first", pods: pods, podName: "first"},
		"former pod is gone":                      {record: "gone", pods: pods, podName: "uid-gone"},
		"nobody waits":                            {record: "first", pods: pods[:1]},
		"nobody here waits":                       {record: "first", pods: pods, options: []claimOption{forPod("elsewhere")}},
		"a pod that does not use the claim":       {record: "bystander", pods: pods},
		"a static pod that does not use it":       {record: "hash", pods: pods},
		"the claim was generated for another pod": {record: "gone", pods: []*corev1.Pod{generatedFor("second", "c")}},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			claim := newClaim("c", append([]claimOption{forPod("second"), with("net", "a"), fromClaim(parameters), recorded("a", goodRecord("a", tt.record))}, tt.options...)...)
			r := newRestored(t, claimtest.NewAPI(claim))
			require.NoError(t, r.restorer.Restore(t.Context(), tt.pods))
			if tt.podName == "" {
				require.Empty(t, r.Rows())
				require.Contains(t, r.log.String(), "claim status data is invalid")
				return
			}
			require.Equal(t, tt.podName, r.Row("a").PodName)
			require.Equal(t, kubetypes.UID("uid-"+tt.record), r.Row("a").PodUID)
			require.Equal(t, "Releasing", r.Row("a").Summary())
		})
	}
}

// generatedFor returns a pod that lists a claim from a template, although another pod owns that claim.
func generatedFor(pod, claim string) *corev1.Pod {
	p := podWith(pod)
	p.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "ref", ResourceClaimTemplateName: ptr.To("template")}}
	p.Status.ResourceClaimStatuses = []corev1.PodResourceClaimStatus{{Name: "ref", ResourceClaimName: ptr.To(claim)}}
	return p
}

func TestRestoreOneDeviceTwice(t *testing.T) {
	made := func(name string, at time.Time, options ...claimOption) *resourceapi.ResourceClaim {
		c := newClaim(name, append([]claimOption{forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", goodRecord("a", "p"))}, options...)...)
		c.CreationTimestamp = metav1.NewTime(at)
		return c
	}
	otherPool := func(c *resourceapi.ResourceClaim) {
		c.Status.Allocation.Devices.Results[0].Pool = testNode + "/pool2"
		c.Status.Devices[0].Pool = testNode + "/pool2"
	}
	old, young := time.Unix(1000, 0), time.Unix(2000, 0)

	r := newRestored(t, claimtest.NewAPI(made("aaa", young), made("zzz", old)))
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "aaa", "zzz")}))
	require.Len(t, r.Rows(), 1)
	require.Equal(t, "zzz", r.Rows()[0].ClaimName, "the older claim has it")
	require.Contains(t, r.log.String(), "recorded for two claims")
	require.Equal(t, fakeObserver{"uid-zzz": 1, "withdrawn uid-zzz": 1}, r.observed)

	r = newRestored(t, claimtest.NewAPI(made("one", old), made("two", young, otherPool)))
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "one", "two")}))
	require.Len(t, r.Rows(), 2, "in two pools it is a conflict for the publication to see")
}

func TestRestoreWaitsForTheAPIServer(t *testing.T) {
	claim := newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", goodRecord("a", "p")))
	api := claimtest.NewAPI(claim)
	failures := 2
	api.Fail = func(string, string) error {
		failures--
		if failures >= 0 {
			return apierrors.NewForbidden(claimtest.ClaimsResource, "c", errors.New("not yet"))
		}
		return nil
	}
	r := newRestored(t, api)
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
	require.Len(t, r.Rows(), 1)
	require.Equal(t, 2, r.log.Count("cannot be read"))

	api.Fail = func(string, string) error { return errors.New("connection refused") }
	r = newRestored(t, api)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- r.restorer.Restore(ctx, []*corev1.Pod{podWith("p", "c")}) }()
	require.Eventually(t, func() bool { return r.log.Count("connection refused") > 0 }, waitFor, tick)
	cancel()
	err := <-done
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorContains(t, err, "restore claim default/c")
	require.Empty(t, r.Rows())
}

// Claim status data is untrusted, and may come from another version of the agent. Whatever it contains, Restore accepts
// only the allocated device, the reserved pod and the requested configuration.
func FuzzRestoreRecord(f *testing.F) {
	seed := func(record any) {
		raw, err := json.Marshal(record)
		require.NoError(f, err)
		f.Add(raw)
	}
	seed(goodRecord("a", "p"))
	seed(changed(func(r *types.Record) { r.PodUID = "uid-q" }))
	seed(changed(func(r *types.Record) { r.Version = 14 }))
	seed(changed(func(r *types.Record) { r.BootID = "another" }))
	seed(changed(func(r *types.Record) { r.Journal = "another" }))
	f.Add([]byte(`{"version":1,"manager":"sr-iov","podUID":"uid-p","bootID":"boot-1","config":{"vlan":5,"podIfName":"net1","later":1},"device":{"name":"a","found":true,"settings":{}},"later":[1]}`))
	j := claimtest.NewJournal(f, f.TempDir(), testDriver)
	f.Fuzz(func(t *testing.T, raw []byte) {
		claim := newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", string(raw)))
		r := newRestoredWith(t, claimtest.NewAPI(claim), j)
		require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c"), podWith("q", "c")}))
		rows := r.Rows()
		require.LessOrEqual(t, len(rows), 1)
		for _, row := range rows {
			require.Equal(t, "a", row.DeviceName)
			require.Equal(t, "a", row.PreparedDevice.IfName())
			require.Equal(t, "pool", row.Pool)
			require.Equal(t, claim.UID, row.ClaimUID)
			require.Equal(t, types.DeviceConfig{PodIfName: "net1", Vlan: ptr.To(5)}, row.Config)
			require.True(t, row.PodUID == "uid-p" || row.State.Releasing(), "it is for pod %q", row.PodUID)
			require.NoError(t, j.Remove(row))
		}
	})
}

// BenchmarkRestore restores 256 devices of 128 claims.
func BenchmarkRestore(b *testing.B) {
	var pods []*corev1.Pod
	api := claimtest.NewAPI()
	for i := range 128 {
		name, x, y := fmt.Sprintf("c%d", i), fmt.Sprintf("d%d", 2*i), fmt.Sprintf("d%d", 2*i+1)
		pod := "pod-" + name
		claim := newClaim(name, with("x", x), with("y", y), fromClaim(parameters), recorded(x, goodRecord(x, pod)), recorded(y, goodRecord(y, pod)))
		api.Claims["default/"+name] = claim
		pods = append(pods, podWith(pod, name))
	}
	r := newRestored(b, api)
	r.restorer.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	b.ReportAllocs()
	for b.Loop() {
		txn := r.DB.WriteTxn(r.Allocations)
		require.NoError(b, r.Allocations.DeleteAll(txn))
		txn.Commit()
		require.NoError(b, r.restorer.Restore(b.Context(), pods))
	}
	require.Len(b, statedb.Collect(r.Allocations.All(r.DB.ReadTxn())), 256)
}
