// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// The driver is installed in one of two ways. As daemons, the agents are plain processes that a test can stop, kill and
// start, and whose logs it can read. In a release of the chart, they are pods with only the chart's privileges. A test
// changes the emulated cluster from one to the other if it must, and test/suite orders the tests so that this is rare.

const (
	chartDir = "./install/helm/cilium-network-driver"
	// installScript installs the driver as the manual describes, and waits for the rollout.
	installScript = "helm upgrade --install network-driver " + chartDir +
		" -n kube-system --set networkDriver.enabled=true" + rolledOut
	agentRolledOut = "\nkubectl -n kube-system rollout status daemonset/cilium-network-driver --timeout=5m"
	rolledOut      = agentRolledOut +
		"\nkubectl -n kube-system rollout status deployment/cilium-network-driver-operator --timeout=5m"
	// commonValues are the Helm flags of the release that tests share. A second operator would only slow the nodes, and
	// agents that restart in turn would double each rollout.
	commonValues = " -n kube-system --set networkDriver.enabled=true,operator.replicas=1" +
		" --set agent.updateStrategy.rollingUpdate.maxUnavailable=2" +
		" --set '" + clusterCIDRs + "'"
	// clusterCIDRs serves the converted networks, and the agents of the last release.
	clusterCIDRs        = "clusterCIDRs={10.88.0.0/24,10.244.0.0/16,10.96.0.0/12}"
	applyExampleClasses = "kubectl apply -f examples/deviceclasses.yaml -f examples/claimtemplates.yaml"
)

// daemons records whether this program has installed the daemons on the emulated nodes.
var daemons struct {
	sync.Mutex
	installed bool
}

// useDaemons installs the daemons on the emulated nodes, unless an earlier test has.
func useDaemons(t *testing.T) {
	t.Helper()
	daemons.Lock()
	defer daemons.Unlock()
	if !daemons.installed {
		e := on(t, cluster.Nodes()...)
		e.removeRelease()
		e.installDaemons()
		daemons.installed = true
	}
}

func (e *T) installDaemons() {
	e.Helper()
	require.NoError(e, e.Install(e.ctx, e.nodePrograms()))
	for _, n := range e.nodes {
		require.NoError(e, e.RestartAgent(e.ctx, n))
	}
}

func (e *T) hasRelease() bool {
	e.Helper()
	revisions, err := e.Client.CoreV1().Secrets(metav1.NamespaceSystem).List(e.ctx,
		metav1.ListOptions{LabelSelector: "owner=helm,name=network-driver"})
	require.NoError(e, err)
	return len(revisions.Items) > 0
}

func (e *T) removeRelease() {
	e.Helper()
	if e.hasRelease() {
		e.mustShell(`helm uninstall network-driver -n kube-system --wait --timeout=3m
kubectl delete --ignore-not-found crd multi-networkpolicies.k8s.cni.cncf.io`)
		require.NoError(e, e.DeleteCRDs(e.ctx))
	}
}

// startOnRelease begins a test on the release that the chart's tests share, with these further values. Values stay set
// for later tests, because each change costs a rollout.
func startOnRelease(t *testing.T, values ...string) *T {
	t.Helper()
	e := startForChart(t)
	if !e.hasRelease() {
		e.removeDaemons()
		e.installChart(values...)
	} else if len(values) > 0 {
		e.setValues(values...)
	}
	return e
}

// startWithoutDriver begins a test that installs the chart itself.
func startWithoutDriver(t *testing.T) *T {
	t.Helper()
	e := startForChart(t)
	e.removeRelease()
	e.removeDaemons()
	return e
}

// startChart begins a test with a new release that has the chart's defaults, and with the example DeviceClasses and
// templates.
func startChart(t *testing.T) *T {
	t.Helper()
	e := startWithoutDriver(t)
	require.Contains(e, e.mustShell(installScript), "kubectl get ndcc,ndnc", "the chart's notes must show the next steps")
	e.mustShell(applyExampleClasses)
	return e
}

// startForChart begins a test on all emulated nodes, which have the images and no VFs. At the end it deletes the test's
// objects, and checks that the nodes are restored.
func startForChart(t *testing.T) *T {
	t.Helper()
	needsLab(t)
	e := on(t, cluster.Nodes()...)
	e.ns = metav1.NamespaceDefault
	e.inChart = true
	if e.importImages(images) {
		e.removeRelease() // A cluster that was kept runs an earlier build.
	}
	for _, n := range e.nodes {
		e.removeVFs(n)
	}
	before := e.networks()
	e.atEnd(func() {
		if e.Failed() {
			e.dump()
		}
		e.deleteObjects()
		for _, n := range e.nodes {
			e.requireRestored(n, before[n.Name()])
		}
	})
	return e
}

// removeDaemons also removes those that an earlier program has left in the cluster.
func (e *T) removeDaemons() {
	e.Helper()
	daemons.Lock()
	defer daemons.Unlock()
	daemons.installed = false
	require.NoError(e, e.Uninstall(e.ctx))
}

