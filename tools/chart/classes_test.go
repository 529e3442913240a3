// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// testClasses follows the manual's DPDK network through edits and obstacles.
func (g *gitOps) testClasses() {
	const name, class = "userplane", "userplane.networkdriver.cilium.io"
	t := g.t
	ctx := g.t.Context()
	classes := g.ResourceV1().DeviceClasses()
	namespace := func(name, team string) {
		g.write(object(t, "{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {team: %s}}}", name, team))
	}
	// awaitTemplates waits for the namespace and the requests of each template with the network's name.
	awaitTemplates := func(want ...string) {
		t.Helper()
		g.eventually(func(t *assert.CollectT) {
			list, err := g.ResourceV1().ResourceClaimTemplates("").
				List(ctx, metav1.ListOptions{FieldSelector: "metadata.name=" + name})
			require.NoError(t, err)
			var got []string
			for _, template := range list.Items {
				line := template.Namespace
				for _, request := range template.Spec.Spec.Devices.Requests {
					line += " " + request.Name
				}
				got = append(got, line)
			}
			require.ElementsMatch(t, want, got)
		})
	}
	awaitParameters := func(want string) {
		t.Helper()
		g.eventually(func(t *assert.CollectT) {
			got, err := classes.Get(ctx, class, metav1.GetOptions{})
			require.NoError(t, err)
			require.Len(t, got.Spec.Config, 1)
			require.JSONEq(t, want, string(got.Spec.Config[0].Opaque.Parameters.Raw))
		})
	}
	for name, team := range map[string]string{"red": "telco", "blue": "telco", "green": "web"} {
		namespace(name, team)
	}
	g.write(object(t, "{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: %s}, spec: {}}", class),
		object(t, "{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, "+
			"metadata: {namespace: blue, name: %s}, spec: {spec: {}}}", name))
	g.write(object(t, "{apiVersion: cilium.io/v2alpha1, kind: %s, metadata: {name: %s}, spec: {pools: [works], vlan: 200, "+
		"deviceClass: {driver: vfio-pci}, namespaceSelector: {matchLabels: {team: telco}}}}", v2alpha1.NetworkKind, name))

	t.Log("Other objects stay, and the status names them. A tenant's does not fail a health check.")
	g.expectOf(v2alpha1.NetworkKind, name, healthy, waits, "DeviceClass "+class+": it exists and is not this network's")
	awaitTemplates("blue")
	require.NoError(t, classes.Delete(ctx, class, metav1.DeleteOptions{}))
	g.expectOf(v2alpha1.NetworkKind, name, healthy, healthy, "ResourceClaimTemplate blue/userplane: it exists")
	awaitParameters(`{"network": "userplane", "driver": "vfio-pci"}`)
	awaitTemplates("blue", "red net")
	require.NoError(t, g.ResourceV1().ResourceClaimTemplates("blue").Delete(ctx, name, metav1.DeleteOptions{}))
	g.expectOf(v2alpha1.NetworkKind, name, healthy, healthy, "Pods can use the limit networkdriver.cilium.io/userplane")

	t.Log("A user's class keeps the limit.")
	g.write(object(t, "{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: rival}, "+
		"spec: {extendedResourceName: networkdriver.cilium.io/%s}}", name))
	g.expectOf(v2alpha1.NetworkKind, name, healthy, waits, "the class rival has the limit")
	own, err := classes.Get(ctx, class, metav1.GetOptions{})
	require.NoError(t, err)
	require.Nil(t, own.Spec.ExtendedResourceName)
	require.NoError(t, classes.Delete(ctx, "rival", metav1.DeleteOptions{}))
	g.expectOf(v2alpha1.NetworkKind, name, healthy, healthy, "Pods can use the limit networkdriver.cilium.io/userplane")

	t.Log("The objects follow the namespaces and the network.")
	namespace("later", "telco")
	namespace("red", "web")
	awaitTemplates("blue net", "later net")
	g.patch(v2alpha1.NetworkKind, name, `{"spec": {"pools": null, "rails": [{"pool": "works"}, {"pool": "slow"}],
		"deviceClass": {"driver": null, "rdma": true, "clock": "Read"}}}`)
	awaitTemplates("blue works slow", "later works slow")
	awaitParameters(`{"network": "userplane", "rdma": true, "clock": "Read"}`)
	g.patch(v2alpha1.NetworkKind, name, `{"spec": {"deviceClass": null}}`)
	awaitTemplates()
	g.eventually(func(t *assert.CollectT) {
		_, err := classes.Get(ctx, class, metav1.GetOptions{})
		require.True(t, apierrors.IsNotFound(err), err)
		status, err := json.Marshal(g.get(v2alpha1.NetworkKind, name).Object["status"])
		require.NoError(t, err)
		require.NotContains(t, string(status), v2alpha1.ConditionNetworkClassReady)
	})
}

