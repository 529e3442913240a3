// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	clientscheme "k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/plan"
)

const vfResource = "example.com/vf"

func networksManifest(t testing.TB) []byte {
	manifest, err := os.ReadFile("testdata/networks.yaml")
	require.NoError(t, err)
	return manifest
}

func fakeObjects(t *testing.T) client.Client {
	scheme := runtime.NewScheme()
	require.NoError(t, clientscheme.AddToScheme(scheme))
	require.NoError(t, v2alpha1.AddToScheme(scheme))
	builder := fake.NewClientBuilder().WithScheme(scheme)
	decoder := serializer.NewCodecFactory(scheme).UniversalDeserializer()
	for document := range strings.SplitSeq(string(networksManifest(t)), "\n---") {
		object, _, err := decoder.Decode([]byte("# YAML\n"+document), nil, nil)
		require.NoError(t, err)
		builder.WithRuntimeObjects(object)
	}
	return builder.Build()
}

// newPod returns a pod in the namespace red, whose main container requests vfs of the extended resource.
func newPod(name, networks string, vfs int64) *corev1.Pod {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "red", Name: name, Annotations: map[string]string{multus.NetworksAnnotation: networks},
		},
		Spec: corev1.PodSpec{
			InitContainers: []corev1.Container{{Name: "init", Image: "app"}},
			Containers:     []corev1.Container{{Name: "app", Image: "app"}},
		},
	}
	if vfs > 0 {
		limits := corev1.ResourceList{vfResource: *resource.NewQuantity(vfs, resource.DecimalSI)}
		pod.Spec.Containers[0].Resources = corev1.ResourceRequirements{Limits: limits, Requests: limits.DeepCopy()}
	}
	return pod
}

func planFor(t *testing.T, objects client.Reader, namespace, networks string) (plan.Plan, error) {
	selections, err := multus.ParseNetworks(networks, namespace)
	require.NoError(t, err)
	return plan.Claims(t.Context(), objects, selections, namespace)
}

func TestPlannedClaims(t *testing.T) {
	objects := fakeObjects(t)
	for networks, want := range map[string][]string{
		"storage, plain@fast0": {
			`multus-net1 [net1] {"network":"storage","podIfName":"net1"}`, `multus-net2 [net2] {"podIfName":"fast0"}`,
		},
		"dpdk": {`multus-net1 [net1] {}`},
		`[{"name": "storage", "default-route": []}]`: {
			`multus-net1 [net1] {"cni":{"replaceDefaultRoutes":true},` +
				`"network":"storage","podIfName":"net1","routes":[{"to":"0.0.0.0/0","preferred":true}]}`,
		},
		`[{"name": "storage", "ips": ["192.0.2.9/24"]}]`: {
			`multus-net1 [net1] {"addresses":["192.0.2.9"],"network":"storage","podIfName":"net1"}`,
		},
		`[{"name": "static", "ips": ["198.51.100.2/24"], "mac": "02:00:00:00:00:07", "default-route": ["198.51.100.1"]}]`: {
			`multus-net1 [net1] {"addresses":["198.51.100.2/24"],"cni":{"replaceDefaultRoutes":true},` +
				`"mac":"02:00:00:00:00:07","podIfName":"net1","routes":[` +
				`{"to":"10.0.0.0/8","via":"198.51.100.9"},{"to":"0.0.0.0/0","via":"198.51.100.1","preferred":true}]}`,
		},
		"plain, storage, bond@bond0, private": {
			`multus-net3 [net1 net2] {"bond":{"mode":"ActiveBackup"},"network":"storage","podIfName":"bond0"}`,
			`multus-net4 [net4] {"network":"red","podIfName":"net4"}`,
		},
	} {
		p, err := planFor(t, objects, "red", networks)
		require.NoError(t, err, networks)
		var got []string
		for _, c := range p.Claims {
			devices := c.Template.Spec.Spec.Devices
			var requests []string
			for _, r := range devices.Requests {
				requests = append(requests, r.Name)
			}
			require.Len(t, devices.Config, 1)
			require.Equal(t, len(requests) > 1, len(devices.Constraints) > 0, "only the bond has a constraint")
			require.Equal(t, networks == "dpdk", devices.Config[0].Opaque.Driver == "nics.example.com")
			got = append(got, fmt.Sprintf("%s %s %s", c.Entry, requests, devices.Config[0].Opaque.Parameters.Raw))
		}
		require.Equal(t, want, got)
	}
}

func TestRefusedNetworks(t *testing.T) {
	objects := fakeObjects(t)
	for networks, want := range map[string]string{
		"missing":                "network red/missing: a ResourceClaimTemplate with that name and the label",
		"unlabeled":              "from the NetworkAttachmentDefinition with kubectl ndev convert",
		"plain@eth0":             "podIfName:",
		"two":                    "exactly one device",
		"plain, bond@bond0":      `the bond needs a member with the interface "net2"`,
		"plain, private, bond@b": "member net2: network red/private has other VLAN or VF settings",
		`[{"name": "plain", "mac": "02:00:00:00:00:07"}, {"name": "plain"}, {"name": "bond"}]`: "a member cannot have",
		`[{"name": "plain", "mac": "01:00:00:00:00:07"}]`:                                      "mac:",
		`[{"name": "plain", "ips": ["192.0.2.9"]}]`:                                            "has no prefix length",
		`[{"name": "plain", "ips": ["\"], \"vlan\": [\""]}]`:                                   "addresses[0]:",
		`[{"name": "private", "default-route": []}]`:                                           "the network has no gateway",
	} {
		_, err := planFor(t, objects, "red", networks)
		require.ErrorContains(t, err, want)
	}
}

