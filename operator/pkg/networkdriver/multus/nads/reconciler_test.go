// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

// fixture runs the reconciler on objects in memory. The model test in package podnetworks has a real API server.
type fixture struct {
	*testing.T
	client.Client
	reconciler *reconciler
	// events holds the newest events of each NAD, which all have the same action.
	events, actions map[string]string
}

// noNodes is a reader without NodeConfigs.
type noNodes struct{ client.Reader }

func (noNodes) List(_ context.Context, list client.ObjectList, _ ...client.ListOption) error {
	*list.(*nodeconfigs.List) = nodeconfigs.List{}
	return nil
}

func newFixture(t *testing.T, policies bool) *fixture {
	scheme := runtime.NewScheme()
	builder := runtime.NewSchemeBuilder(corev1.AddToScheme, resourceapi.AddToScheme, v2alpha1.AddToScheme)
	require.NoError(t, builder.AddToScheme(scheme))
	f := &fixture{
		T: t, Client: fake.NewClientBuilder().WithScheme(scheme).WithGlobalResourceVersionCounter().Build(),
		events: map[string]string{}, actions: map[string]string{},
	}
	f.reconciler = &reconciler{
		Settings: Settings{Namespaces: labels.Everything(), Isolation: true, Policies: policies},
		cache:    f, api: f, nodeConfigs: noNodes{}, writer: f, dryRunner: client.NewDryRunClient(f),
		reporter: reporter{events: f}, rejected: map[client.ObjectKey]rejection{},
		recentTemplates: recent{}, recentNetworks: recent{}, pausedUntil: map[string]time.Time{},
	}
	for _, name := range []string{"default", "red", "blue"} {
		f.create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{
			Name: name, Labels: map[string]string{corev1.LabelMetadataName: name},
		}})
	}
	f.create(&resourceapi.DeviceClass{ObjectMeta: metav1.ObjectMeta{
		Name: "macvlan-eth1.networkdriver.cilium.io", Annotations: map[string]string{
			multus.ClassNamespacesAnnotation: "*", multus.ClassDeviceAnnotation: "macvlan eth1 bridge",
			multus.ClassPoolsAnnotation: "macvlan-eth1",
		},
	}})
	return f
}

// Eventf implements [events.EventRecorder].
func (f *fixture) Eventf(regarding, _ runtime.Object, _, reason, action, note string, args ...any) {
	name := client.ObjectKeyFromObject(regarding.(client.Object)).String()
	if f.actions[name] != action {
		f.events[name] = ""
		f.actions[name] = action
	}
	f.events[name] += reason + ": " + fmt.Sprintf(note, args...) + "\n"
}

func (f *fixture) create(object client.Object) { require.NoError(f, f.Create(f.Context(), object)) }

func keyOf(name string) client.ObjectKey {
	namespace, name, _ := strings.Cut(name, "/")
	return client.ObjectKey{Namespace: namespace, Name: name}
}

func inRange(cidr string) string {
	return fmt.Sprintf(`"ipam": {"type": "whereabouts", "range": %q}`, cidr)
}

// put creates or changes a macvlan NAD, and returns it as the converter's input.
func (f *fixture) put(name, fields, policy string) manifest.Object {
	nad := newNAD()
	require.NoError(f, client.IgnoreNotFound(f.Get(f.Context(), keyOf(name), nad)))
	nad.Object["spec"] = map[string]any{"config": `{"type": "macvlan", "master": "eth1", ` + fields + "}"}
	nad.SetAnnotations(map[string]string{multus.PolicyAnnotation: policy})
	if nad.GetUID() != "" {
		require.NoError(f, f.Update(f.Context(), nad))
	} else {
		nad.SetNamespace(keyOf(name).Namespace)
		nad.SetName(keyOf(name).Name)
		nad.SetUID(types.UID(name))
		f.create(nad)
	}
	return manifest.Object{Content: nad.Object}
}

// migrate applies the networks, the templates and the definitions' own classes that kubectl ndev convert prints.
func (f *fixture) migrate(isolation bool, nads ...manifest.Object) {
	result, err := convert.Convert(nads, convert.Options{DriverName: v2alpha1.DefaultDriverName, NamespaceIsolation: isolation})
	require.NoError(f, err)
	for _, object := range result.Objects {
		if kind := object.GetKind(); kind == v2alpha1.NetworkKind || kind == "ResourceClaimTemplate" ||
			kind == "DeviceClass" && object.GetAnnotations()[multus.ClassDeviceAnnotation] == "" {
			f.create(object)
		}
	}
}