// testUnowned moves a network of release 0.10.0 into Git. A restore leaves the same objects without an owner.
func (g *gitOps) testUnowned() {
	const name, kind = "moved", v2alpha1.NetworkKind
	t := g.t
	ctx := g.t.Context()
	classes := g.ResourceV1().DeviceClasses()
	templates := g.ResourceV1().ResourceClaimTemplates("default")
	access := blueprint.Access{Network: name, Driver: v2alpha1.DefaultDriverName, Pools: []string{"works"}, IfName: name}
	for _, typed := range []runtime.Object{access.Class(), access.Template("default"), blueprint.Network(name,
		v2alpha1.CiliumNetworkDriverNetworkSpec{
			Pools: access.Pools, NamespaceSelector: blueprint.Namespaces([]v2alpha1.LabelValue{"default"}),
		})} {
		created, err := blueprint.Manifest(typed)
		require.NoError(t, err)
		g.write(created)
	}
	g.patch(kind, name, `{"spec": {"deviceClass": {}}}`)
	g.expectOf(kind, name, healthy, healthy, "or the claim template moved. The class will not follow")
	class, err := classes.Get(ctx, blueprint.ClassName(name), metav1.GetOptions{})
	require.NoError(t, err)
	template, err := templates.Get(ctx, name, metav1.GetOptions{})
	require.NoError(t, err)
	require.Empty(t, append(class.OwnerReferences, template.OwnerReferences...))

	t.Log("An edit reports each object that differs, and the advice works.")
	g.patch(kind, name, `{"spec": {"pools": null, "rails": [{"pool": "works"}]}}`)
	g.expectOf(kind, name, healthy, waits, "it differs from what the network needs; to fix it: delete it")
	require.NoError(t, classes.Delete(ctx, class.Name, *metav1.NewRVDeletionPrecondition(class.ResourceVersion)))
	g.expectOf(kind, name, healthy, healthy, "ResourceClaimTemplate default/moved: it exists")
	require.NoError(t, templates.Delete(ctx, name, *metav1.NewRVDeletionPrecondition(template.ResourceVersion)))
	g.expectOf(kind, name, healthy, healthy, "Pods can use the limit")

	t.Log("The operator labels a class that release 0.7.0 has written.")
	_, err = classes.Patch(ctx, class.Name, types.MergePatchType, []byte(`{"metadata": {"labels": null}}`),
		metav1.PatchOptions{})
	require.NoError(t, err)
	g.eventually(func(t *assert.CollectT) {
		own, err := classes.Get(ctx, class.Name, metav1.GetOptions{})
		require.NoError(t, err)
		require.Equal(t, class.Labels, own.Labels)
	})
}

