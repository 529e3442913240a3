// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"log/slog"
	"net"
	"os"
	"testing"
	"time"

	"github.com/cilium/hive/job"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	manifests "github.com/cilium/networkdriver/install/kubernetes"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// cluster is a real API server that calls the webhook on the loopback interface.
type cluster struct {
	*apitest.Cluster
	config Config
}

func startCluster(t testing.TB) cluster {
	c := cluster{Cluster: apitest.Start(t)}
	webhookManifest, err := os.ReadFile("../../../../../install/kubernetes/multus-annotations.yaml")
	require.NoError(t, err)
	for _, manifest := range [][]byte{manifests.OperatorRBAC, webhookManifest, networksManifest(t)} {
		c.Apply(t, manifest)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	port := listener.Addr().(*net.TCPAddr).Port
	c.config = Config{NetworkDriverWebhookPort: port, NetworkDriverMultusNamespaces: []string{"kube-system"}}
	require.NoError(t, listener.Close())

	service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: objectName}}
	require.NoError(t, c.Delete(t.Context(), service))
	service.Spec = corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: "localhost"}
	require.NoError(t, c.Create(t.Context(), service))
	configuration := &admissionv1.MutatingWebhookConfiguration{}
	require.NoError(t, c.Get(t.Context(), client.ObjectKey{Name: objectName}, configuration))
	for _, webhook := range configuration.Webhooks {
		webhook.ClientConfig.Service.Port = new(int32(port))
	}
	require.NoError(t, c.Update(t.Context(), configuration))
	return c
}

func (c cluster) params(t *testing.T, jobs job.Group) params {
	p := params{
		Config: c.config, Operator: apitest.OperatorConfig(), Logger: slog.New(slog.DiscardHandler),
		RESTConfig: c.AsOperator(t), Jobs: jobs,
	}
	p.Controllers = runner.NewManager(p.Operator.ManagerSettings(), p.Logger, jobs, p.RESTConfig)
	return p
}

// startOperator runs the cell with the RBAC permissions of the manifests.
func (c cluster) startOperator(t *testing.T) (stop func()) {
	var o *operator
	stop = apitest.RunJobs(t, func(jobs job.Group) {
		var err error
		o, err = newOperator(c.params(t, jobs))
		require.NoError(t, err)
		o.host = "127.0.0.1"
		o.templateGrace = time.Second
		require.Error(t, o.ready())
	})
	c.awaitAdmission(t, "storage", "")
	require.NoError(t, o.ready())
	return stop
}

// awaitAdmission waits until a pod with the networks is refused with the text, or admitted if the text is empty.
func (c cluster) awaitAdmission(t *testing.T, networks, refusal string) {
	t.Helper()
	apitest.Eventually(t, func(collect *assert.CollectT) {
		if err := c.Create(t.Context(), newPod("probe", networks, 0), client.DryRunAll); refusal == "" {
			require.NoError(collect, err)
		} else {
			require.ErrorContains(collect, err, refusal)
		}
	})
}

// awaitTemplates waits until the operator's templates are exactly those of the pods, and returns them.
func (c cluster) awaitTemplates(t *testing.T, pods ...*corev1.Pod) []resourceapi.ResourceClaimTemplate {
	t.Helper()
	var want []string
	for _, pod := range pods {
		want = append(want, generatedTemplates(pod)...)
	}
	list := &resourceapi.ResourceClaimTemplateList{}
	apitest.Eventually(t, func(collect *assert.CollectT) {
		require.NoError(collect, c.List(t.Context(), list, client.HasLabels{multus.GeneratedLabel}))
		var got []string
		for _, template := range list.Items {
			got = append(got, template.Name)
		}
		require.ElementsMatch(collect, want, got)
	})
	return list.Items
}

// attach does what Kubernetes and the agent do for a pod with one claim.
func (c cluster) attach(t *testing.T, pod *corev1.Pod, devices ...statustest.Device) {
	pod.Status.PodIPs = []corev1.PodIP{{IP: "10.244.1.2"}}
	claim := c.createClaim(t, pod)
	claim.Status = statustest.Status(t, pod, devices...)
	require.NoError(t, c.Status().Update(t.Context(), claim))
}

// createClaim does what Kubernetes does for a new pod with one claim.
func (c cluster) createClaim(t *testing.T, pod *corev1.Pod) *resourceapi.ResourceClaim {
	return c.createClaimFrom(t, pod, &c.awaitTemplates(t, pod)[0])
}

// requireStatus waits until the pod's network status lists the primary network and then the given JSON objects.
func (c cluster) requireStatus(t *testing.T, pod *corev1.Pod, want string) {
	t.Helper()
	apitest.Eventually(t, func(collect *assert.CollectT) {
		require.NoError(collect, c.Get(t.Context(), client.ObjectKeyFromObject(pod), pod))
		require.JSONEq(collect, `[{"name": "default", "interface": "eth0", "ips": ["10.244.1.2"], "default": true},`+want+"]",
			pod.Annotations[multus.NetworkStatusAnnotation])
	})
	require.Contains(t, pod.Spec.ReadinessGates, corev1.PodReadinessGate{ConditionType: pod.Status.Conditions[0].Type})
}

