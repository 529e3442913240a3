// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package clusterranges

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"
)

// The objects have the shape of the plugins' own, which do not run here.
const (
	clusterPool = `
{kind: CiliumNode, metadata: {name: a}, spec: {ipam: {podCIDRs: [10.0.0.0/24]}}}
{kind: CiliumNode, metadata: {name: b}, spec: {ipam: {podCIDRs: [10.0.1.0/24]}}}`
	multiPool = `
{kind: CiliumNode, metadata: {name: a}, spec: {ipam: {pools: {allocated: [{pool: blue, cidrs: [10.1.0.0/27]}]}}}}`
	eni = `
{kind: CiliumNode, metadata: {name: a}, spec: {ipam: {pools: {allocated: [{cidrs: [172.31.3.9/32]}]}}}, ` +
		`status: {eni: {enis: {eni-1: {subnet: {cidr: 172.31.0.0/20}}, eni-2: {subnet: {cidr: 172.31.0.0/20}}}}}}`
	calicoPools = `
{kind: IPPool, spec: {cidr: 192.168.0.0/16}}
{kind: IPPool, spec: {cidr: 172.20.0.0/24, allowedUses: [LoadBalancer]}}`
	calico = calicoPools + `
{kind: BlockAffinity, spec: {node: a, cidr: 192.168.7.0/26, state: confirmed, deleted: "false"}}
{kind: BlockAffinity, spec: {node: b, cidr: 192.168.9.0/26, state: confirmed, deleted: "true"}}`

	ofNodes, ofCilium, ofCalico = "10.244.1.0/24 10.244.2.0/24", "10.0.0.0/24 10.0.1.0/24", "192.168.7.0/26"
	// flannel has a pod in the range of each node. A pod is NAMESPACE/NODE/ADDRESS.
	flannel = "kube-system/a/10.244.1.2 team/b/10.244.2.2 "
)

func ciliumConfig(setting string) string { return "\n{kind: ConfigMap, data: {" + setting + "}}" }

func TestProof(t *testing.T) {
	for name, c := range map[string]struct {
		objects, pods        string
		isForbidden, isGuess bool
		want                 string
		gap                  Gap
	}{
		"flannel":                {pods: flannel, want: ofNodes},
		"no pod yet":             {isGuess: true, want: ofNodes},
		"no permission for pods": {isForbidden: true, isGuess: true, gap: GapPods},

		"a virtual kubelet":           {pods: flannel + "kube-system/virtual/172.16.0.5", want: ofNodes},
		"two virtual kubelets":        {pods: flannel + "x/virtual/172.16.0.5 y/other/172.17.0.5", want: ofNodes},
		"only a virtual kubelet":      {pods: "team/virtual/172.16.0.5", isGuess: true, want: ofNodes},
		"a node that ignores its own": {pods: "kube-system/a/10.244.1.2 x/b/172.16.0.5 y/b/172.16.0.6", want: ofNodes},
		"a tenant's default network":  {pods: flannel + "a-team/a/192.168.1.5 a-team/b/192.168.1.6", want: ofNodes},
		"a tenant and a node":         {pods: flannel + "a-team/a/192.168.1.5 team/virtual/172.16.0.5", want: ofNodes},

		"a virtual kubelet with a podCIDR, before any other pod": {
			objects: "{kind: Node, metadata: {name: c, labels: {type: virtual-kubelet}}, spec: {podCIDRs: [10.244.2.0/24]}}",
			pods:    "kube-system/c/172.16.0.5", isGuess: true, want: ofNodes,
		},
		"Antrea with pools for namespaces": {
			pods: flannel + "x/a/10.9.0.5 y/a/10.8.0.5", want: ofNodes, gap: GapPods,
		},
		"more cloud nodes than own ones": {
			pods: "x/a/10.244.1.2 kube-system/virtual/172.31.0.5 kube-system/other/172.31.0.6", want: ofNodes, gap: GapPods,
		},
		"AWS's or Azure's plugin":    {pods: "kube-system/a/172.31.0.5", gap: GapPods},
		"the range of another node":  {pods: "kube-system/a/10.244.2.2", gap: GapPods},
		"Calico that stores in etcd": {pods: "team/a/10.244.1.2 kube-system/a/10.244.77.3", want: ofNodes, gap: GapPods},

		"Calico":                    {objects: calico, pods: "kube-system/a/192.168.7.2", want: ofCalico},
		"Calico with a borrowed IP": {objects: calico, pods: "kube-system/b/192.168.7.3", want: ofCalico},
		"Calico without permission": {objects: calico, isForbidden: true, isGuess: true, want: ofCalico},
		"Canal":                     {objects: calicoPools, pods: flannel, want: ofNodes},
		"Canal without a pod":       {objects: calicoPools, isGuess: true, want: ofNodes},
		"Calico was removed":        {objects: calico, pods: flannel, want: ofNodes},

		"Cilium":                    {objects: clusterPool, pods: "kube-system/a/10.0.0.2", want: ofCilium},
		"Cilium with several pools": {objects: multiPool, pods: "kube-system/a/10.1.0.2", want: "10.1.0.0/27"},
		"Cilium with ENIs":          {objects: eni, pods: "kube-system/a/172.31.3.9", want: "172.31.0.0/20"},
		"Cilium without permission": {objects: clusterPool, isForbidden: true, isGuess: true, want: ofCilium},
		"Cilium was removed":        {objects: clusterPool, pods: flannel, want: ofNodes},
		"from flannel to Cilium":    {objects: clusterPool, pods: flannel + "x/a/10.0.0.2", want: ofCilium + " " + ofNodes},
		"from an unknown plugin to Cilium": {
			objects: clusterPool, pods: "x/a/10.0.0.2 kube-system/a/10.32.0.2", want: ofCilium, gap: GapPods,
		},
		"Cilium chained on AWS": {
			objects: clusterPool + ciliumConfig("cni-chaining-mode: aws-cni"), pods: "kube-system/a/10.0.0.2", gap: GapPods,
		},
		"Cilium chained, without permission": {
			objects: clusterPool + ciliumConfig("cni-chaining-mode: aws-cni"), isForbidden: true, isGuess: true, gap: GapPods,
		},
		"Cilium with portmap": {
			objects: clusterPool + ciliumConfig(`cni-chaining-mode: portmap, cluster-id: "0"`), pods: "x/a/10.0.0.2",
			want: ofCilium,
		},
		"Cluster Mesh": {
			objects: clusterPool + ciliumConfig(`cluster-id: "3"`), pods: "x/a/10.0.0.2", want: ofCilium, gap: GapClusterMesh,
		},
	} {
		sources := sourcesWith(t, c.objects)
		api := serverWith(strings.Fields(c.pods))
		if c.isForbidden {
			api.PrependReactor("list", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
				return true, nil, errors.New("forbidden")
			})
		}
		proof, err := sources.Prove(t.Context(), api.CoreV1())
		require.Equal(t, c.isForbidden, err != nil, name)
		require.Equal(t, c.isGuess, proof.IsGuess, name)
		exact := sources.Exact(proof)
		require.Equal(t, prefixes(c.want), exact.Pods, name)
		list := exact.List(nil, nil)
		require.Equal(t, c.gap, list.Gap, name)
		require.Equal(t, c.gap == "", list.Complete, name)
	}
}

