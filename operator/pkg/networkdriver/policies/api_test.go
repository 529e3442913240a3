// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"log/slog"
	"net/netip"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy/policytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/policy"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// installedRules is a firewall that keeps the rules of each network namespace.
type installedRules map[string]netpolicy.Rules

func (installedRules) Generation(string) (firewall.Generation, error) { return 1, nil }

func (installedRules) Master(string, int) (firewall.Master, error) { return firewall.Master{}, nil }

func (r installedRules) Remove(netns string, _ firewall.Table) error { delete(r, netns); return nil }

func (r installedRules) Install(netns string, table firewall.Table) (firewall.Generation, error) {
	r[netns] = table.Rules
	return 1, nil
}

// linked is a device with a kernel interface.
type linked struct{ types.Device }

func (linked) Link() nic.Identity { return nic.PCI("0000:03:10.0") }

// join creates a pod with the label role=name, and a claim that is prepared on the network blue.
func join(t *testing.T, c *apitest.Cluster, name, address string) (*corev1.Pod, *tables.DRAAllocation) {
	meta := metav1.ObjectMeta{Namespace: "default", Name: name, Labels: map[string]string{"role": name}}
	pod := &corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{
		ResourceClaims: []corev1.PodResourceClaim{{Name: "net", ResourceClaimName: &name}},
		Containers: []corev1.Container{
			{Name: "app", Image: "app", Ports: []corev1.ContainerPort{{Name: "web", ContainerPort: 8080}}},
		},
	}}
	claim := &resourceapi.ResourceClaim{ObjectMeta: meta}
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{
		{Name: "net", Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: "vfs"}},
	}
	require.NoError(t, c.Create(t.Context(), pod))
	require.NoError(t, c.Create(t.Context(), claim))
	joined := &types.Network{Addresses: []netip.Prefix{netip.MustParsePrefix(address)}}
	claim.Status = statustest.Status(t, pod,
		statustest.Device{Request: "net", Network: "blue", Allocated: []string{address}})
	require.NoError(t, c.Status().Update(t.Context(), claim))
	return pod, &tables.DRAAllocation{
		ClaimNamespace: pod.Namespace, PodName: name, PodUID: pod.UID, PreparedDevice: linked{discoverytest.VF(0)},
		Config: types.DeviceConfig{Network: "blue", Joined: joined},
	}
}

// TestAPIPolicies connects the operator with an agent's enforcer.
func TestAPIPolicies(t *testing.T) {
	c := apitest.Start(t)
	ctx := t.Context()
	log := slog.New(slog.DiscardHandler)
	c.Apply(t, []byte("{apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: default}}"))
	rules := installedRules{}
	agent := &policy.Enforcer{
		Logger: log, API: dynamic.NewForConfigOrDie(c.RESTConfig), Firewall: rules, Changed: func(string) {},
		Pod: func(kubetypes.UID) (netpolicy.Pod, netpolicy.Bypass, bool) {
			return netpolicy.Pod{}, netpolicy.Bypass{}, true
		},
	}
	defer agent.Close()
	enforce := func(t *assert.CollectT, row *tables.DRAAllocation) tables.PolicyState {
		i := podinterface.Interface{Members: []*tables.DRAAllocation{row}}
		applied, err := agent.Apply(podtraffic.Target{Interface: i, At: podtraffic.Entering, NetNS: row.PodName})
		require.NoError(t, err)
		return applied.Stored().Policy
	}
	await := func(row *tables.DRAAllocation, reason string, reachesPeer bool) {
		t.Helper()
		i := podinterface.Interface{Members: []*tables.DRAAllocation{row}}
		apitest.Eventually(t, func(t *assert.CollectT) {
			_, err := agent.Fetch(ctx, podtraffic.Target{Interface: i, At: podtraffic.Preparing})
			require.NoError(t, err)
			state := enforce(t, row)
			require.Equal(t, reason, state.Reason)
			require.Equal(t, reachesPeer, rules[row.PodName][netpolicy.Egress].Allows(netip.MustParseAddr("10.0.0.2"), "TCP", 8080))
		})
	}
	startOperator := func() (stop func()) {
		return apitest.RunControllers(t, apitest.OperatorConfig(), c.RESTConfig, func(m *runner.Manager) {
			register(params{
				Config: Config{NetworkDriverPolicies: true}, Operator: apitest.OperatorConfig(),
				Logger: log, Controllers: m, RESTConfig: c.RESTConfig,
			})
		})
	}

	_, app := join(t, c, "app", "10.0.0.1/24")
	peer, _ := join(t, c, "peer", "10.0.0.2/24")
	require.NoError(t, agent.Permit(ctx, app))
	await(app, "", true)
	stop := startOperator() // It waits for the CRD.
	crd, err := os.ReadFile("../../../../install/helm/cilium-network-driver/files/multinetworkpolicy-crd.yaml")
	require.NoError(t, err)
	c.Apply(t, crd)
	object := policytest.Object(t, "default", "web", "red,blue",
		"egress: [{to: [{podSelector: {matchLabels: {role: peer}}}], ports: [{port: web}]}]")
	apitest.Eventually(t, func(t *assert.CollectT) { require.NoError(t, c.Create(ctx, object)) })
	require.NoError(t, agent.Permit(ctx, app))
	await(app, netpolicy.ReasonEnforced, true)
	c.RequireEvent(t, object, reasonNotEnforced, `"red"`)

	stop()
	require.NoError(t, c.Delete(ctx, peer))
	heir, heirRow := join(t, c, "heir", "10.0.0.2/24")
	await(heirRow, netpolicy.ReasonAddressHeld, false)
	startOperator()
	await(heirRow, netpolicy.ReasonEnforced, false)
	await(app, netpolicy.ReasonEnforced, false)
	heir.Labels["role"] = "peer"
	require.NoError(t, c.Update(ctx, heir))
	await(app, netpolicy.ReasonEnforced, true)

	// The agent learns from the operator that the name blue now means a definition on another network.
	c.Apply(t, []byte(`{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: green},
spec: {namespaceSelector: {}, policy: {attachments: [default/blue]}}}`))
	closed := policytest.Object(t, "default", "closed", "other/storage", "")
	require.NoError(t, c.Create(ctx, closed))
	awaitIsolation := func(want [netpolicy.Directions]bool) {
		apitest.Eventually(t, func(t *assert.CollectT) {
			state := enforce(t, app)
			require.Contains(t, state.Message, "policy web selects the pod but is not enforced")
			require.Equal(t, netpolicy.ReasonNotEnforced, state.Reason)
			require.Equal(t, want, [...]bool{rules["app"][0].Isolated, rules["app"][1].Isolated})
		})
	}
	awaitIsolation([...]bool{false, false})
	// A definition that is listed later applies to running pods.
	c.Apply(t, []byte(`{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: blue},
spec: {namespaceSelector: {}, policy: {attachments: [other/storage]}}}`))
	awaitIsolation([...]bool{true, false})
	c.RequireEvent(t, object, reasonAmbiguous, "default/blue")
}