func TestNetworksOfAnotherNamespace(t *testing.T) {
	objects := fakeObjects(t)
	for _, networks := range []string{"red/storage", `{"name": "red/static", "ips": ["198.51.100.2/24"]}`} {
		p, err := planFor(t, objects, "blue", networks)
		require.NoError(t, err)
		require.Equal(t, "blue", p.Claims[0].Template.Namespace)
	}
	messages := map[string]bool{}
	for _, name := range []string{"private", "fixed", "plain", "two", "unlabeled", "missing"} {
		_, err := planFor(t, objects, "blue", "red/"+name)
		require.ErrorContains(t, err, "is not available to namespace blue")
		messages[strings.TrimPrefix(err.Error(), "network red/"+name)] = true
	}
	require.Len(t, messages, 1, "the message must not reveal which templates exist")
}

func TestMutate(t *testing.T) {
	m := mutator{objects: fakeObjects(t)}
	pod := newPod("pod", `[{"name": "storage", "color": "red"}, {"name": "plain"}]`, 2)
	pod.Annotations[multus.NetworkStatusAnnotation] = "of the pod that this one is a copy of"
	pod.Spec.NodeName = "node1"
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: new("gpu")}}
	app := &pod.Spec.Containers[0].Resources
	app.Claims = []corev1.ResourceClaim{{Name: "gpu"}}
	app.Limits[corev1.ResourceCPU] = resource.MustParse("1")

	p, err := m.mutate(t.Context(), pod, "red")
	require.NoError(t, err)
	require.Equal(t, []string{`network red/storage: the unknown key "color" has no effect`}, p.Warnings)
	require.Equal(t, []corev1.ResourceClaim{{Name: "gpu"}, {Name: "multus-net1"}, {Name: "multus-net2"}}, app.Claims)
	require.Equal(t, app.Claims[1:], pod.Spec.InitContainers[0].Resources.Claims)
	require.Equal(t, corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1")}, app.Limits)
	require.Empty(t, app.Requests)
	require.NotContains(t, pod.Annotations, multus.NetworkStatusAnnotation)
	require.Empty(t, pod.Spec.NodeName)
	terms := pod.Spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms
	require.Equal(t, []string{"node1"}, terms[0].MatchFields[0].Values)

	want := pod.DeepCopy()
	pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{Name: "sidecar"})
	want.Spec.Containers = append(want.Spec.Containers, corev1.Container{
		Name: "sidecar", Resources: pod.Spec.InitContainers[0].Resources, VolumeMounts: pod.Spec.Containers[0].VolumeMounts,
	})
	_, err = m.mutate(t.Context(), pod, "red")
	require.NoError(t, err)
	require.Equal(t, want, pod, "a second call changes only the new container")

	_, err = m.mutate(t.Context(), newPod("pod", "storage", 2), "red")
	require.ErrorContains(t, err, "container app requests 2 of example.com/vf, but the networks provide 1")
}

// lateTemplate is a cache that misses its first lookups.
type lateTemplate struct {
	client.Reader
	misses int
}

func (r *lateTemplate) Get(ctx context.Context, key client.ObjectKey, obj client.Object, _ ...client.GetOption) error {
	if r.misses > 0 {
		r.misses--
		key.Name = "missing"
	}
	return r.Reader.Get(ctx, key, obj)
}

func TestMutateWaitsForItsCache(t *testing.T) {
	_, err := mutator{objects: &lateTemplate{fakeObjects(t), 2}}.mutate(t.Context(), newPod("pod", "plain", 0), "red")
	require.NoError(t, err)
}

func multusDaemonSet() *appsv1.DaemonSet {
	labels := map[string]string{"app": "cni"}
	return &appsv1.DaemonSet{
		ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "cni"},
		Spec: appsv1.DaemonSetSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: corev1.PodTemplateSpec{
			ObjectMeta: metav1.ObjectMeta{Labels: labels},
			Spec: corev1.PodSpec{
				Containers: []corev1.Container{{Name: "daemon", Image: "example.com/multus-cni:v4"}},
				Volumes: []corev1.Volume{{Name: "config", VolumeSource: corev1.VolumeSource{
					HostPath: &corev1.HostPathVolumeSource{Path: "/etc/cni/net.d"},
				}}},
			},
		}},
		Status: appsv1.DaemonSetStatus{CurrentNumberScheduled: 1},
	}
}

func TestRunsMultus(t *testing.T) {
	require.True(t, runsMultus(multusDaemonSet()))
	for name, change := range map[string]func(*appsv1.DaemonSet){
		"no pods":       func(d *appsv1.DaemonSet) { d.Status.CurrentNumberScheduled = 0 },
		"unprivileged":  func(d *appsv1.DaemonSet) { d.Spec.Template.Spec.Volumes = nil },
		"another image": func(d *appsv1.DaemonSet) { d.Spec.Template.Spec.Containers[0].Image = "multus.example.com/ipam" },
	} {
		d := multusDaemonSet()
		change(d)
		require.False(t, runsMultus(d), name)
	}
}
