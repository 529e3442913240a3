// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/version"
	"k8s.io/apimachinery/pkg/watch"
	fakediscovery "k8s.io/client-go/discovery/fake"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/rest"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/debug"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
	"github.com/cilium/networkdriver/pkg/testutils/fakecluster"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const testNode = "node-1"

// nodeConfigs is a fake API server for the node's NodeConfig. Each object that the test sends replaces the previous
// one.
type nodeConfigs struct {
	first   *v2alpha1.CiliumNetworkDriverNodeConfig
	changes chan *v2alpha1.CiliumNetworkDriverNodeConfig
}

func (n *nodeConfigs) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	send := func(v any) {
		_ = json.NewEncoder(w).Encode(v)
		w.(http.Flusher).Flush()
	}
	meta := metav1.TypeMeta{APIVersion: v2alpha1.SchemeGroupVersion.String(), Kind: v2alpha1.NodeConfigKind}
	switch {
	case r.Method != http.MethodGet: // a status
		send(v2alpha1.CiliumNetworkDriverNodeConfig{TypeMeta: meta})
	case r.URL.Query().Get("watch") == "":
		list := v2alpha1.CiliumNetworkDriverNodeConfigList{ListMeta: metav1.ListMeta{ResourceVersion: "1"}}
		list.APIVersion = meta.APIVersion
		list.Kind = meta.Kind + "List"
		if n.first != nil {
			list.Items = append(list.Items, *n.first)
		}
		send(list)
	default:
		w.WriteHeader(http.StatusOK)
		w.(http.Flusher).Flush()
		for {
			select {
			case config := <-n.changes:
				config.TypeMeta = meta
				raw, _ := json.Marshal(config)
				send(metav1.WatchEvent{Type: "ADDED", Object: runtime.RawExtension{Raw: raw}})
			case <-r.Context().Done():
				return
			}
		}
	}
}

// outage is an API server that can become unreachable. It records the node config's status even then.
type outage struct {
	nodeConfigs
	away atomic.Bool

	mu       sync.Mutex // guards statuses
	statuses []string
}

func (o *outage) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Method == http.MethodPatch:
		status, _ := io.ReadAll(r.Body)
		o.mu.Lock()
		o.statuses = append(o.statuses, string(status))
		o.mu.Unlock()
		fallthrough
	case !o.away.Load():
		o.nodeConfigs.ServeHTTP(w, r)
	default:
		http.Error(w, "away", http.StatusServiceUnavailable)
	}
}

// refuse makes the client's requests fail while the API server is down.
func (o *outage) refuse(clientset *fake.Clientset) {
	clientset.PrependReactor("*", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
		return o.away.Load(), nil, errors.New("connection refused")
	})
	clientset.PrependWatchReactor("*", func(clienttesting.Action) (bool, watch.Interface, error) {
		return o.away.Load(), nil, errors.New("connection refused")
	})
}

// has reports whether the newest status contains the text.
func (o *outage) has(text string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.statuses) > 0 && strings.Contains(o.statuses[len(o.statuses)-1], text)
}

func nodeConfig(spec v2alpha1.CiliumNetworkDriverNodeConfigSpec) *v2alpha1.CiliumNetworkDriverNodeConfig {
	spec.Default()
	return &v2alpha1.CiliumNetworkDriverNodeConfig{
		ObjectMeta: metav1.ObjectMeta{Name: testNode, UID: "uid", Generation: 1}, Spec: spec,
	}
}

// testAgent is the driver's cell in an application without a container runtime.
type testAgent struct {
	hive   *hive.Hive
	checks *health.Checks
	client kubernetes.Interface
	db     *statedb.DB
	routes debugapi.AgentRoutes
	agent  checkreport.Agent
	stop   func()
}

func startAgent(t *testing.T, configs http.Handler, objects ...runtime.Object) *testAgent {
	return startAgentIn(t, t.TempDir(), configs, objects...)
}

// startAgentIn starts an agent that keeps all its files under dir.
func startAgentIn(t *testing.T, dir string, configs http.Handler, objects ...runtime.Object) *testAgent {
	return newTestAgent(t, dir, configs, newClientset(objects...)).start(t)
}

