// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
)

func decode[T any](t *testing.T, text string) *T {
	var v T
	require.NoError(t, yaml.UnmarshalStrict([]byte(text), &v))
	return &v
}

func TestCheckNetwork(t *testing.T) {
	for network, want := range map[string]string{
		`spec: {namespaceSelector: {matchLabels: {team: a}}, dhcp: {}}`:                           "pass --namespace with one that has team=a",
		`spec: {namespaceSelector: {}}`:                                                           "no address to probe from",
		`{spec: {namespaceSelector: {}}, status: {conditions: [{type: Ready, status: "False"}]}}`: "not ready",
		`{spec: {namespaceSelector: {}, subnets: [{cidr: 10.0.0.0/30}]}, status: {subnets: [{cidr: 10.0.0.0/30, used: 2, free: 0},
			{cidr: "fd00::/64", used: 2, free: 9}]}}`: "no free address",
	} {
		err := CheckNetwork(decode[v2alpha1.CiliumNetworkDriverNetwork](t, network), &corev1.Namespace{})
		require.ErrorContains(t, err, want)
	}
}

func TestPortsOf(t *testing.T) {
	network := decode[v2alpha1.CiliumNetworkDriverNetworkSpec](t, `{rails: [{pool: a}, {pool: b}], subnets: [
  {cidr: 10.0.0.0/24, pool: a}, {cidr: 10.0.1.0/24, pool: b, nodeSelector: {matchLabels: {rack: r1}}}]}`)
	nodes := decode[[]corev1.Node](t, `[{metadata: {name: n1, labels: {rack: r1}}}, {metadata: {name: n2}}]`)
	devices := decode[[]inventory.ListedDevice](t, `
- {node: n1, pool: a, pf: eth0, device: used, state: Attached}
- {node: n1, pool: a, pf: eth0, device: free, state: Free}
- {node: n1, pool: a, pf: eth1, state: Attached}
- {node: n1, pool: b, hostInterface: eth2, state: Free, problems: [{kind: taint, name: carrier, effect: NoSchedule}]}
- {node: n2, pool: other, pf: eth0, state: Free}
- {node: n2, pool: b, pf: eth2, state: Free}`)
	var got []string
	for _, p := range portsOf(network.Segments(), *nodes, *devices) {
		candidates := ""
		for _, d := range p.candidates {
			candidates += d.Device
		}
		got = append(got, fmt.Sprintf("%s|%s|%s|%s|%v", p, p.Pool, candidates, p.Reason, p.err))
	}
	require.Equal(t, []string{
		"n1 eth0|a|free||<nil>", "n1 eth1|a||no free device|<nil>",
		"n1 eth2|b|||no free device is healthy (carrier:NoSchedule); see kubectl ndev --node n1",
		"n2 |a||no device for this network|<nil>", "n2 eth2|b||no subnet selects the node|<nil>",
	}, got)
}

func TestChooseClasses(t *testing.T) {
	slice := decode[resourceapi.ResourceSlice](t,
		`spec: {driver: d, nodeName: n1, devices: [
  {name: first, attributes: {pool: {string: userspace}}}, {name: vf, attributes: {pool: {string: a}}}]}`)
	client := fake.NewSimpleClientset()
	c := &cluster{kube: client, Options: Options{Network: "storage"}}
	add := func(name, pool, parameters string) *port {
		require.NoError(t, client.Tracker().Add(decode[resourceapi.DeviceClass](t, fmt.Sprintf(`{metadata: {name: %s}, spec: {
  selectors: [{cel: {expression: 'device.attributes["d"].pool == %q'}}], config: [{opaque: {parameters: %s}}]}}`,
			name, pool, parameters))))
		p := &port{candidates: []inventory.ListedDevice{
			{Driver: "d", Device: "first", Pool: "userspace"}, {Driver: "d", Device: "vf", Pool: "a"},
		}}
		p.Node = "n1"
		classes, err := c.readClasses(t.Context(), &reader.Reader{Kube: client})
		require.NoError(t, err)
		classOf := map[deviceKey]*deviceClass{}
		for _, d := range slice.Spec.Devices {
			classOf[deviceKey{"d", "n1", d.Name}] = chooseClass(t.Context(), classes, "d", &d)
		}
		assignClasses([]*port{p}, classOf)
		return p
	}
	require.Equal(t, Skipped, add("other-pool", "b", "{}").Result)
	require.Equal(t, Skipped, add("other-network", "a", "{network: backup}").Result)
	require.Equal(t, Skipped, add("dpdk", "a", "{driver: vfio-pci}").Result)
	require.Equal(t, Skipped, add("userspace", "userspace", "{driver: vfio-pci}").Result)
	plain := add("plain", "a", "{}")
	require.Equal(t, []string{"plain", "vf", "a"}, []string{plain.class.name, plain.device.Device, plain.Pool})
	claim := (&pods{cluster: c}).claimOf(add("storage", "a", "{network: storage}"))
	require.Equal(t, "storage", claim.Spec.Devices.Requests[0].Exactly.DeviceClassName)
	require.Empty(t, claim.Spec.Devices.Config, "the pool may forbid parameters")
}

