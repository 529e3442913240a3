// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy/policytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/policy"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

var (
	peerSets = v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.PeerSetResource)
	crds     = schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"}
)

// policyFixture is a node with a real enforcer, in a cluster without an operator. It is its own fake firewall.
type policyFixture struct {
	*fixture
	enforcer   *policy.Enforcer
	api        *fake.FakeDynamicClient
	apiDown    atomic.Bool
	namespace  string
	bypass     netpolicy.Bypass
	generation atomic.Uint32
	tables     sync.Map
	// pod is returned for all pods, with a label. bridged has the last table of the bridge family.
	pod     netpolicy.Pod
	bridged atomic.Pointer[firewall.Table]
	// raw has the table for packet sockets.
	raw atomic.Pointer[firewall.Table]
	// kernel guards the error of each layer, and whether all links are ports of a bridge.
	kernel sync.Mutex
	lacks  map[firewall.Layer]error
	isPort bool
}

func policyTest(t *testing.T, test func(*testing.T, *policyFixture)) {
	testWithoutCRD(t, func(t *testing.T, f *policyFixture) { f.installCRD(); test(t, f) })
}

func testWithoutCRD(t *testing.T, test func(*testing.T, *policyFixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &policyFixture{namespace: newClaim("a").Namespace}
		node := claimtest.NewNode(t)
		f.enforcer = &policy.Enforcer{}
		node.Rules = []podtraffic.Rule{f.enforcer}
		f.fixture = fixtureOn(node)
		node.Host.IfIndex = 7
		f.AddDevice(&claimtest.FakeDevice{Name: "a", Kernel: "eth1"})
		f.AddDevice(&claimtest.FakeDevice{Name: "b", Kernel: "eth2"})
		f.api = fake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), map[schema.GroupVersionResource]string{
			netpolicy.Resource: "MultiNetworkPolicyList", peerSets: v2alpha1.PeerSetKind + "List",
			crds: "CustomResourceDefinitionList",
		})
		f.api.PrependReactor("get", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
			return f.apiDown.Load(), nil, errors.New("connection refused")
		})
		changes := NewChanges()
		go func() { _ = f.Follow(t.Context(), changes) }()
		*f.enforcer = policy.Enforcer{Logger: f.Logger, API: f.api, Firewall: f, Changed: changes.Add, Audits: true,
			Pod: func(uid kubetypes.UID) (netpolicy.Pod, netpolicy.Bypass, bool) {
				pod := f.pod
				pod.Labels = map[string]string{"pod": string(uid[len(uid)-1:])}
				return pod, f.bypass, true
			}}
		t.Cleanup(func() { synctest.Wait(); f.enforcer.Close() })
		f.Admission.Permit = f.enforcer.Permit
		f.Networks.ByName["blue"] = &types.Network{
			Policy: &v2alpha1.PolicyEnforcement{}, Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/24")},
		}
		f.generation.Store(1)
		f.run(StepRules)
		test(t, f)
	})
}

func (f *policyFixture) installCRD() {
	crd := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
		"spec":   map[string]any{"versions": []any{map[string]any{"name": "v1beta1", "served": true}}},
		"status": map[string]any{"conditions": []any{map[string]any{"type": "Established", "status": "True"}}},
	}}
	crd.SetName(netpolicy.Resource.GroupResource().String())
	require.NoError(f.T, f.api.Tracker().Create(crds, crd, ""))
}

func (f *policyFixture) Remove(_ string, table firewall.Table) error {
	switch table.Layer {
	case firewall.IP:
		f.tables.Delete(table.Name)
	case firewall.Raw:
		f.raw.Store(nil)
	}
	return nil
}

func (f *policyFixture) Generation(string) (firewall.Generation, error) {
	return firewall.Generation(f.generation.Load()), nil
}

func (f *policyFixture) Install(_ string, table firewall.Table) (firewall.Generation, error) {
	if table.Layer != firewall.IP {
		f.kernel.Lock()
		defer f.kernel.Unlock()
		if err := f.lacks[table.Layer]; err != nil {
			return 0, err
		}
		if table.Layer == firewall.Raw {
			f.raw.Store(&table)
		} else {
			f.bridged.Store(&table)
		}
		return firewall.Generation(f.generation.Add(1)), nil
	}
	if err := f.Host.Enter(f.T.Context(), "filter "+table.Interface); err != nil {
		return 0, err
	}
	f.tables.Store(table.Interface, table)
	return firewall.Generation(f.generation.Add(1)), nil
}