func (f *fixture) pass() {
	_, err := f.reconciler.Reconcile(f.Context(), reconcile.Request{})
	require.NoError(f, err)
}

// converge runs passes until there is nothing left to write, and returns the networks.
func (f *fixture) converge() []*network {
	for range 100 {
		clear(f.reconciler.pausedUntil)
		f.pass()
		c, err := f.reconciler.read(f.Context())
		require.NoError(f, err)
		if !c.differsFrom(newPlan(f.reconciler.Settings, c, nil, passLimits{})) {
			f.pass()
			return c.networks
		}
	}
	f.Fatal("the reconciler does not come to rest")
	return nil
}

// networkOf returns the network that new pods of a NAD join.
func (f *fixture) networkOf(name string) *network {
	t := &template{}
	n := &network{}
	require.NoError(f, f.Get(f.Context(), keyOf(name), t))
	require.NoError(f, f.Get(f.Context(), client.ObjectKey{Name: networkOf(t)}, n))
	return n
}

func (f *fixture) requireConverted(name, cidr string) {
	f.Helper()
	require.True(f, strings.HasPrefix(f.events[name], reasonConverted+":"), f.events[name])
	require.Equal(f, cidr, f.networkOf(name).Spec.Subnets[0].CIDR)
}

func TestNADsChangeTogether(t *testing.T) {
	f := newFixture(t, false)
	f.put("red/a", inRange("10.1.0.0/23"), "")
	f.put("blue/a", inRange("10.1.0.0/23"), "")
	shared := f.converge()[0].Name

	f.put("red/a", inRange("10.1.0.0/24"), "")
	f.converge()
	require.Contains(t, f.events["red/a"], errOverlap.Error())
	require.Equal(t, "10.1.0.0/23", f.networkOf("red/a").Spec.Subnets[0].CIDR, "the previous version stays")

	t.Log("Each half overlaps the other NAD's previous version.")
	f.put("blue/a", inRange("10.1.1.0/24"), "")
	require.Len(t, f.converge(), 2)
	f.requireConverted("red/a", "10.1.0.0/24")
	f.requireConverted("blue/a", "10.1.1.0/24")
	require.Contains(t, []string{f.networkOf("red/a").Name, f.networkOf("blue/a").Name}, shared)

	t.Log("The NAD that is in effect keeps its range, although the other one is older.")
	f.put("blue/a", inRange("10.1.0.0/25"), "")
	f.put("red/a", inRange("10.1.0.0/24")+`, "mtu": 1400`, "")
	f.converge()
	f.requireConverted("red/a", "10.1.0.0/24")
	require.Contains(t, f.events["blue/a"], errOverlap.Error())
}

// TestNetworksOfEarlierRelease starts from the objects that release 0.4.0 writes.
func TestNetworksOfEarlierRelease(t *testing.T) {
	f := newFixture(t, true)
	const name = "nad-0123456789abcdef"
	old := &network{ObjectMeta: metav1.ObjectMeta{
		Name: name, UID: "old", Labels: map[string]string{v2alpha1.LiveNADLabel: "true"},
		Annotations: map[string]string{multus.DefinitionsAnnotation: "blue/b,red/a"},
	}, Spec: networkSpec{Pools: []string{"macvlan-eth1"}, Subnets: []v2alpha1.NetworkSubnet{{CIDR: "10.1.0.0/24"}}}}
	f.create(old)
	for _, nad := range []string{"red/a", "blue/b"} {
		d, err := convert.NewDefinition(f.put(nad, inRange("10.1.0.0/24"), ""), f.classes(), convert.Options{NamespaceIsolation: true})
		require.NoError(t, err)
		f.create(liveTemplate(d, name))
	}
	before := &resourceapi.ResourceClaimTemplateList{}
	after := &resourceapi.ResourceClaimTemplateList{}
	require.NoError(t, f.List(t.Context(), before))
	networks := f.converge()
	require.NoError(t, f.List(t.Context(), after))
	require.Equal(t, before.Items, after.Items)
	require.Len(t, networks, 1)
	require.Equal(t, old.UID, networks[0].UID)
	require.Equal(t, &v2alpha1.PolicyEnforcement{Attachments: []string{"blue/b", "red/a"}},
		networks[0].Spec.Policy)

	t.Log("Without the feature, the network costs nothing again.")
	f.reconciler.Policies = false
	f.reconciler.memos = memos{}
	networks = f.converge()
	require.Equal(t, old.UID, networks[0].UID)
	require.Nil(t, networks[0].Spec.Policy)
}

func (f *fixture) classes() []resourceapi.DeviceClass {
	classes := &resourceapi.DeviceClassList{}
	require.NoError(f, f.List(f.Context(), classes))
	return classes.Items
}

