// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

// The model has few names and ranges, so that they often collide.
var (
	tenants     = []string{"default", "green", "amber"}
	parentNames = []string{"eth1", "eth2"}
	nodeNames   = []string{"node1", "node2"}
	ranges      = []string{"10.1.0.0/24", "10.1.0.0/24", "10.1.0.0/23", "10.1.1.0/24", "10.2.0.0/24"}
	sentinel    = client.ObjectKey{Namespace: "sentinel", Name: "sentinel"}
)

const sentinelParent = "eth9"

type network = v2alpha1.CiliumNetworkDriverNetwork

// nadSpec is a version of a macvlan NAD. Without a cidr it has no IPAM, and without a parent it is invalid.
type nadSpec struct {
	parent, cidr, policy, owner string
	mtu                         int
}

// appliedNetwork is a network as the administrator wrote it.
type appliedNetwork struct {
	*network
	// hasEditedNAD is true once a NAD from which it was converted may have changed.
	hasEditedNAD bool
	// hasNamedOwner is true once such a NAD may have asked for an addressOwner.
	hasNamedOwner bool
}

// appliedTemplate is a template that the administrator has converted from source.
type appliedTemplate struct {
	*resourceapi.ResourceClaimTemplate
	source       nadSpec
	hasEditedNAD bool
}

// object returns the NAD. Its versions differ in white space.
func (s nadSpec) object(key client.ObjectKey, version int) *unstructured.Unstructured {
	fields := fmt.Sprintf(`"master": %q, "mtu": %d`, s.parent, s.mtu)
	if s.cidr != "" {
		fields += fmt.Sprintf(`, "ipam": {"type": "whereabouts", "range": %q}`, s.cidr)
	}
	nad := newNAD(key.Namespace, key.Name, fields+strings.Repeat(" ", version%1000))
	nad.SetAnnotations(map[string]string{multus.PolicyAnnotation: s.policy, multus.AddressOwnerAnnotation: s.owner})
	return nad
}

func (m *model) anyKey() client.ObjectKey {
	return client.ObjectKey{Namespace: pick(m, tenants...), Name: pick(m, "a", "b")}
}

// anySpec returns a valid NAD with a range.
func (m *model) anySpec() nadSpec {
	return nadSpec{
		parent: pick(m, "eth1", "eth1", "eth1", "eth2"), cidr: pick(m, ranges...), mtu: pick(m, 0, 0, 0, 1400),
		policy: pick(m, "", "", "", "", v2alpha1.PolicyBestEffort, v2alpha1.PolicyStrict),
		owner:  pick(m, "", "", "", "", "", "", v2alpha1.AddressOwnerPod, v2alpha1.AddressOwnerVirtualMachine),
	}
}

// change makes one random change.
func (m *model) change() {
	if len(m.nads) == 0 {
		pick(m, m.editNAD, m.editNAD, m.migrate)()
		return
	}
	key := pick(m, sortedKeys(m.nads)...)
	spec := m.nads[key]
	var changes []func()
	add := func(weight int, change func()) { changes = append(changes, slices.Repeat([]func(){change}, weight)...) }
	add(8, m.editNAD)
	add(8, func() { m.putNAD(m.anyKey(), spec) })
	add(3, func() { m.editCopies(spec) })
	add(5, func() { m.deleteNAD(key) })
	add(3, func() { m.deleteNAD(key); m.putNAD(key, spec) })
	add(3, m.migrate)
	add(2, m.writeNetwork)
	add(2, m.deleteAnyNetwork)
	add(3, func() { m.label(pick(m, tenants...), m.anyLabels()) })
	add(1, func() { m.recreateNamespace(pick(m, tenants[1:]...)) })
	add(3, func() {
		m.publish(cmp.Or(spec.parent, parentNames[0]), pick(m, "*", "*", "*", "green", "default, amber"))
	})
	add(1, func() { m.toggleClass(pick(m, parentNames...)) })
	add(2, func() { m.setNode(pick(m, nodeNames...), pick(m, true, true, false)) })
	add(1, func() { m.setTaint(pick(m, nodeNames...), pick(m, true, true, false)) })
	add(1, m.writeFabric)
	add(2, func() { node := pick(m, nodeNames...); m.stopPods(func(p *runningPod) bool { return p.node == node }) })
	add(1, func() { m.t.Log("stop the operator"); m.pauseOperator(); m.policies = pick(m, m.policies, true) })
	pick(m, changes...)()
}

