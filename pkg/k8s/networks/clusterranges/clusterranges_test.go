// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package clusterranges

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func prefixes(texts string) []netip.Prefix { return ParsePrefixes(strings.Fields(texts)) }

func networkOf(t *testing.T, spec string) (n v2alpha1.CiliumNetworkDriverNetwork) {
	require.NoError(t, yaml.UnmarshalStrict([]byte(spec), &n.Spec))
	return n
}

func exactWith(pods ...netip.Prefix) Exact {
	return Exact{Pods: pods, Services: prefixes("10.96.0.0/12"), Nodes: []netip.Addr{netip.MustParseAddr("10.0.9.11")}}
}

func TestRoundingSparesWhatIsWritten(t *testing.T) {
	exact := exactWith(prefixes("10.0.0.0/24 10.0.1.0/24 fd00:0:0:101::/64")...)
	for spec, want := range map[string]string{
		"{}":                             "10.0.0.0/21 10.0.8.0/24 10.0.10.0/23 10.0.12.0/22",
		"subnets: [{cidr: 10.0.4.0/22}]": "10.0.0.0/22 10.0.8.0/24 10.0.10.0/23 10.0.12.0/22",
		"routes: [{to: 10.0.0.0/8}]":     "10.0.0.0/23",
		"routes: [{to: 0.0.0.0/0}]":      "10.0.0.0/21 10.0.8.0/24 10.0.10.0/23 10.0.12.0/22",
		"subnets: [{cidr: 10.0.0.0/20}]": "10.0.0.0/23",
		"{routes: [{to: 10.0.0.0/8}], interface: {vrf: {name: a}}}": "10.0.0.0/21 10.0.8.0/24 10.0.10.0/23 10.0.12.0/22",
	} {
		list := exact.List([]v2alpha1.CiliumNetworkDriverNetwork{networkOf(t, spec)}, prefixes("10.0.9.0/24 172.17.0.0/16"))
		require.Equal(t, List{
			Pods: prefixes(want + " fd00:0:0:100::/60"), Services: exact.Services, Nodes: prefixes("10.0.9.0/24"),
			Complete: true,
		}, list, spec)
		require.Equal(t, &list, Parse(map[string]string{Annotation: list.Format()}))
	}
}

func TestListIsShortAndCoversAllNodes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var scattered []netip.Prefix
	for range 5000 {
		addr := netip.AddrFrom4([4]byte{100, byte(random.IntN(256)), byte(random.IntN(256)), 0})
		scattered = append(scattered, netip.PrefixFrom(addr, 24))
	}
	list := exactWith(scattered...).List(nil, nil)
	require.True(t, list.Complete)
	require.LessOrEqual(t, len(list.Pods), maxPrefixes)
	for _, r := range scattered {
		require.True(t, slices.ContainsFunc(list.Pods, r.Overlaps), r)
	}

	slices.SortFunc(scattered, netipx.ComparePrefix)
	exact := exactWith(scattered...)
	require.True(t, exact.HasAllPodsIn(list))
	unrounded := exact.List([]v2alpha1.CiliumNetworkDriverNetwork{networkOf(t, "routes: [{to: 100.0.0.0/8}]")}, nil)
	require.Len(t, unrounded.Pods, maxPrefixes)
	require.False(t, unrounded.Complete)
	require.False(t, exact.HasAllPodsIn(unrounded))
}

func TestMostNewNodesChangeNoList(t *testing.T) {
	exact := Exact{Services: prefixes("10.96.0.0/12")}
	lists := map[string]bool{}
	for i := range 160 {
		exact.Pods = append(exact.Pods, netip.MustParsePrefix(fmt.Sprintf("10.244.%d.0/24", i)))
		exact.Nodes = append(exact.Nodes, netip.MustParseAddr(fmt.Sprint("192.168.1.", i+2)))
		lists[exact.List(nil, prefixes("192.168.1.0/24")).Format()] = true
	}
	require.Len(t, lists, 10)
}

func TestParseRefusesWhatWouldTakeEverything(t *testing.T) {
	for _, text := range []string{"", "x", `{"pods": ["0.0.0.0/0"]}`, `{"nodes": [""]}`, `{"services": ["10.0.0.1/8"]}`} {
		require.Nil(t, Parse(map[string]string{Annotation: text}), text)
	}
	require.NotNil(t, Parse(map[string]string{Annotation: `{"pods": ["10.0.0.0/8"], "later": 1}`}))
}