func newClientset(objects ...runtime.Object) *fake.Clientset {
	clientset := fake.NewClientset(objects...)
	var writes atomic.Int64
	stamp := func(action clienttesting.Action) (bool, runtime.Object, error) {
		slice := action.(clienttesting.CreateAction).GetObject().(*resourceapi.ResourceSlice)
		slice.ResourceVersion = fmt.Sprint(writes.Add(1))
		slice.Name = cmp.Or(slice.Name, slice.GenerateName+slice.ResourceVersion)
		return false, nil, nil
	}
	clientset.PrependReactor("create", "resourceslices", stamp)
	clientset.PrependReactor("update", "resourceslices", stamp)
	clientset.PrependReactor("create", "resourceslices", fakecluster.DryRun)
	clientset.Discovery().(*fakediscovery.FakeDiscovery).FakedServerVersion = &version.Info{GitVersion: "v1.34.0"}
	return clientset
}

// newTestAgent builds an application with the driver's cell and the given ones.
func newTestAgent(t testing.TB, dir string, configs http.Handler, clientset *fake.Clientset, cells ...cell.Cell,
) *testAgent {
	server := httptest.NewServer(withCRDs(configs))
	t.Cleanup(server.Close)
	if o, ok := configs.(*outage); ok {
		o.refuse(clientset)
	}

	a := &testAgent{checks: &health.Checks{}, client: clientset}
	opts := hive.DefaultOptions()
	opts.ModulePrivateProviders = cell.ModulePrivateProviders{
		func(jobs job.Registry, health cell.Health, log *slog.Logger, id cell.ModuleID) job.Group {
			return jobs.NewGroup(health.NewScope(string(id)), job.WithLogger(log))
		},
	}
	a.hive = hive.NewWithOptions(opts,
		job.Cell,
		statedb.Cell,
		cell.SimpleHealthCell,
		cell.Provide(
			func() kubernetes.Interface { return clientset },
			func() *rest.Config { return &rest.Config{Host: server.URL} },
			func() prometheus.Registerer { return prometheus.NewRegistry() },
			func() *health.Checks { return a.checks },
			func() *debugapi.AgentRoutes { return &a.routes },
		),
		Cell,
		cell.Group(cells...),
		cell.Invoke(func(db *statedb.DB) {
			a.db = db
			a.agent = a.routes.Handler.(*debug.Handler).Agent
		}),
	)
	hive.AddConfigOverride(a.hive, func(c *wiring.Config) {
		c.EnableNetworkDriver = true
		c.NodeName = testNode
		c.AutoCreateCiliumNodeResource = false // the server has node configs only
		c.ClusterCIDRs = "10.0.0.0/16"
		c.CDISpecDir = filepath.Join(dir, "cdi")
		c.NRISocketPath = filepath.Join(dir, "nri.sock")
		c.KubeletRootDir = dir
		c.SysfsPath = filepath.Join(dir, "sys")
		c.JournalDir = filepath.Join(dir, "journal")
	})
	return a
}

func (a *testAgent) start(t testing.TB) *testAgent {
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	require.NoError(t, a.hive.Start(log, t.Context()))
	stopped := false
	a.stop = func() {
		if !stopped {
			stopped = true
			require.NoError(t, a.hive.Stop(log, context.WithoutCancel(t.Context())))
		}
	}
	t.Cleanup(a.stop)
	return a
}

// waitFor waits until the readiness check fails with reason, or passes if reason is empty.
func (a *testAgent) waitFor(t *testing.T, reason string) {
	t.Helper()
	require.Eventually(t, func() bool {
		status := a.checks.Status()
		if reason == "" {
			return status.Ready
		}
		return !status.Ready && strings.HasPrefix(status.Failures[0].Reason, reason)
	}, 20*time.Second, 10*time.Millisecond, "readiness %q, it is %+v", reason, a.checks)
}

// waitForHeld waits until the device of the holder is restored.
func (a *testAgent) waitForHeld(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool {
		devices := debug.Devices(a.db)
		return len(devices) == 1 && devices[0].Device == "dummy3" && devices[0].Pod == "default/pod"
	}, 20*time.Second, 10*time.Millisecond)
}

func nodeObject() *corev1.Node { return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: testNode}} }