func (m *model) editNAD() {
	spec := m.anySpec()
	switch m.random.IntN(10) {
	case 0:
		spec.parent = ""
	case 1, 2:
		spec.cidr = ""
	}
	m.putNAD(m.anyKey(), spec)
}

// editCopies makes the same change in all equal NADs, as the upgrade of a chart does.
func (m *model) editCopies(old nadSpec) {
	next := old
	next.cidr = pick(m, ranges...)
	for _, key := range sortedKeys(m.nads) {
		if m.nads[key] == old {
			m.putNAD(key, next)
		}
	}
}

func (m *model) putNAD(key client.ObjectKey, spec nadSpec) {
	m.t.Logf("put NAD %s %+v", key, spec)
	if t := m.templates[key]; t != nil && t.source != spec {
		t.hasEditedNAD = true
	}
	for _, n := range m.networks {
		if slices.Contains(multus.SplitList(n.Annotations[multus.DefinitionsAnnotation]), key.String()) &&
			(m.templates[key] == nil || m.templates[key].hasEditedNAD) {
			n.hasEditedNAD = true
			n.hasNamedOwner = n.hasNamedOwner || spec.owner != ""
		}
	}
	m.versions++
	nad := spec.object(key, m.versions)
	if _, exists := m.nads[key]; exists {
		m.replaceNAD(nad)
	} else {
		m.create(nad)
	}
	m.nads[key] = spec
	m.stored[key] = nad
}

func (m *model) replaceNAD(nad *unstructured.Unstructured) {
	m.patch(nad, map[string]any{"op": "add", "path": "/spec", "value": nad.Object["spec"]},
		map[string]any{"op": "add", "path": "/metadata/annotations", "value": nad.GetAnnotations()})
}

func (m *model) patch(object client.Object, operations ...map[string]any) {
	raw, err := json.Marshal(operations)
	require.NoError(m.t, err)
	require.NoError(m.t, m.Patch(m.t.Context(), object, client.RawPatch(types.JSONPatchType, raw)))
}

// merge patches an object, unless it is gone.
func (m *model) merge(object client.Object, patch string) {
	err := m.Patch(m.t.Context(), object.DeepCopyObject().(client.Object), client.RawPatch(types.MergePatchType, []byte(patch)))
	require.NoError(m.t, client.IgnoreNotFound(err))
}

func (m *model) setFinalizers(object client.Object, finalizers ...string) {
	list, err := json.Marshal(finalizers)
	require.NoError(m.t, err)
	m.merge(object, fmt.Sprintf(`{"metadata": {"finalizers": %s}}`, list))
}

func (m *model) deleteNAD(key client.ObjectKey) {
	m.t.Log("delete NAD", key)
	m.delete(newNAD(key.Namespace, key.Name, ""))
	delete(m.nads, key)
	delete(m.stored, key)
}

// convertNADs returns the networks and templates that kubectl ndev convert prints.
func (m *model) convertNADs(nads map[client.ObjectKey]nadSpec, isolation bool) (
	networks []*network, templates []*resourceapi.ResourceClaimTemplate,
) {
	var input []manifest.Object
	for key, spec := range nads {
		input = append(input, manifest.Object{Content: spec.object(key, 0).Object})
	}
	result, err := convert.Convert(input,
		convert.Options{DriverName: v2alpha1.DefaultDriverName, NamespaceIsolation: isolation})
	require.NoError(m.t, err)
	for _, object := range result.Objects {
		switch n, t := (&network{}), (&resourceapi.ResourceClaimTemplate{}); object.GetKind() {
		case v2alpha1.NetworkKind:
			require.NoError(m.t, runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, n))
			networks = append(networks, n)
		case "ResourceClaimTemplate":
			require.NoError(m.t, runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, t))
			templates = append(templates, t)
		}
	}
	return networks, templates
}