func TestConvertedNetworkThatNADsShare(t *testing.T) {
	f := newFixture(t, false)
	small := `"mtu": 1400, `
	large := `"mtu": 9000, `
	f.migrate(false, f.put("red/a", small+inRange("10.1.0.0/24"), v2alpha1.PolicyStrict),
		f.put("red/b", large+inRange("10.1.0.0/24"), v2alpha1.PolicyStrict))
	applied := f.converge()[0]

	t.Log("A third copy joins without a change of the network.")
	f.put("blue/c", small+inRange("10.1.0.0/24"), v2alpha1.PolicyStrict)
	require.Equal(t, []*network{applied}, f.converge())
	f.requireConverted("blue/c", "10.1.0.0/24")
	require.Contains(t, f.events["blue/c"], "ask for blue/c to be added to that network's spec.policy.attachments")

	t.Log("The network changes once all its NADs have changed, and keeps its selector and policy.")
	for name, mtu := range map[string]string{"red/a": small, "red/b": large, "blue/c": small} {
		require.Equal(t, []*network{applied}, f.converge())
		f.put(name, mtu+inRange("10.1.0.0/23"), v2alpha1.PolicyStrict)
	}
	applied.Spec.Subnets[0].CIDR = "10.1.0.0/23"
	networks := f.converge()
	require.Len(t, networks, 1)
	require.Equal(t, applied.Spec, networks[0].Spec)
	for _, name := range []string{"red/a", "red/b", "blue/c"} {
		f.requireConverted(name, "10.1.0.0/23")
	}
}

func TestNADAppliedBeforeItsConvertedTemplate(t *testing.T) {
	f := newFixture(t, false)
	f.migrate(true, f.put("red/a", inRange("10.1.0.0/24"), ""))
	n := f.networkOf("red/a")
	n.Spec.Subnets[0].Exclude = []string{"10.1.0.5"}
	require.NoError(t, f.Update(t.Context(), n))
	require.NoError(t, f.Delete(t.Context(), &template{ObjectMeta: metav1.ObjectMeta{Namespace: "red", Name: "a"}}))
	require.Equal(t, n.Spec, f.converge()[0].Spec)
}

func TestEditNeverWeakensPolicy(t *testing.T) {
	for _, fields := range []string{inRange("10.1.0.0/24"), inRange("10.2.0.0/24"), `"ipam": {}`} {
		f := newFixture(t, true)
		f.put("red/own", inRange("10.1.0.0/24"), v2alpha1.PolicyStrict)
		f.converge()
		f.put("red/own", fields, "")
		f.converge()
		require.Contains(t, f.events["red/own"], "add the annotation networkdriver.cilium.io/policy=Strict")
		require.Equal(t, v2alpha1.PolicyStrict, f.networkOf("red/own").Spec.Policy.Mode)
	}

	f := newFixture(t, true)
	f.migrate(true, f.put("red/a", inRange("10.1.0.0/24"), v2alpha1.PolicyBestEffort))
	f.put("red/a", `"ipam": {}`, "")
	f.converge()
	require.Contains(t, f.events["red/a"], "add the annotation networkdriver.cilium.io/policy=Default")

	t.Log("A copy cannot make another tenant's network stricter.")
	f.put("red/b", inRange("10.2.0.0/24"), "")
	f.converge()
	f.put("blue/b", inRange("10.2.0.0/24"), v2alpha1.PolicyStrict)
	f.converge()
	require.Contains(t, f.events["blue/b"], errOverlap.Error())
	require.Empty(t, f.networkOf("red/b").Spec.Policy.Mode)
}

func TestModeOnlyWhereNADsAskForIt(t *testing.T) {
	f := newFixture(t, true)
	f.put("red/a", inRange("10.1.0.0/24"), "")
	f.put("red/asks", inRange("10.2.0.0/24"), v2alpha1.PolicyBestEffort)
	f.converge()
	earlier := f.networkOf("red/a")
	earlier.Spec.Policy.Mode = v2alpha1.PolicyBestEffort // as release 0.10.0 wrote it
	require.NoError(t, f.Update(t.Context(), earlier))
	f.converge()
	require.Equal(t, &v2alpha1.PolicyEnforcement{Attachments: []string{"red/a"}}, f.networkOf("red/a").Spec.Policy)
	require.Equal(t, v2alpha1.PolicyBestEffort, f.networkOf("red/asks").Spec.Policy.Mode)

	f.put("blue/copy", inRange("10.1.0.0/24"), v2alpha1.PolicyBestEffort)
	f.converge()
	require.Equal(t, &v2alpha1.PolicyEnforcement{Attachments: []string{"blue/copy", "red/a"}},
		f.networkOf("red/a").Spec.Policy, "a copy cannot weaken another tenant's network")
}