// holder returns a pod and its claim for dummy3, which a previous run of the agent prepared under the given driver
// name.
func holder(t *testing.T, driver string) []runtime.Object {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	require.NoError(t, err)
	record, err := json.Marshal(types.Record{
		Version: types.RecordVersion, Manager: types.DeviceManagerTypeDummy, PodUID: "pod-uid",
		BootID: strings.TrimSpace(string(boot)), Config: types.DeviceConfig{PodIfName: "net1"},
		Device: json.RawMessage(`{"name":"dummy3","ifIndex":7,"mtu":1500,"mac":"02:00:00:00:00:01"}`),
	})
	require.NoError(t, err)
	const pool = testNode + "/pool"
	return []runtime.Object{nodeObject(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "pod", UID: "pod-uid"},
		Spec: corev1.PodSpec{NodeName: testNode, ResourceClaims: []corev1.PodResourceClaim{
			{Name: "net", ResourceClaimName: ptr.To("claim")},
		}},
	}, &resourceapi.ResourceClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "claim", UID: "claim-uid"},
		Status: resourceapi.ResourceClaimStatus{
			Allocation: &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{
				Results: []resourceapi.DeviceRequestAllocationResult{{Request: "net", Driver: driver, Pool: pool, Device: "dummy3"}},
				Config: []resourceapi.DeviceAllocationConfiguration{{
					Source: resourceapi.AllocationConfigSourceClaim,
					DeviceConfiguration: resourceapi.DeviceConfiguration{Opaque: &resourceapi.OpaqueDeviceConfiguration{
						Driver: driver, Parameters: runtime.RawExtension{Raw: []byte(`{"podIfName":"net1"}`)},
					}},
				}},
			}},
			ReservedFor: []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: "pod", UID: "pod-uid"}},
			Devices: []resourceapi.AllocatedDeviceStatus{{
				Driver: driver, Pool: pool, Device: "dummy3", Data: &runtime.RawExtension{Raw: record},
			}},
		},
	}}
}

// The status keeps the pools' PFs while a starting agent has not discovered them yet.
func TestDriverKeepsPFs(t *testing.T) {
	config := nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{Pools: []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{PoolName: "a"}}})
	config.Status.Pools = []v2alpha1.DevicePoolStatus{{Name: "a", PFs: []string{"eth0"}}}
	configs := &outage{nodeConfigs: nodeConfigs{first: config}}
	startAgent(t, configs, nodeObject())
	require.Eventually(t, func() bool { return configs.has(nodestatus.ReasonWaitingForNRI) }, 20*time.Second, 10*time.Millisecond)
	require.True(t, configs.has(`"pfs":["eth0"]`))
}

// The agent manages the devices that pods have, whatever happened to the node config while the agent was down.
func TestDriverServesHeldDevices(t *testing.T) {
	invalid := nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{
		DriverName: "other.example", Pools: []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{PoolName: "a"}, {PoolName: "a"}},
	})
	for name, tt := range map[string]struct {
		config *v2alpha1.CiliumNetworkDriverNodeConfig
		driver string
		reason string
	}{
		"no config":      {driver: v2alpha1.DefaultDriverName, reason: nodestatus.ReasonWaitingForNRI},
		"invalid config": {config: invalid, driver: "other.example", reason: nodestatus.ReasonInvalidConfig},
	} {
		t.Run(name, func(t *testing.T) {
			configs := &nodeConfigs{first: tt.config, changes: make(chan *v2alpha1.CiliumNetworkDriverNodeConfig)}
			dir := t.TempDir()
			a := startAgentIn(t, dir, configs, holder(t, tt.driver)...)
			a.waitForHeld(t)
			require.FileExists(t, filepath.Join(dir, "journal", "dummy3.json"), "a record of a former version gets its entry")
			a.waitFor(t, tt.reason)

			valid := nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{
				DriverName:           tt.driver,
				DeviceManagerConfigs: &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{Dummy: &v2alpha1.DummyDeviceManagerConfig{Enabled: true, Count: 5}},
			})
			valid.Generation = 2
			configs.changes <- valid
			require.Eventually(t, func() bool { return len(debug.Devices(a.db)) == 5 }, 20*time.Second, 10*time.Millisecond)
			a.waitFor(t, nodestatus.ReasonWaitingForNRI)
		})
	}
}