// migrate converts one NAD, or two that share a network. They are applied before or after the result.
func (m *model) migrate() {
	spec := m.anySpec()
	nads := map[client.ObjectKey]nadSpec{m.anyKey(): spec}
	if pick(m, false, false, true) {
		spec.mtu = pick(m, 0, 1400)
		nads[m.anyKey()] = spec
	}
	nadsFirst := pick(m, true, false)
	for _, key := range sortedKeys(nads) {
		m.deleteNAD(key)
		if nadsFirst {
			m.putNAD(key, nads[key])
		}
	}
	networks, templates := m.convertNADs(nads, pick(m, true, true, false))
	if spec.owner == "" && pick(m, true, false) {
		addOwnSettings(networks[0])
	}
	m.applyNetwork(networks[0])
	for _, template := range templates {
		m.applyTemplate(template, nads[client.ObjectKeyFromObject(template)])
	}
	for _, key := range sortedKeys(nads) {
		if !nadsFirst {
			m.putNAD(key, nads[key])
		}
	}
}

// addOwnSettings adds what the converter derives from a virtual machine in its input, and what no NAD can express.
func addOwnSettings(n *network) {
	n.Spec.AddressOwner = v2alpha1.AddressOwnerVirtualMachine
	n.Spec.DuplicateAddressDetection = v2alpha1.DetectionPrevent
}

// writeNetwork applies a network that a NAD can be equal to, for the namespaces with a label.
func (m *model) writeNetwork() {
	networks, _ := m.convertNADs(map[client.ObjectKey]nadSpec{m.anyKey(): m.anySpec()}, true)
	n := networks[0]
	n.ObjectMeta = metav1.ObjectMeta{Name: "office"}
	n.Spec.NamespaceSelector = &v2alpha1.LabelSelector{MatchLabels: map[string]v2alpha1.LabelValue{"office": "yes"}}
	if n.Spec.Policy != nil {
		n.Spec.Policy.Attachments = nil
	}
	m.applyNetwork(n)
}

// writeFabric applies a network that gives each node a prefix.
func (m *model) writeFabric() {
	m.applyNetwork(&network{ObjectMeta: metav1.ObjectMeta{Name: "fabric"}, Spec: v2alpha1.CiliumNetworkDriverNetworkSpec{
		NamespaceSelector: &v2alpha1.LabelSelector{}, Pools: []string{"rail"}, Subnets: []v2alpha1.NetworkSubnet{
			{CIDR: "10.9.0.0/28", PerNode: &v2alpha1.SubnetPerNode{PrefixLength: pick[int32](m, 28, 29, 30)}},
		},
	}})
}

// recreate replaces an object, even if the operator creates one of that name in between.
func (m *model) recreate(object client.Object) {
	object.SetResourceVersion("")
	object.SetUID("")
	object.SetManagedFields(nil)
	m.until(func() error {
		m.delete(object)
		return m.Create(m.t.Context(), object)
	})
}

func (m *model) applyNetwork(n *network) {
	m.t.Log("apply network", n.Name, describe(n))
	applied := &appliedNetwork{network: n.DeepCopy(), hasEditedNAD: n.Labels[v2alpha1.LiveNADLabel] != ""}
	applied.hasNamedOwner = applied.hasEditedNAD
	m.recreate(applied.network)
	m.networks[n.Name] = applied
}

func (m *model) applyTemplate(template *resourceapi.ResourceClaimTemplate, source nadSpec) {
	key := client.ObjectKeyFromObject(template)
	m.t.Log("apply template", key)
	m.templates[key] = &appliedTemplate{ResourceClaimTemplate: template.DeepCopy(), source: source}
	m.recreate(m.templates[key].ResourceClaimTemplate)
}

