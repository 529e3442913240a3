// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	manifests "github.com/cilium/networkdriver/install/kubernetes"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// podWatchCounter counts the open watches of pods.
type podWatchCounter struct {
	next http.RoundTripper
	open *atomic.Int32
}

func (c podWatchCounter) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, "/pods") && r.URL.Query().Get("watch") == "true" {
		c.open.Add(1)
		context.AfterFunc(r.Context(), func() { c.open.Add(-1) })
	}
	return c.next.RoundTrip(r)
}

// TestAPIServices runs the cell with the operator's RBAC permissions.
func TestAPIServices(t *testing.T) {
	c := apitest.Start(t)
	ctx := t.Context()
	c.Apply(t, manifests.OperatorRBAC)
	p := params{Operator: apitest.OperatorConfig(), Logger: slog.New(slog.DiscardHandler), RESTConfig: c.AsOperator(t)}
	var podWatches atomic.Int32
	p.RESTConfig.Wrap(func(next http.RoundTripper) http.RoundTripper { return podWatchCounter{next, &podWatches} })
	start := func() (stop func()) {
		return apitest.RunControllers(t, p.Operator, p.RESTConfig, func(m *runner.Manager) {
			p.Controllers = m
			p.Config = Config{NetworkDriverServices: true}
			p.Metrics = prometheus.NewRegistry()
			require.NoError(t, register(p))
		})
	}
	stop := start()

	setDevices := func(pod *corev1.Pod, devices ...statustest.Device) {
		claim := newClaim(pod)
		require.NoError(t, client.IgnoreAlreadyExists(c.Create(ctx, claim)))
		require.NoError(t, c.Get(ctx, client.ObjectKeyFromObject(claim), claim))
		claim.Status = statustest.Status(t, pod, devices...)
		require.NoError(t, c.Status().Update(ctx, claim))
	}
	setReady := func(pod *corev1.Pod, ready corev1.ConditionStatus) {
		pod.Status = podStatus(ready)
		require.NoError(t, c.Status().Update(ctx, pod))
	}
	addPod := func(namespace, name, app string, devices ...statustest.Device) *corev1.Pod {
		pod := newPod(namespace, name, app)
		require.NoError(t, c.Create(ctx, pod))
		setDevices(pod, devices...)
		setReady(pod, corev1.ConditionTrue)
		return pod
	}
	device := func(network string, addresses ...string) statustest.Device {
		return statustest.Device{Request: "net", Network: network, Allocated: addresses}
	}
	slices := func(t require.TestingT) []discoveryv1.EndpointSlice {
		list := &discoveryv1.EndpointSliceList{}
		require.NoError(t, c.List(ctx, list, client.MatchingLabels{discoveryv1.LabelServiceName: "db"}))
		return list.Items
	}
	requireEndpoints := func(want ...string) {
		t.Helper()
		apitest.Eventually(t, func(t *assert.CollectT) {
			var got []string
			for _, slice := range slices(t) {
				for _, e := range slice.Endpoints {
					got = append(got, fmt.Sprintf("%s %s:%d %t",
						ptr.Deref(e.Hostname, "-"), e.Addresses, *slice.Ports[0].Port, *e.Conditions.Ready))
				}
			}
			require.ElementsMatch(t, want, got)
		})
	}

	first := device("storage", "10.77.1.1/24", "2001:db8::1/64")
	db0 := addPod("default", "db-0", "db", first, device("backup", "10.78.1.1/24"))
	db1 := addPod("default", "db-1", "db", device("storage", "10.77.1.2/24"))
	addPod("default", "web-0", "web", device("storage", "10.77.1.3/24"))
	addPod("kube-public", "db-0", "db", device("storage", "10.77.1.4/24"))

	invalid := newService("default", "invalid", "storage", "app=db")
	invalid.Spec = corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 80}}}
	require.NoError(t, c.Create(ctx, invalid))
	c.RequireEvent(t, invalid, reasonInvalidService, "clusterIP: None")
	require.Zero(t, podWatches.Load(), "no valid Service exists yet")

	service := newService("default", "db", "storage", "app=db")
	service.Spec.Ports = []corev1.ServicePort{{Name: "data", Port: 1, TargetPort: intstr.FromString("data")}}
	require.NoError(t, c.Create(ctx, service))
	const v4, v6 = "db-0 [10.77.1.1]:4420 ", "db-0 [2001:db8::1]:4420 "
	requireEndpoints(v4+"true", v6+"true", "db-1 [10.77.1.2]:4420 true")
	require.EqualValues(t, 1, podWatches.Load())

	t.Log("An endpoint is ready only while both the pod and the device are.")
	first.Unhealthy = types.CauseNoCarrier
	setDevices(db0, first, device("backup", "10.78.1.1/24"))
	requireEndpoints(v4+"false", v6+"false", "db-1 [10.77.1.2]:4420 true")
	first.Unhealthy = ""
	setDevices(db0, first, device("backup", "10.78.1.1/24"))
	setReady(db1, corev1.ConditionFalse)
	requireEndpoints(v4+"true", v6+"true", "db-1 [10.77.1.2]:4420 false")

	t.Log("The address of a migrating virtual machine stays ready, although its source pod is not.")
	target := addPod("default", "db-1-target", "db", device("storage", "10.77.1.2/24"))
	requireEndpoints(v4+"true", v6+"true", "db-1 [10.77.1.2]:4420 false", "db-1-target [10.77.1.2]:4420 true")
	require.NoError(t, c.Delete(ctx, target, client.GracePeriodSeconds(0)))

	t.Log("A pod leaves the Service with its label, and deleted slices come back.")
	db1.Labels["app"] = "retired"
	require.NoError(t, c.Update(ctx, db1))
	requireEndpoints(v4+"true", v6+"true")
	require.NoError(t, c.DeleteAllOf(ctx, &discoveryv1.EndpointSlice{}, client.InNamespace("default")))
	requireEndpoints(v4+"true", v6+"true")

	t.Log("A new leader adopts the slices without writing them.")
	before := slices(t)
	stop()
	start()
	misspelled := newService("default", "misspelled", "storrage", "app=db")
	require.NoError(t, c.Create(ctx, misspelled))
	c.RequireEvent(t, misspelled, reasonNotOnNetwork, "network storrage")
	require.Never(t, func() bool { return !assert.ObjectsAreEqual(before, slices(t)) }, time.Second, 200*time.Millisecond)

	t.Log("The slices and the pod watch end with the last Service.")
	require.NoError(t, c.Delete(ctx, misspelled))
	service.ObjectMeta = metav1.ObjectMeta{Namespace: "default", Name: "db", ResourceVersion: service.ResourceVersion}
	require.NoError(t, c.Update(ctx, service))
	apitest.Eventually(t, func(t *assert.CollectT) {
		require.Empty(t, slices(t))
		require.Zero(t, podWatches.Load())
	})
}