// An agent that starts while the API server is unreachable serves from its last config and the journal. It applies the
// API server's config as a change when the server is reachable again.
func TestDriverStartsWithoutAPI(t *testing.T) {
	testenv.Privileged(t) // the release looks up devices in the kernel
	t.Parallel()
	config := func(generation int64, dummies int32) *v2alpha1.CiliumNetworkDriverNodeConfig {
		c := nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{DeviceManagerConfigs: &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{
			Dummy: &v2alpha1.DummyDeviceManagerConfig{Enabled: true, Count: dummies},
		}})
		c.Generation = generation
		return c
	}
	dir := t.TempDir()
	lastConfig := filepath.Join(dir, "journal", "config")
	devices := func(a *testAgent, offered int, state string) func() bool {
		return func() bool {
			found := 0
			held := ""
			for _, device := range debug.Devices(a.db) {
				found++
				if device.Device == "dummy3" {
					held = device.State
				}
			}
			return found == offered && held == state
		}
	}
	eventually := func(condition func() bool) {
		t.Helper()
		require.Eventually(t, condition, 30*time.Second, 10*time.Millisecond)
	}
	first := startAgentIn(t, dir, &outage{nodeConfigs: nodeConfigs{first: config(1, 5)}}, holder(t, v2alpha1.DefaultDriverName)...)
	eventually(devices(first, 5, "Prepared"))
	eventually(func() bool { _, err := os.Stat(lastConfig); return err == nil })
	first.stop()
	info, err := os.Stat(lastConfig)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())

	// Meanwhile the claim was deallocated, and the config publishes fewer dummy devices.
	objects := holder(t, v2alpha1.DefaultDriverName)
	objects[2].(*resourceapi.ResourceClaim).Status = resourceapi.ResourceClaimStatus{}
	api := &outage{nodeConfigs: nodeConfigs{first: config(2, 2)}}
	api.away.Store(true)
	second := startAgentIn(t, dir, api, objects...)
	second.waitFor(t, nodestatus.ReasonStarting)
	eventually(devices(second, 5, "Prepared"))
	second.waitFor(t, nodestatus.ReasonWaitingForNRI)
	eventually(func() bool {
		return api.has("running from the last node config, of generation 1") && api.has("from the node's journal alone")
	})
	api.away.Store(false)
	eventually(func() bool { return !api.has("LastConfig") && api.has(`"observedGeneration":2`) })
	eventually(devices(second, 2, ""))
	second.stop()

	// Deleting the node config also removes the saved copy.
	third := startAgentIn(t, dir, &outage{}, nodeObject())
	third.waitFor(t, "")
	eventually(func() bool { _, err := os.Stat(lastConfig); return errors.Is(err, os.ErrNotExist) })
}

// The agent does not publish a device whose original state is unknown, and reports why, until an administrator resolves
// the problem.
func TestDriverQuarantines(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	entry := filepath.Join(dir, "journal", "dummy2.json")
	require.NoError(t, os.Mkdir(filepath.Join(dir, "journal"), 0o700))
	require.NoError(t, os.WriteFile(entry, []byte("{"), 0o600))
	a := startAgentIn(t, dir, &nodeConfigs{first: nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{
		DeviceManagerConfigs: &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{Dummy: &v2alpha1.DummyDeviceManagerConfig{Enabled: true, Count: 3}},
	})}, nodeObject())
	require.Eventually(t, func() bool {
		offered := 0
		quarantined := false
		for _, device := range debug.Devices(a.db) {
			if device.State == "NotOffered" {
				quarantined = device.Device == "dummy2" && strings.HasPrefix(device.Reason, "quarantined: journal entry")
			} else {
				offered++
			}
		}
		return offered == 2 && quarantined
	}, 20*time.Second, 10*time.Millisecond)
	require.Eventually(t, func() bool {
		events, err := a.client.CoreV1().Events("").List(t.Context(), metav1.ListOptions{})
		count := map[string]int{}
		for _, event := range events.Items {
			switch {
			case event.Reason == "DeviceQuarantined" && strings.HasPrefix(event.Message, "device dummy2 is not published: journal entry"),
				event.Reason == nodestatus.ReasonQuarantined && strings.HasPrefix(event.Message, "Degraded is True: device dummy2: journal entry"):
				count[event.InvolvedObject.Kind+" "+event.InvolvedObject.Name]++
			}
		}
		return err == nil && maps.Equal(count, map[string]int{"Node " + testNode: 1, v2alpha1.NodeConfigKind + " " + testNode: 1})
	}, 20*time.Second, 10*time.Millisecond)

	dump := httptest.NewRecorder()
	debugapi.NewHandler(debugapi.Params{DB: a.db, Checks: a.checks, Agent: &a.routes}).ServeHTTP(dump, httptest.NewRequest(http.MethodGet, "/dump/networkdriver-journal", nil))
	require.Equal(t, http.StatusOK, dump.Code)
	require.Regexp(t, `"name":"dummy2".*"quarantine":"journal entry .* cannot be read`, dump.Body.String())

	require.NoError(t, os.Remove(entry))
	require.Eventually(t, func() bool {
		devices := debug.Devices(a.db)
		return len(devices) == 3 && !slices.ContainsFunc(devices, func(d debug.Device) bool { return d.State == "NotOffered" })
	}, 30*time.Second, 10*time.Millisecond)
}