func TestNADsThatPoliciesCannotName(t *testing.T) {
	f := newFixture(t, true)
	f.migrate(true, f.put("red/converted", inRange("10.2.0.0/24"), ""))
	f.put("red/static", `"ipam": {}`, "")
	f.put("red/annotated", `"ipam": {}`, v2alpha1.PolicyBestEffort)
	for i := range v2alpha1.MaxPolicyAttachments {
		f.put(fmt.Sprint("red/copy", i), inRange("10.1.0.0/24"), "")
	}
	f.converge()
	f.put("blue/late", inRange("10.1.0.0/24"), "") // Its name sorts first.
	f.converge()
	f.requireConverted("blue/late", "10.1.0.0/24")
	gaps := map[string]string{
		"red/converted": "an administrator manages its network red-converted", "red/static": "it has no network",
		"blue/late": "64 other NetworkAttachmentDefinitions share its network",
	}
	for name, events := range f.events {
		require.Equal(t, gaps[name] != "", strings.Contains(events, reasonNotEnforced), name)
		require.Contains(t, events, gaps[name])
	}
	require.Len(t, f.events, v2alpha1.MaxPolicyAttachments+4)
	require.Nil(t, f.networkOf("red/converted").Spec.Policy)
}

func TestTemplateGivesNoAccess(t *testing.T) {
	f := newFixture(t, false)
	f.put("red/a", inRange("10.1.0.0/24"), "")
	want := f.converge()
	copied := &template{}
	require.NoError(t, f.Get(t.Context(), keyOf("red/a"), copied))
	copied.Namespace = "blue"
	copied.ResourceVersion = ""
	f.create(copied)
	f.put("blue/a", "invalid", "")
	require.Equal(t, want, f.converge())
	require.Error(t, f.Get(t.Context(), keyOf("blue/a"), copied))
}

func TestBacklogOfOneNamespace(t *testing.T) {
	f := newFixture(t, false)
	putAll := func(cidr string) {
		for i := range backlogSize + 4 {
			f.put(fmt.Sprint("blue/a", i), inRange(cidr), "")
		}
	}
	putAll("10.1.0.0/24")
	f.put("red/a", inRange("10.2.0.0/24"), "")
	f.pass()
	f.requireConverted("red/a", "10.2.0.0/24")
	require.Len(t, f.events, 2)
	require.Contains(t, f.reconciler.pausedUntil, "blue")
	require.NotContains(t, f.reconciler.pausedUntil, "red")
	f.converge()

	t.Log("More NADs than one pass takes can change together.")
	putAll("10.1.0.0/23")
	f.pass()
	f.requireConverted("blue/a0", "10.1.0.0/23")
	f.converge()
	for i := range backlogSize + 4 {
		f.put(fmt.Sprint("blue/a", i), inRange(fmt.Sprintf("10.1.%d.0/24", i%2)), "")
	}
	networks := f.converge()
	f.requireConverted("blue/a1", "10.1.1.0/24")

	t.Log("Deleted templates and deleted NADs are a backlog too.")
	afterPass := func() int {
		f.pass()
		templates := &resourceapi.ResourceClaimTemplateList{}
		require.NoError(t, f.List(t.Context(), templates, client.InNamespace("blue")))
		return len(templates.Items)
	}
	require.NoError(t, f.DeleteAllOf(t.Context(), &template{}, client.InNamespace("blue")))
	require.Equal(t, 1, afterPass())
	require.Equal(t, networks, f.converge())
	require.NoError(t, f.DeleteAllOf(t.Context(), newNAD(), client.InNamespace("blue")))
	require.Equal(t, backlogSize+3, afterPass())
}

func TestRefusalIsRepeated(t *testing.T) {
	f := newFixture(t, false)
	f.put("red/good", inRange("10.1.0.0/24"), "")
	f.put("red/bad", "invalid", "")
	f.converge()
	c, err := f.reconciler.read(t.Context())
	require.NoError(t, err)
	for after, want := range []int{0, 1} {
		clear(f.events)
		f.reconciler.reporter.report(f.reconciler.Settings, newPlan(f.reconciler.Settings, c, nil, passLimits{}),
			time.Now().Add(time.Duration(after)*repeatProblems))
		require.Len(t, f.events, want)
	}
	require.Contains(t, f.events["red/bad"], reasonFailed)
}
