// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/networks"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/policies"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
)

// startLiveCluster returns a cluster whose operator will convert the NADs of the selected namespaces.
func startLiveCluster(t testing.TB, namespaces string) cluster {
	c := startCluster(t)
	permissions, err := os.ReadFile("../../../../../install/kubernetes/live-nads.yaml")
	require.NoError(t, err)
	c.Apply(t, permissions)
	c.config.NetworkDriverNADNamespaces = namespaces
	c.config.NetworkDriverNADIsolation = true
	return c
}

// createClaimFrom does what Kubernetes does for a new pod with one claim.
func (c cluster) createClaimFrom(
	t *testing.T, pod *corev1.Pod, template *resourceapi.ResourceClaimTemplate,
) *resourceapi.ResourceClaim {
	claim := &resourceapi.ResourceClaim{ObjectMeta: template.Spec.ObjectMeta, Spec: template.Spec.Spec}
	claim.Namespace = pod.Namespace
	claim.Name = pod.Name
	claim.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(pod, corev1.SchemeGroupVersion.WithKind("Pod"))}
	require.NoError(t, c.Create(t.Context(), claim))
	pod.Status.ResourceClaimStatuses = []corev1.PodResourceClaimStatus{
		{Name: pod.Spec.ResourceClaims[0].Name, ResourceClaimName: &claim.Name},
	}
	require.NoError(t, c.Status().Update(t.Context(), pod))
	return claim
}

// scheduleClaim creates a claim that the webhook has not generated, and allocates a link as the scheduler does.
func (c cluster) scheduleClaim(t *testing.T, namespace, node, parent string) *resourceapi.ResourceClaim {
	claim := &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, GenerateName: "ordinary-"}}
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{
		{Name: "net", Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: "vf"}},
	}
	require.NoError(t, c.Create(t.Context(), claim))
	claim.Status.Allocation = &resourceapi.AllocationResult{}
	claim.Status.Allocation.Devices.Results = []resourceapi.DeviceRequestAllocationResult{{
		Request: "net", Driver: v2alpha1.DefaultDriverName, Pool: node + "/lan", Device: parent, ShareID: new(uuid.NewUUID()),
		ConsumedCapacity: map[resourceapi.QualifiedName]resource.Quantity{"links": resource.MustParse("1")},
	}}
	require.NoError(t, c.Status().Update(t.Context(), claim))
	return claim
}

// createAddress does what an agent does for a pod that joins a network.
func (c cluster) createAddress(t *testing.T, n *network, addr netip.Addr, node string) *v2alpha1.CiliumNetworkDriverAddress {
	owner := v2alpha1.AddressOwner{Name: "pod", UID: string(uuid.NewUUID())}
	address := &v2alpha1.CiliumNetworkDriverAddress{
		ObjectMeta: metav1.ObjectMeta{
			Name: v2alpha1.AddressName(n.Name, addr), Labels: map[string]string{v2alpha1.LabelNetwork: n.Name},
		},
		Spec: v2alpha1.CiliumNetworkDriverAddressSpec{
			Network: n.Name, Address: addr.String(), Pool: n.Spec.Pools[0], Node: node, Namespace: "pods", Claim: owner,
			Pod: owner, Request: "net", Device: "link",
		},
	}
	require.NoError(t, c.Create(t.Context(), address))
	return address
}

// runControllers runs the webhook and the controllers of NADs, networks, prefixes and policies.
func (c cluster) runControllers(t testing.TB, flags config.Config, withPolicies bool) (stop func()) {
	restConfig := c.AsOperator(t)
	log := slog.New(slog.DiscardHandler)
	h := hive.New(job.Cell, cell.SimpleHealthCell, networks.Cell, policies.Cell,
		cell.Provide(config.Config.ManagerSettings, runner.NewManager,
			func(jobs job.Registry, health cell.Health) job.Group { return jobs.NewGroup(health) },
			func() (config.Config, *rest.Config, prometheus.Registerer) {
				return flags, restConfig, prometheus.NewRegistry()
			}),
		cell.Invoke(func(jobs job.Group, controllers *runner.Manager) error {
			p := params{
				Config: c.config, Operator: flags, Logger: log, RESTConfig: restConfig, Jobs: jobs, Controllers: controllers,
			}
			p.Policies.NetworkDriverPolicies = withPolicies
			o, err := newOperator(p)
			if err == nil {
				o.host = "127.0.0.1"
				o.templateGrace = time.Second
			}
			return err
		}))
	hive.AddConfigOverride(h, func(c *policies.Config) { c.NetworkDriverPolicies = withPolicies })
	require.NoError(t, h.Start(log, t.Context()))
	return func() { require.NoError(t, h.Stop(log, context.Background())) }
}