func TestPodThatDoesNotStart(t *testing.T) {
	for name, test := range map[string]struct {
		events []string
		// recurs is true if the events go on. startsAfter is 0 for a pod that never starts.
		recurs, dhcp bool
		startsAfter  time.Duration
		refusal      error
		limit        time.Duration
		want         string
	}{
		"device taken": {events: []string{failedScheduling},
			limit: time.Minute, want: "2 passed, 0 failed, 1 skipped"},
		"network full": {events: []string{waitsForAddress, "Later"},
			limit: time.Minute, want: "Skipped: WaitsForAddress"},
		"agent refuses": {events: []string{"MTU"}, recurs: true,
			limit: 3 * time.Minute, want: "node3 eth0: the probe pod did not start: MTU"},
		"one warning": {events: []string{"Failed"}, startsAfter: 5 * time.Minute,
			limit: time.Hour, want: "3 passed"},
		"brief warnings": {events: []string{"Failed"}, recurs: true, startsAfter: 100 * time.Second,
			limit: time.Hour, want: "3 passed"},
		"late lease": {events: []string{waitsForAddress}, dhcp: true, startsAfter: 100 * time.Second,
			limit: time.Hour, want: "3 passed"},
		"warning and hang": {events: []string{"Failed"}, limit: time.Hour, want: "did not start: Failed"},
		"node hangs": {events: []string{failedScheduling, "Scheduled"},
			limit: time.Hour, want: "did not start in time"},
		"interrupted":    {limit: time.Second, want: "deadline exceeded"},
		"over its quota": {refusal: errors.New("quota"), limit: time.Second, want: "for node3 eth0: quota"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const stuck = "run-2"
				began := metav1.Now()
				client := fake.NewSimpleClientset(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "app"}})
				client.PrependReactor("list", "events", func(clienttesting.Action) (bool, runtime.Object, error) {
					list := &corev1.EventList{}
					last := began
					if test.recurs {
						last = metav1.Now()
					}
					for _, reason := range test.events {
						list.Items = append(list.Items, corev1.Event{
							InvolvedObject: corev1.ObjectReference{Name: stuck}, Type: "Warning", Reason: reason, Message: reason,
							FirstTimestamp: began, LastTimestamp: last,
						})
					}
					return true, list, nil
				})
				client.PrependReactor("create", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
					switch object := action.(clienttesting.CreateAction).GetObject().(type) {
					case *resourceapi.ResourceClaim:
						data := &resourceapi.NetworkDeviceData{InterfaceName: "net1"}
						object.Status.Devices = []resourceapi.AllocatedDeviceStatus{{NetworkData: data}}
					case *corev1.Pod:
						if object.Name == stuck {
							return test.refusal != nil, nil, test.refusal
						}
						object.Status.Phase = corev1.PodRunning
					}
					return false, nil, nil
				})
				if test.startsAfter > 0 {
					start := time.AfterFunc(test.startsAfter, func() {
						_, err := client.CoreV1().Pods("ns").Patch(t.Context(), stuck, types.MergePatchType,
							[]byte(`{"status": {"phase": "Running"}}`), metav1.PatchOptions{})
						assert.NoError(t, err)
					})
					defer start.Stop()
				}
				ctx, cancel := context.WithTimeout(t.Context(), test.limit)
				defer cancel()
				f := newFabric(3, 1)
				if test.dhcp {
					f.ports[0].segment.DHCP = &v2alpha1.NetworkDHCP{}
				}
				o := Options{Namespace: "ns", Timeout: 10 * time.Minute, Progress: io.Discard}
				var out strings.Builder
				if report, err := (&pods{cluster: &cluster{kube: client, Options: o}, run: "run"}).test(ctx, f.ports, f); err != nil {
					out.WriteString(err.Error())
				} else {
					require.NoError(t, report.Print(&out))
				}
				require.Contains(t, out.String(), test.want)

				left, err := client.CoreV1().Pods("ns").List(t.Context(), metav1.ListOptions{})
				require.NoError(t, err)
				require.Len(t, left.Items, 1, "only the user's own pod stays")
				claims, err := client.ResourceV1().ResourceClaims("ns").List(t.Context(), metav1.ListOptions{})
				require.NoError(t, err)
				require.Empty(t, claims.Items)
			})
		})
	}
}

func TestCleanUpWaitsForPodThatOutlastsItsClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Namespace: "ns", Name: "run-0", Labels: map[string]string{runLabel: "run"},
		}}
		client := fake.NewSimpleClientset(pod)
		client.PrependReactor("delete", "pods", func(action clienttesting.Action) (bool, runtime.Object, error) {
			time.AfterFunc(3*pollInterval, func() {
				assert.NoError(t, client.Tracker().Delete(action.GetResource(), pod.Namespace, pod.Name))
			})
			return true, nil, nil
		})
		s := &pods{cluster: &cluster{kube: client, Options: Options{Namespace: "ns", Progress: io.Discard}}, run: "run"}
		require.NoError(t, s.cleanUp(t.Context(), []*port{{pod: pod.Name}}))

		left, err := client.CoreV1().Pods("ns").List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		require.Empty(t, left.Items)
	})
}