func TestAPIMultusAnnotations(t *testing.T) {
	c := startCluster(t)
	ctx := t.Context()

	t.Log("While the operator is down, only pods that need it are refused.")
	c.awaitAdmission(t, "storage", "failed calling webhook")
	plain, host := newPod("plain", "", 0), newPod("host", "storage", 0)
	plain.Annotations = nil
	host.Spec.HostNetwork = true
	plain.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "multus-net1", ResourceClaimTemplateName: new("multus-own")}}
	for _, pod := range []*corev1.Pod{plain, host, newPod("blank", " ", 0)} {
		require.NoError(t, c.Create(ctx, pod))
	}

	t.Log("Equal pods share a template, which lives as long as one of them does.")
	stop := c.startOperator(t)
	const networks = `[{"name": "storage", "interface": "data0", "default-route": ["192.0.2.1"]}]`
	first, second := newPod("first", networks, 1), newPod("second", networks, 1)
	second.Spec.NodeName = "node1"
	require.NoError(t, c.Create(ctx, first))
	require.NoError(t, c.Create(ctx, second))
	require.Equal(t, corev1.ResourceRequirements{Claims: []corev1.ResourceClaim{{Name: "multus-net1"}}},
		first.Spec.Containers[0].Resources)
	require.Equal(t, first.Spec.ResourceClaims, second.Spec.ResourceClaims)
	require.NoError(t, c.Delete(ctx, &c.awaitTemplates(t, first)[0]))
	require.NoError(t, c.Delete(ctx, second))
	c.attach(t, first, statustest.Device{
		Request: "net1", Network: "storage", Interface: "data0", MAC: "02:00:00:00:00:01", Allocated: []string{"192.0.2.2/24"},
	})
	c.requireStatus(t, first, `{"name": "red/storage", "interface": "data0", "ips": ["192.0.2.2"],
		"mac": "02:00:00:00:00:01", "gateway": ["192.0.2.1"],
		"device-info": {"type": "pci", "version": "1.1.0", "pci": {"pci-address": "0000:03:00.0"}}}`)
	require.NoError(t, c.Delete(ctx, first))
	c.awaitTemplates(t)

	t.Log("A restarted operator turns a bond and its members into one claim.")
	stop()
	stop = c.startOperator(t)
	bond := newPod("bond", "plain, plain, bond@bond0", 2)
	require.NoError(t, c.Create(ctx, bond))
	c.attach(t, bond,
		statustest.Device{Request: "net1", Network: "storage", Bond: "bond0", Allocated: []string{"192.0.2.3/24"}},
		statustest.Device{Request: "net2", Network: "storage", Bond: "bond0"})
	c.requireStatus(t, bond, `
		{"name": "red/plain", "interface": "bond0_0",
		 "device-info": {"type": "pci", "version": "1.1.0", "pci": {"pci-address": "0000:03:00.0"}}},
		{"name": "red/plain", "interface": "bond0_1",
		 "device-info": {"type": "pci", "version": "1.1.0", "pci": {"pci-address": "0000:03:00.1"}}},
		{"name": "red/bond", "interface": "bond0", "ips": ["192.0.2.3"]}`)

	t.Log("A pod needs access to the network, also if it changes its record of admitted networks.")
	foreign := newPod("foreign", "red/private", 0)
	foreign.Namespace = "blue"
	require.ErrorContains(t, c.Create(ctx, foreign), "is not available to namespace blue")
	foreign.Annotations[multus.NetworksAnnotation] = "red/storage"
	require.NoError(t, c.Create(ctx, foreign))
	foreign.Annotations[multus.AdmittedAnnotation] = "red/private"
	require.NoError(t, c.Status().Update(ctx, foreign)) // The webhook does not see the status subresource.
	c.awaitTemplates(t, bond, foreign)
	apitest.Eventually(t, func(collect *assert.CollectT) { // until the leader has seen the changed pod
		key := metav1.ObjectMeta{Namespace: "blue", Name: generatedTemplates(foreign)[0]}
		require.True(collect, apierrors.IsNotFound(c.Delete(ctx, &resourceapi.ResourceClaimTemplate{ObjectMeta: key})))
	})
	c.RequireEvent(t, foreign, reasonTemplateFailed, "is not available to namespace blue")
	c.awaitTemplates(t, bond)

	require.NoError(t, c.Delete(ctx, bond))
	require.NoError(t, c.Delete(ctx, foreign))
	t.Run("callers", c.testCallers)
	t.Run("edited annotation", c.testEditedAnnotation)
	t.Run("copied pod", c.testCopiedPod)
	t.Run("restored pod", c.testRestoredPod)
	t.Run("apply twice", c.testApplyTwice)
	t.Run("virtual machine", c.testVirtualMachine)
	t.Run("podnetinfo", c.testNetInfo)
	t.Run("named node", c.testNamedNode) // last, because its pods keep their template

	t.Log("Annotated pods are refused while Multus runs.")
	c.awaitDefaultNetwork(t, "denied the request: the network driver cannot replace the primary network")
	daemonSet := multusDaemonSet()
	require.NoError(t, c.Create(ctx, daemonSet))
	daemonSet.Status = multusDaemonSet().Status
	require.NoError(t, c.Status().Update(ctx, daemonSet))
	c.awaitAdmission(t, "storage", "while Multus runs (DaemonSet kube-system/cni)")
	c.awaitDefaultNetwork(t, "")
	require.NoError(t, c.Delete(ctx, daemonSet))
	c.awaitAdmission(t, "storage", "")

	stop()
	t.Run("secret path", c.testOutageHidesPath)
}