// Two agents on one node do not interfere with each other.
func TestDriverWaitsForAnotherAgent(t *testing.T) {
	dir := t.TempDir()
	config := nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{})
	first := startAgentIn(t, dir, &nodeConfigs{first: config}, nodeObject())
	first.waitFor(t, nodestatus.ReasonWaitingForNRI)
	configs := &outage{nodeConfigs: nodeConfigs{first: config}}
	second := startAgentIn(t, dir, configs, nodeObject())
	second.waitFor(t, nodestatus.ReasonRestoring+": another agent is running on this node")
	second.waitForEvent(t, nodestatus.ReasonOtherAgent, "either inside Cilium or as its own release")
	require.False(t, configs.has(""), "the status belongs to the first agent")
	for _, action := range second.client.(*fake.Clientset).Actions() {
		require.Equal(t, "events", action.GetResource().Resource)
	}
	first.stop()
	second.waitFor(t, nodestatus.ReasonWaitingForNRI)
	require.Eventually(t, func() bool { return configs.has(nodestatus.ReasonWaitingForNRI) },
		time.Minute, 10*time.Millisecond)
}

func TestDriverReportsAnUnusableJournalDirectory(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "journal"), nil, 0o600))
	configs := &outage{nodeConfigs: nodeConfigs{first: nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{})}}
	a := startAgentIn(t, dir, configs, nodeObject())
	a.waitFor(t, nodestatus.ReasonRestoring+": cannot lock the journal")
	require.Eventually(t, func() bool { return configs.has("cannot lock the journal") }, time.Minute, 10*time.Millisecond)
	require.NoError(t, os.Remove(filepath.Join(dir, "journal")))
	a.waitFor(t, nodestatus.ReasonWaitingForNRI)
}

// The claims of pods do not choose the name that the agent registers with kubelet.
func TestDriverNameIsNotTakenFromClaims(t *testing.T) {
	configs := &nodeConfigs{changes: make(chan *v2alpha1.CiliumNetworkDriverNodeConfig)}
	a := startAgent(t, configs, holder(t, "other.example")...)
	a.waitFor(t, "")
	require.Empty(t, debug.Devices(a.db))
	configs.changes <- nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{DriverName: "other.example"})
	a.waitForHeld(t)
}

// A device manager that cannot find its devices keeps the driver from serving, and is named as the cause.
func TestDriverNamesManagerThatHasNotDiscovered(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "sys/bus/pci"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "sys/bus/pci/devices"), nil, 0o644))
	config := nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{DeviceManagerConfigs: &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{
		SRIOV: &v2alpha1.SRIOVDeviceManagerConfig{Enabled: true},
	}})
	a := startAgentIn(t, dir, &nodeConfigs{first: config}, nodeObject())
	a.waitFor(t, nodestatus.ReasonDiscovering+": waiting for the first inventory of the device managers sr-iov;")
}

// An agent can be stopped before its Node exists.
func TestDriverStopsWithoutNode(t *testing.T) {
	asked := make(chan struct{})
	configs := &nodeConfigs{first: nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{})}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("watch") != "" {
			close(asked) // the list has been delivered
		}
		configs.ServeHTTP(w, r)
	})
	a := startAgent(t, handler)
	<-asked
	a.stop()
}

// The agent keeps the node's lock while it retries a failed restore, because its other jobs may be changing devices.
func TestDriverKeepsLockWhileRestoreFails(t *testing.T) {
	dir := t.TempDir()
	// A directory in place of a device's journal entry makes every attempt to restore the device fail.
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "journal", "dummy3.json", "blocked"), 0o700))
	configs := &outage{nodeConfigs: nodeConfigs{first: nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{})}}
	startAgentIn(t, dir, configs, holder(t, v2alpha1.DefaultDriverName)...)
	require.Eventually(t, func() bool { return configs.has("write journal entry") }, 20*time.Second, 10*time.Millisecond)

	other := journal.New(journal.Params{Logger: slog.New(slog.DiscardHandler), Dir: filepath.Join(dir, "journal")})
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	unlock, err := other.Lock(ctx, func(string) {})
	if err == nil {
		unlock()
	}
	require.Error(t, err, "a second agent got the lock")
}