func TestOverlaps(t *testing.T) {
	exact := exactWith(prefixes("10.0.0.0/24 10.0.1.0/24")...)
	for spec, want := range map[string]string{
		"subnets: [{cidr: 10.0.1.128/25}]":                                  "pod range 10.0.1.0/24",
		"subnets: [{cidr: 10.0.0.0/22}]":                                    "pod range 10.0.0.0/24",
		"subnets: [{cidr: 10.1.0.0/24}, {cidr: 10.100.0.0/24}]":             "Service range 10.96.0.0/12",
		"subnets: [{cidr: 10.0.2.0/24}]":                                    "",
		"subnets: [{cidr: 10.0.0.0/16}]":                                    "",
		"{subnets: [{cidr: 10.0.1.0/24}], interface: {vrf: {name: a}}}":     "",
		"{subnets: [{cidr: 10.0.1.0/24}], deviceClass: {driver: vfio-pci}}": "",
	} {
		overlaps := exact.Overlaps(new(networkOf(t, spec).Spec))
		if want == "" {
			require.Empty(t, overlaps, spec)
			continue
		}
		require.Len(t, overlaps, 1, spec)
		require.Contains(t, overlaps[0].Message(), want)
	}
}

func TestPodsDecideWhoseRangesCount(t *testing.T) {
	const ofKubernetes, ofCilium = "10.244.1.0/24", "10.0.0.0/24 10.1.0.0/27"
	ciliumNode := &unstructured.Unstructured{}
	require.NoError(t, yaml.Unmarshal([]byte(`spec: {ipam: {podCIDRs: [10.0.0.0/24],
  pools: {allocated: [{pool: blue, cidrs: [10.1.0.0/27]}]}}}`), &ciliumNode.Object))
	for name, c := range map[string]struct {
		hasCilium, isForbidden bool
		pods, want             string
	}{
		"flannel":                    {pods: "10.244.1.2 10.244.1.3", want: ofKubernetes},
		"no pod yet":                 {want: ofKubernetes},
		"Calico":                     {pods: "10.244.1.2 10.244.77.3"},
		"the range of another node":  {pods: "10.244.2.2"},
		"no permission":              {isForbidden: true},
		"Cilium":                     {hasCilium: true, pods: "10.1.0.2", want: ofCilium},
		"Cilium, with an older pod":  {hasCilium: true, pods: "10.0.0.2 10.244.1.2", want: ofCilium},
		"Cilium, without permission": {hasCilium: true, isForbidden: true, want: ofCilium},
		"Cilium chained on AWS":      {hasCilium: true, pods: "192.168.7.7"},
		"Cilium was removed":         {hasCilium: true, pods: "10.244.1.2", want: ofKubernetes},
	} {
		api := fake.NewClientset()
		sources := &Sources{}
		for node, cidr := range map[string]string{"a": ofKubernetes, "b": "10.244.2.0/24"} {
			sources.AddNode(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: node}, Spec: corev1.NodeSpec{PodCIDRs: []string{cidr}}})
		}
		if c.hasCilium {
			sources.AddCiliumNode("a", OfCiliumNode(ciliumNode))
		}
		api.PrependReactor("list", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
			if c.isForbidden {
				return true, nil, errors.New("forbidden")
			}
			list := &corev1.PodList{}
			for ip := range strings.FieldsSeq(c.pods) {
				list.Items = append(list.Items, corev1.Pod{
					Spec: corev1.PodSpec{NodeName: "a"}, Status: corev1.PodStatus{PodIPs: []corev1.PodIP{{IP: ip}}},
				})
			}
			return true, list, nil
		})
		assigner, isProven, err := sources.FindAssigner(t.Context(), api.CoreV1())
		require.Equal(t, c.isForbidden, err != nil, name)
		require.Equal(t, c.pods != "", isProven, name)
		want := prefixes(c.want)
		if c.want == ofKubernetes {
			want = prefixes(c.want + " 10.244.2.0/24")
		}
		slices.SortFunc(want, netipx.ComparePrefix)
		require.Equal(t, want, sources.Exact(assigner).Pods, name)
	}
}