func (f *policyFixture) Master(string, int) (firewall.Master, error) {
	f.kernel.Lock()
	defer f.kernel.Unlock()
	return firewall.Master{IsBridge: f.isPort}, nil
}

func (f *policyFixture) setKernel(lacks map[firewall.Layer]error, isPort bool) {
	f.kernel.Lock()
	defer f.kernel.Unlock()
	f.lacks = lacks
	f.isPort = isPort
}

// scanned returns the state of device a after a scan.
func (f *policyFixture) scanned() tables.PolicyState {
	f.enforcer.Scan(f.Rows())
	time.Sleep(f.enforcer.Traits().MaxRetryDelay)
	synctest.Wait()
	return f.Row("a").Policy
}

func (f *policyFixture) accepts(ifName string, port uint16) bool {
	synctest.Wait()
	table, found := f.tables.Load(ifName)
	return !found || table.(firewall.Table).Rules[netpolicy.Ingress].Allows(netip.MustParseAddr("192.0.2.9"), "TCP", port)
}

func (f *policyFixture) addPolicy(name, spec string) { f.addPolicyFor("blue", name, spec) }

func (f *policyFixture) addPolicyFor(networks, name, spec string) {
	object := policytest.Object(f.T, f.namespace, name, networks, spec)
	require.NoError(f.T, f.api.Tracker().Create(netpolicy.Resource, object, f.namespace))
}

// prepare prepares a device for the pod whose name ends with the device's.
func (f *policyFixture) prepare(device string) error {
	name := map[string]string{"a": `, "podIfName": "eth1"`, "b": `, "podIfName": "eth2"`}[device]
	_, err := f.Prepare(f.T.Context(), newClaim(device, with("net", device), fromClaim(`{"network": "blue"`+name+`}`)))
	synctest.Wait()
	f.Host.TakeCalls()
	return err
}

func (f *policyFixture) start(device string) error {
	defer synctest.Wait()
	return f.Executor.AttachFor(f.T.Context(), f.Host.StartSandbox("pod-"+device, device), executor.Caller{})
}

func TestRulesPrecedeTheLink(t *testing.T) {
	policyTest(t, func(t *testing.T, f *policyFixture) {
		f.addPolicy("p", "podSelector: {matchLabels: {pod: a}}, ingress: [{from: [{podSelector: {}}]}, {ports: [{port: 80}]}]")
		require.NoError(t, errors.Join(f.prepare("a"), f.prepare("b")))
		f.api.ClearActions()
		f.Host.Fail["filter eth1"] = errors.New("no nftables")
		require.ErrorContains(t, f.start("a"), "no nftables")
		require.Equal(t, []string{"filter eth1"}, f.Host.TakeCalls())
		require.False(t, f.Executor.InPlace(f.Row("a").PodUID, "a"))

		clear(f.Host.Fail)
		require.NoError(t, errors.Join(f.start("a"), f.start("b")))
		require.Regexp(t, `^\[filter eth1 attach a \S+ filter eth2 attach b \S+$`, f.Host.TakeCalls())
		require.Empty(t, f.api.Actions(), "an attach makes no request")
		require.True(t, f.accepts("eth1", 80))
		require.False(t, f.accepts("eth1", 81), "an unresolved selector allows nothing")
		require.True(t, f.accepts("eth2", 81), "no policy selects the pod")
		require.Equal(t, "ingress is isolated, egress is open; the pod is isolated by p", f.Row("a").Policy.Message)
	})
}