func TestSampleReachesLaterNamespaces(t *testing.T) {
	var pods []string
	for range sampleSize {
		pods = append(pods, "first/a/10.244.1.2")
	}
	api := serverWith(append(pods, "first/b/10.244.2.2", "x/b/10.9.0.5", "y/b/10.8.0.5"))
	proof, err := sourcesWith(t, "").Prove(t.Context(), api.CoreV1())
	require.NoError(t, err)
	require.False(t, proof.HasAllPods)
	require.LessOrEqual(t, len(api.Actions()), 1+sampledNodes)
}

// sourcesWith has two nodes with a range and two without, and an object for each line of the text.
func sourcesWith(t *testing.T, objects string) *Sources {
	sources := &Sources{}
	sources.AddServiceCIDR(prefixes("10.96.0.0/12"))
	for node, cidrs := range map[string]string{"a": "10.244.1.0/24", "b": "10.244.2.0/24", "virtual": "", "other": ""} {
		sources.AddNode(&corev1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: node}, Spec: corev1.NodeSpec{PodCIDRs: strings.Fields(cidrs)},
			Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Address: "10.88.0.11"}}},
		})
	}
	for line := range strings.Lines(strings.TrimSpace(objects)) {
		object := &unstructured.Unstructured{}
		require.NoError(t, yaml.Unmarshal([]byte(line), &object.Object))
		switch object.GetKind() {
		case "Node":
			node := &corev1.Node{}
			require.NoError(t, yaml.Unmarshal([]byte(line), node))
			sources.AddNode(node)
		case "CiliumNode":
			sources.AddCiliumNode(object.GetName(), OfCiliumNode(object))
		case "ConfigMap":
			sources.SetCiliumMode(OfCiliumConfig(object))
		case "IPPool":
			sources.AddCalicoPool(OfCalicoPool(object))
		case "BlockAffinity":
			sources.AddCalicoBlocks(OfBlockAffinity(object))
		}
	}
	return sources
}

// serverWith lists the pods in their order, and obeys a request's limit and its selector for a node.
func serverWith(pods []string) *fake.Clientset {
	api := fake.NewClientset()
	api.PrependReactor("list", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
		options := action.(clienttesting.ListActionImpl).ListOptions
		node, isForNode := fields.ParseSelectorOrDie(options.FieldSelector).RequiresExactMatch("spec.nodeName")
		list := &corev1.PodList{}
		for i, pod := range pods {
			parts := strings.Split(pod, "/")
			switch {
			case isForNode && parts[1] != node:
			case len(list.Items) == int(options.Limit):
				list.Continue = "more"
			default:
				list.Items = append(list.Items, corev1.Pod{
					ObjectMeta: metav1.ObjectMeta{Namespace: parts[0], Name: fmt.Sprint("pod", i)},
					Spec:       corev1.PodSpec{NodeName: parts[1]},
					Status:     corev1.PodStatus{PodIPs: []corev1.PodIP{{IP: parts[2]}}},
				})
			}
		}
		return true, list, nil
	})
	return api
}