// testRails follows the advice in the status of a network with rails of VFs.
func (g *gitOps) testRails() {
	for _, rail := range []string{"rail0", "rail1"} {
		g.write(g.site(rail, rail, 1)...)
		g.report(rail+"-0", serves(0))
	}
	g.writeNetwork("fabric", "rails: [{pool: rail0}, {pool: rail1}]", "fabric")
	const namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: fabric, labels: {team: %s}}}"
	g.awaitClass("fabric", "matches no namespace")
	g.write(object(g.t, namespace, "fabric"))
	g.awaitClass("fabric", "Do not use a limit.* Set publish: PFs in the pools rail0, rail1, or")
	g.patch(v2alpha1.ClusterConfigKind, "rail0",
		`{"spec": {"spec": {"pools": [{"name": "rail0", "publish": "PFs", "filter": {"pfNames": ["ens1f0"]}}]}}}`)
	g.awaitClass("fabric", "Set publish: PFs in the pools rail1, or")
	g.write(object(g.t, namespace, "other"))
	g.awaitClass("fabric", "matches no namespace")
}

// writeNetwork writes a network with deviceClass for the namespaces of a team.
func (g *gitOps) writeNetwork(name, spec, team string) {
	g.write(object(g.t, "{apiVersion: cilium.io/v2alpha1, kind: %s, metadata: {name: %s}, "+
		"spec: {%s, deviceClass: {}, namespaceSelector: {matchLabels: {team: %s}}}}", v2alpha1.NetworkKind, name, spec, team))
}

// awaitClass waits until the message of a true condition ClassReady matches the pattern.
func (g *gitOps) awaitClass(name, pattern string) {
	g.t.Helper()
	g.eventually(func(t *assert.CollectT) { require.Regexp(t, pattern, g.classMessage(name)) })
}

// classMessage returns the message of the condition ClassReady, or "" unless that is true.
func (g *gitOps) classMessage(name string) string {
	var n v2alpha1.CiliumNetworkDriverNetwork
	assert.NoError(g.t, runtime.DefaultUnstructuredConverter.FromUnstructured(g.get(v2alpha1.NetworkKind, name).Object, &n))
	if !meta.IsStatusConditionTrue(n.Status.Conditions, v2alpha1.ConditionNetworkClassReady) {
		return ""
	}
	return meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionNetworkClassReady).Message
}

