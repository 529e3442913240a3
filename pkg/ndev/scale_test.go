// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// fleet adds networks in their own VLANs to a [large] cluster, and counts what a command reads. All pods are on the
// network storage, whose subnet has a node selector.
type fleet struct {
	url             string
	mu              sync.Mutex
	requests, bytes map[string]int
}

func newFleet(tb testing.TB, nodes, networks, pods int) *fleet {
	behind, err := url.Parse(newLarge(tb, nodes, 10, pods))
	require.NoError(tb, err)
	all := &v2alpha1.CiliumNetworkDriverNetworkList{}
	classes := &resourceapi.DeviceClassList{}
	for i := range networks {
		n := blueprint.Network(fmt.Sprint("net", i), v2alpha1.CiliumNetworkDriverNetworkSpec{
			Pools: []string{"pool"}, Vlan: int32(1001 + i), NamespaceSelector: &v2alpha1.LabelSelector{},
			Subnets: []v2alpha1.NetworkSubnet{{CIDR: "192.0.2.0/24"}}, DeviceClass: &v2alpha1.NetworkDeviceClass{},
		})
		n.ResourceVersion = "1"
		if i == 0 {
			n.Name = "storage"
			require.NoError(tb, json.Unmarshal([]byte(`{"nodeSelector": {"matchLabels": {"rack": "1"}}}`), &n.Spec.Subnets[0]))
		}
		all.Items = append(all.Items, *n)
		classes.Items = append(classes.Items, *blueprint.AccessOf(n, v2alpha1.DefaultDriverName).Class())
	}
	labels := &metav1.PartialObjectMetadataList{}
	for i := range nodes {
		labels.Items = append(labels.Items, metav1.PartialObjectMetadata{
			ObjectMeta: metav1.ObjectMeta{Name: nodeName(i), Labels: map[string]string{"rack": "1"}},
		})
	}
	none := map[string]any{"kind": "List", "apiVersion": "v1", "items": []any{}}
	answers := map[string]any{
		v2alpha1.NetworkResource: all, "deviceclasses": classes, "nodes": labels, "storage": &all.Items[0],
		v2alpha1.AddressResource: &v2alpha1.CiliumNetworkDriverAddressList{}, "resourceclaimtemplates": none,
		v2alpha1.ClusterConfigResource: &v2alpha1.CiliumNetworkDriverClusterConfigList{}, "events": &corev1.EventList{},
	}
	f := &fleet{}
	proxy := httputil.NewSingleHostReverseProxy(behind)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		resource := path.Base(r.URL.Path)
		answer := httptest.NewRecorder()
		switch object := answers[resource]; {
		case resource == "deviceclasses" && r.URL.Query().Has("fieldSelector"):
			answer.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(answer).Encode(none)
		case object != nil:
			answer.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(answer).Encode(object)
		default:
			proxy.ServeHTTP(answer, r)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.requests != nil {
			f.requests[resource]++
			f.bytes[resource] += answer.Body.Len()
		}
		w.Header().Set("Content-Type", answer.Header().Get("Content-Type"))
		w.WriteHeader(answer.Code)
		_, _ = w.Write(answer.Body.Bytes())
	}))
	tb.Cleanup(server.Close)
	f.url = server.URL
	return f
}

func (f *fleet) run(t *testing.T, line string) string {
	f.mu.Lock()
	f.requests = map[string]int{}
	f.bytes = map[string]int{}
	f.mu.Unlock()
	out, err := runNdev(t.Context(), os.DevNull, line+" --server "+f.url)
	return fmt.Sprint(out, err)
}

func TestCommandsReadWhatTheyNeed(t *testing.T) {
	const nodes, networks, pods = 1000, 20, 2000
	f := newFleet(t, nodes, networks, pods)
	require.Equal(t, networks, strings.Count(f.run(t, "list"), " 1000/1000"))
	once := f.bytes["resourceclaims"]
	require.Positive(t, once)
	for line, want := range map[string]string{
		"list": "storage", "status": "2000/2000 work",
		"describe storage": "Pods: 2000", "delete storage": "and 1997 more",
		"set storage --gateway 192.0.2.1": "running pods (2000)", "set storage --all-namespaces --allow-mac": "running pods (2000)",
	} {
		require.Contains(t, f.run(t, line), want, line)
		require.LessOrEqual(t, f.bytes["resourceclaims"], once, line)
		for resource, count := range f.requests {
			require.LessOrEqual(t, count, pods/100, "%s: %s", line, resource)
		}
		if strings.HasPrefix(line, "set") || strings.HasPrefix(line, "delete") {
			require.Zero(t, f.bytes["nodes"]+f.bytes["resourceslices"]+f.bytes[v2alpha1.NodeConfigResource], line)
		}
	}
}

func TestListCountsNodesAsDescribeDoes(t *testing.T) {
	api := newFakeAPI(t, "testdata/networks.yaml")
	storage := api.objects[v2alpha1.NetworkResource][1].DeepCopy()
	require.Equal(t, "storage", storage.GetName())
	delete(api.objects, "deviceclasses")
	for _, config := range api.objects[v2alpha1.NodeConfigResource] {
		config.Object["status"].(map[string]any)["problems"] = []v2alpha1.Problem{{
			Reason: "VLANFiltered", Manager: "sr-iov", Interface: "ens1f0", Message: "Cilium drops it",
			VLANs: []v2alpha1.VLANRange{{From: 7, To: 7}},
		}}
	}
	for _, vlan := range []int64{6, 7, 8} {
		other := storage.DeepCopy()
		other.SetName(fmt.Sprint("v", vlan))
		other.Object["spec"].(map[string]any)["vlan"] = vlan
		api.objects[v2alpha1.NetworkResource] = append(api.objects[v2alpha1.NetworkResource], other)
	}
	list, _, err := api.run("list", "--no-headers")
	require.NoError(t, err)
	counts := map[string]string{}
	for line := range strings.Lines(list) {
		cells := strings.Fields(line)
		counts[cells[0]] = cells[len(cells)-1]
		described, _, err := api.run("describe", cells[0])
		require.NoError(t, err)
		require.Contains(t, described, "Ready nodes: "+counts[cells[0]])
	}
	require.NotEqual(t, counts["v6"], counts["v7"])
}