// deleteAnyNetwork deletes the network of a template, whoever has created it.
func (m *model) deleteAnyNetwork() {
	template := &resourceapi.ResourceClaimTemplate{}
	require.NoError(m.t, client.IgnoreNotFound(m.Get(m.t.Context(), m.anyKey(), template)))
	if name := parametersOf(template).Network; name != "" {
		m.deleteNetwork(name)
	}
}

func (m *model) deleteNetwork(name string) {
	m.t.Log("delete network", name)
	m.delete(&network{ObjectMeta: metav1.ObjectMeta{Name: name}})
	delete(m.networks, name)
}

func namespaceNamed(name string) *corev1.Namespace {
	return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}
}

func (m *model) anyLabels() map[string]string {
	return map[string]string{"nads": pick(m, "live", "live", "live", "no"), "office": pick(m, "yes", "no")}
}

func (m *model) label(namespace string, labels map[string]string) {
	labels[corev1.LabelMetadataName] = namespace
	if maps.Equal(m.labels[namespace], labels) {
		return
	}
	m.t.Log("label namespace", labels)
	m.patch(namespaceNamed(namespace), map[string]any{"op": "add", "path": "/metadata/labels", "value": labels})
	m.labels[namespace] = labels
}

func (m *model) recreateNamespace(name string) {
	m.t.Log("recreate namespace", name)
	ctx := m.t.Context()
	namespace := namespaceNamed(name)
	m.delete(namespace)
	m.stopPods(func(p *runningPod) bool { return p.claim.Namespace == name })
	for _, key := range sortedKeys(m.nads) {
		if key.Namespace == name {
			m.deleteNAD(key)
		}
	}
	require.NoError(m.t, m.DeleteAllOf(ctx, &resourceapi.ResourceClaimTemplate{}, client.InNamespace(name)))
	maps.DeleteFunc(m.templates, func(key client.ObjectKey, _ *appliedTemplate) bool { return key.Namespace == name })
	require.NoError(m.t, m.Get(ctx, client.ObjectKeyFromObject(namespace), namespace))
	namespace.Spec.Finalizers = nil
	require.NoError(m.t, m.SubResource("finalize").Update(ctx, namespace))
	m.recreate(namespaceNamed(name))
	delete(m.labels, name)
	m.label(name, m.anyLabels())
}

// classOf returns a class with the name and the pool that the converter gives it.
func classOf(parent, namespaces string) *resourceapi.DeviceClass {
	return &resourceapi.DeviceClass{
		ObjectMeta: metav1.ObjectMeta{Name: "macvlan-" + parent + ".networkdriver.cilium.io", Annotations: map[string]string{
			multus.ClassNamespacesAnnotation: namespaces, multus.ClassPoolsAnnotation: "macvlan-" + parent,
			multus.ClassDeviceAnnotation: "macvlan " + parent + " bridge",
		}},
		Spec: resourceapi.DeviceClassSpec{Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{
			Expression: fmt.Sprintf(`device.attributes["networkdriver.cilium.io"].parent == %q`, parent),
		}}}},
	}
}

func (m *model) publish(parent, namespaces string) {
	m.t.Logf("publish %s for %q", parent, namespaces)
	class := classOf(parent, namespaces)
	if _, exists := m.classes[parent]; exists {
		m.patch(class, map[string]any{"op": "add", "path": "/metadata/annotations", "value": class.Annotations})
	} else {
		m.create(class)
	}
	m.classes[parent] = namespaces
}

// toggleClass deletes a class, or creates it if it is missing.
func (m *model) toggleClass(parent string) {
	if _, exists := m.classes[parent]; !exists {
		m.publish(parent, "*")
		return
	}
	m.t.Log("delete the class of", parent)
	m.delete(classOf(parent, ""))
	delete(m.classes, parent)
}

// mayUse reports whether the NADs of a namespace count, and may use the parent.
func (m *model) mayUse(namespace, parent string) bool {
	published := multus.SplitList(m.classes[parent])
	return m.labels[namespace]["nads"] == "live" && (slices.Contains(published, "*") || slices.Contains(published, namespace))
}