// testClassesPolicy checks that the operator may write what package blueprint builds, and no variation of it.
func (c *cluster) testClassesPolicy(t *testing.T) {
	c.install(t, enabled(), Options{})
	operator := c.agentClient(t, "kube-system", "cilium-network-driver-operator", "")
	access := blueprint.Access{
		Network: "lan", Driver: v2alpha1.DefaultDriverName, Pools: []string{"a", "b.c"}, Rails: true, VFIO: true,
	}
	manifest := func(typed runtime.Object) *unstructured.Unstructured {
		o, err := blueprint.Manifest(typed)
		require.NoError(t, err)
		o.SetOwnerReferences([]metav1.OwnerReference{
			{APIVersion: "cilium.io/v2alpha1", Kind: v2alpha1.NetworkKind, Name: "lan", UID: "1"},
		})
		return o
	}
	create := func(o *unstructured.Unstructured) error {
		_, err := c.resource(t, operator, o).Create(t.Context(), o, metav1.CreateOptions{DryRun: dryRun})
		return err
	}
	type (
		class    = resourceapi.DeviceClass
		template = resourceapi.ResourceClaimTemplate
	)
	selector := func(c *class) *string { return &c.Spec.Selectors[0].CEL.Expression }
	for words, changes := range map[string][]func(*class){
		"only the name":  {func(c *class) { c.Name = "gpu.example.com" }},
		"only the limit": {func(c *class) { c.Spec.ExtendedResourceName = new("example.com/gpu") }},
		"only the parameters": {
			func(c *class) { c.Spec.Config = nil },
			func(c *class) { c.Spec.Config[0].Opaque.Driver = "gpu.example.com" },
			func(c *class) { c.Spec.Config[0].Opaque.Parameters.Raw = []byte(`{"network": "other"}`) },
			func(c *class) { c.Spec.Config[0].Opaque.Parameters.Raw = []byte(`{"network": "lan", "mtu": 9000}`) },
		},
		"only the devices": {
			func(c *class) { c.Spec.Selectors = nil },
			func(c *class) { *selector(c) += " || true" },
			func(c *class) { *selector(c) = strings.Replace(*selector(c), "networkdriver", "gpu", 1) },
		},
	} {
		for _, change := range changes {
			changed := access.Class()
			change(changed)
			waitDenied(t, func() error { return create(manifest(changed)) }, words)
		}
	}
	request := func(t *template) *resourceapi.ExactDeviceRequest { return t.Spec.Spec.Devices.Requests[1].Exactly }
	for _, change := range []func(*template){
		func(t *template) { t.Name = "gpu" },
		func(t *template) { request(t).DeviceClassName = "gpu.example.com" },
		func(t *template) { request(t).AllocationMode = resourceapi.DeviceAllocationModeAll },
		func(t *template) {
			t.Spec.Spec.Devices.Config = []resourceapi.DeviceClaimConfiguration{
				{DeviceConfiguration: blueprint.Parameters(access.Driver, []byte(`{"vlan": 7}`))},
			}
		},
	} {
		changed := access.Template("default")
		change(changed)
		waitDenied(t, func() error { return create(manifest(changed)) }, "cilium-network-driver-classes")
	}
	labeled := manifest(access.Template("default"))
	require.NoError(t, unstructured.SetNestedField(labeled.Object, "b", "spec", "metadata", "labels", "a"))
	require.ErrorContains(t, create(labeled), "cilium-network-driver-classes")
	require.NoError(t, create(manifest(access.Class())))
	require.NoError(t, create(manifest(access.Template("default"))))

	// Without the webhook, its label permits nothing. Nor may the operator touch a class that no network owns.
	for _, typed := range []runtime.Object{access.Template("default"), access.Class()} {
		foreign := manifest(typed)
		foreign.SetOwnerReferences(nil)
		foreign.SetLabels(map[string]string{"networkdriver.cilium.io/multus-annotation": "true"})
		waitDenied(t, func() error { return create(foreign) }, "that it manages")
		require.NoError(t, c.apply(t, "", metav1.PatchOptions{}, foreign))
		err := c.resource(t, operator, foreign).Delete(t.Context(), foreign.GetName(), metav1.DeleteOptions{})
		require.ErrorContains(t, err, "that it manages")
	}
	_, err := c.resource(t, operator, manifest(access.Class())).
		Update(t.Context(), manifest(access.Class()), metav1.UpdateOptions{})
	require.ErrorContains(t, err, "that it manages")
}

func (c *cluster) testPoolsPolicy(t *testing.T) {
	c.install(t, enabled(), Options{})
	warnings := func(kind, spec string, args ...any) string {
		var out strings.Builder
		config := rest.CopyConfig(c.config)
		config.WarningHandler = rest.NewWarningWriter(&out, rest.WarningWriterOptions{})
		o := object(t, "{apiVersion: cilium.io/v2alpha1, kind: "+kind+", metadata: {name: c}, spec: "+spec+"}", args...)
		_, err := c.resource(t, dynamic.NewForConfigOrDie(config), o).
			Create(t.Context(), o, metav1.CreateOptions{DryRun: dryRun})
		assert.NoError(t, err)
		return out.String()
	}
	const first, second = "{name: a, filter: {pfNames: [ens1f0]}}, {name: none}", "{name: b, filter: {pfNames: [%s]}}"
	const group = "nodeGroups: [{name: g, nodeSelector: {}, patch: {pools: [" + second + "]}}]"
	for spec, kind := range map[string]string{
		"{pools: [" + first + ", " + second + "]}":         v2alpha1.NodeConfigKind,
		"{spec: {pools: [" + first + ", " + second + "]}}": v2alpha1.ClusterConfigKind,
		"{spec: {pools: [" + first + "]}, " + group + "}":  v2alpha1.ClusterConfigKind,
	} {
		require.Eventually(t, func() bool {
			return strings.Contains(warnings(kind, spec, "ens1f0"), "the pools a, b have equal filters")
		}, testTimeout, 50*time.Millisecond, spec)
		require.Empty(t, warnings(kind, spec, "ens2f0"))
	}
}