// importImages imports the images in dir unless the nodes have this build of them, and reports whether it did.
func (e *T) importImages(dir string) bool {
	e.Helper()
	sum := e.mustShell(fmt.Sprintf("cat %q/*.tar | sha256sum", filepath.Join("test", "e2e", dir)))
	record := filepath.Join(e.ShareDir(), "imported"+strings.ReplaceAll(dir, "/", "-"))
	if imported, _ := os.ReadFile(record); string(imported) == sum {
		return false
	}
	require.NoError(e, e.ImportImages(e.ctx, dir))
	require.NoError(e, os.WriteFile(record, []byte(sum), 0o644))
	return true
}

// installChart installs a release with the common values and these.
func (e *T) installChart(values ...string) {
	e.Helper()
	e.mustShell("helm install network-driver " + chartDir + commonValues + setFlags(values) + rolledOut)
}

// setValues changes values of the release, and waits for the rollout.
func (e *T) setValues(values ...string) {
	e.Helper()
	e.mustShell("helm upgrade network-driver " + chartDir + " -n kube-system --reuse-values" + setFlags(values) + rolledOut)
}

func setFlags(values []string) (flags string) {
	for _, value := range values {
		flags += " --set '" + value + "'"
	}
	return flags
}

// deleteObjects deletes what a test has created beside the release. The agents must release every device first.
func (e *T) deleteObjects() {
	e.Helper()
	e.mustShell(`kubectl delete deployments,statefulsets,pods,resourceclaimtemplates,resourceclaims --all --timeout=3m
kubectl delete deviceclasses --all
kubectl label nodes --all node-role-`)
	if !e.hasRelease() {
		require.NoError(e, e.DeleteCRDs(e.ctx))
		return
	}
	e.deletePodsAndWaitForRelease()
	e.mustShell(`kubectl delete multi-policy --all 2>/dev/null || true
kubectl delete ndnet,ndcc,ndnc,ndaddr,ndprefix --all
kubectl delete deviceclasses,resourceclaimtemplates --all`) // The operator has recreated those of networks.
	e.waitForOutput("kubectl get ndnc 2>&1", "No resources found")
	e.deleteEvents(e.ns)
	e.waitNoSlices()
}

// deletePodsAndWaitForRelease deletes pods and waits until no node has a prepared device.
func (e *T) deletePodsAndWaitForRelease(pods ...string) {
	e.Helper()
	e.deletePods(pods...)
	// The count in the NodeConfig's status lags, so it can be 0 although a short-lived pod still has its device.
	for _, n := range e.nodes {
		e.waitNoAllocations(n)
	}
}

// removeAgents keeps the chart's agents off the nodes until restore is called.
func (e *T) removeAgents() (restore func()) {
	e.Helper()
	const patch = `kubectl -n kube-system patch daemonset cilium-network-driver --type=merge \
  -p '{"spec": {"template": {"spec": {"nodeSelector": {"none": %s}}}}}'`
	e.mustShell(fmt.Sprintf(patch, `"here"`) + `
kubectl -n kube-system wait pod --for=delete --timeout=3m -l ` + agentLabels)
	return func() { e.mustShell(fmt.Sprintf(patch, "null") + agentRolledOut) }
}

const agentLabels = "app.kubernetes.io/name=cilium-network-driver,app.kubernetes.io/component=agent"

// agentPods waits until each node has one agent pod, and returns those pods by node name.
func (e *T) agentPods() (pods map[string]*corev1.Pod) {
	e.Helper()
	e.eventually("the agents' pods", func() string {
		list, err := e.Client.CoreV1().Pods(metav1.NamespaceSystem).List(e.ctx, metav1.ListOptions{LabelSelector: agentLabels})
		require.NoError(e, err)
		pods = map[string]*corev1.Pod{}
		for _, pod := range list.Items {
			// A pod that replaces a deleted one has no node until the scheduler has bound it.
			if pod.Spec.NodeName != "" {
				pods[pod.Spec.NodeName] = &pod
			}
		}
		return problemIf(len(list.Items) != len(e.nodes) || len(pods) != len(e.nodes), fmt.Sprintf("there are %d on %d nodes", len(list.Items), len(pods)))
	})
	return pods
}

// deleteAgent deletes the agent's pod on a node, and waits until the next one is ready.
func (e *T) deleteAgent(n *lab.Node) {
	e.Helper()
	e.mustShell("kubectl -n kube-system delete pod " + e.agentPods()[n.Name()].Name)
	e.mustShell("kubectl -n kube-system wait --for=condition=Ready --timeout=3m pod/" + e.agentPods()[n.Name()].Name)
}

// deleteEvents does not use kubectl, which deletes five objects a second.
func (e *T) deleteEvents(namespace string) {
	e.Helper()
	require.NoError(e, e.Client.CoreV1().Events(namespace).DeleteCollection(e.ctx, metav1.DeleteOptions{}, metav1.ListOptions{}))
}