func TestRulesFollowAndAreRepaired(t *testing.T) {
	policyTest(t, func(t *testing.T, f *policyFixture) {
		_, err := f.Prepare(t.Context(), newClaim("a", with("one", "a"), with("two", "b"), fromClaim(`{"network": "blue"}`)))
		require.NoError(t, errors.Join(err, f.start("a")))
		f.addPolicy("closed", "")
		require.False(t, f.accepts("eth1", 80))
		f.Host.TakeCalls()
		scan := func() []string { f.enforcer.Scan(f.Rows()); synctest.Wait(); return f.Host.TakeCalls() }
		require.Empty(t, scan())
		f.generation.Add(1)
		require.ElementsMatch(t, []string{"filter eth1", "filter eth2"}, scan())
		require.Empty(t, scan())

		// A restarted agent knows nothing, and cannot check the addresses.
		f.apiDown.Store(true)
		f.enforcer.Close()
		f.enforcer.Start()
		f.RulesChanged(f.namespace)
		f.addPolicy("web", "ingress: [{ports: [{port: 80}]}]")
		time.Sleep(time.Minute)
		require.Empty(t, scan(), "the former rules stay")
		require.Equal(t, netpolicy.ReasonRulesOutdated, f.Row("a").Policy.Reason)
		f.apiDown.Store(false)
		time.Sleep(time.Minute)
		require.Len(t, scan(), 2, "each interface goes directly to its new rules")
		require.True(t, f.accepts("eth1", 80))
		require.Equal(t, netpolicy.ReasonEnforced, f.Row("a").Policy.Reason)
	})
}

func formerOwner() *unstructured.Unstructured {
	owners := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{
		"peers": []any{map[string]any{"address": "192.0.2.1", "pod": "former"}},
	}}}
	owners.SetGroupVersionKind(v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.PeerSetKind))
	owners.SetName(netpolicy.OwnerSetName("blue", "192.0.2.1"))
	return owners
}

func TestAddressOfFormerPeerIsHeld(t *testing.T) {
	policyTest(t, func(t *testing.T, f *policyFixture) {
		owners := formerOwner()
		require.NoError(t, errors.Join(f.api.Tracker().Create(peerSets, owners, ""), f.prepare("a"), f.start("a")))
		time.Sleep(time.Minute)
		require.False(t, f.accepts("eth1", 80))
		require.Equal(t, netpolicy.ReasonAddressHeld, f.Row("a").Policy.Reason)
		require.NoError(t, f.api.Resource(peerSets).Delete(t.Context(), owners.GetName(), metav1.DeleteOptions{}))
		time.Sleep(f.enforcer.Traits().MaxRetryDelay)
		require.True(t, f.accepts("eth1", 80))
	})
}

func TestPrepareDoesNotTrustLaggingWatch(t *testing.T) {
	policyTest(t, func(t *testing.T, f *policyFixture) {
		silent := watch.NewFake()
		f.api.PrependWatchReactor(netpolicy.Resource.Resource, clienttesting.DefaultWatchReactor(silent, nil))
		require.NoError(t, f.prepare("a"))
		f.addPolicy("closed", "")
		require.ErrorContains(t, f.prepare("b"), "has not read")

		time.Sleep(time.Minute)
		f.enforcer.Scan(nil)
		require.True(t, silent.IsStopped(), "a namespace without pods is not watched")
	})
}

func TestBypasses(t *testing.T) {
	policyTest(t, func(t *testing.T, f *policyFixture) {
		f.bypass.Cause = "container app has NET_ADMIN"
		f.AddDevice(&claimtest.FakeDevice{Name: "c", NoLink: true})
		for device, want := range map[string]string{"a": f.bypass.Cause, "c": "VFIO"} {
			f.Networks.ByName["blue"] = &types.Network{Policy: &v2alpha1.PolicyEnforcement{Mode: v2alpha1.PolicyStrict}}
			require.ErrorContains(t, f.prepare(device), want)
			f.Networks.ByName["blue"].Policy.Mode = ""
			require.NoError(t, errors.Join(f.prepare(device), f.start(device)))
			require.Equal(t, netpolicy.ReasonBypassable, f.Row(device).Policy.Reason)
			require.Contains(t, f.Row(device).Policy.Message, want)
		}
		rdma := *f.Row("a")
		rdma.Config.RDMA = true
		rdma.Config.Joined = &types.Network{Policy: &v2alpha1.PolicyEnforcement{Mode: v2alpha1.PolicyStrict}}
		require.ErrorContains(t, f.enforcer.Permit(t.Context(), &rdma), "remove the parameter rdma")
	})
}
