// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/crdschema/crdtest"
	"github.com/cilium/networkdriver/test/lab"
)

// outdatedPeriod is four times as long as a readiness probe needs to fail.
const outdatedPeriod = 2 * time.Minute

// TestLongOutdatedCRDs runs the programs under the CRDs of the previous release: from their start, as in an upgrade whose
// CRDs come last, and again after the CRDs were upgraded, as in a rollback.
func TestLongOutdatedCRDs(t *testing.T) {
	crdtest.Outdated(t, repository)
	release, _ := crdtest.Previous(t, repository)
	applyPrevious := fmt.Sprintf("for crd in api/released/v%s/cilium.io_*.yaml; do "+
		"kubectl apply --server-side --force-conflicts -f $crd; done\n", release)
	const convert = "kubectl ndev convert -f " + multusFiles + "outdated-network.yaml"

	e := startWithoutDriver(t)
	for _, n := range e.nodes {
		e.onNode(n, "ip link set "+lab.Uplink+" up")
	}
	e.mustShell(applyPrevious + `kubectl wait --for=condition=Established --timeout=1m crd --all
helm install network-driver "$CHART" -n kube-system --set networkDriver.enabled=true,multusAnnotations.enabled=true` +
		rolledOut)
	e.mustShell(convert + " | kubectl apply -f -")
	for _, n := range e.nodes {
		e.waitDevices(n.Name(), "macvlan-"+lab.Uplink, 1)
	}
	e.waitOutdatedCRDs(true)
	ready, end := e.driverReadiness(), time.Now().Add(outdatedPeriod)
	require.NotContains(e, ready, "False")
	e.startAnnotatedPods("upgrade")
	assert.Never(e, func() bool { return e.driverReadiness() != ready }, max(time.Until(end), time.Second), 10*time.Second)
	require.Equal(e, ready, e.driverReadiness())

	e.mustShell(`helm upgrade network-driver "$CHART" -n kube-system --reset-then-reuse-values \
  --set crds.networkDriver=true --take-ownership --server-side=true --force-conflicts`)
	e.waitOutdatedCRDs(false)
	e.mustShell(applyPrevious)
	e.waitOutdatedCRDs(true)
	e.startAnnotatedPods("rollback")
	require.Equal(e, ready, e.driverReadiness())

	e.deletePodsAndWaitForRelease("upgrade-0", "upgrade-1", "rollback-0", "rollback-1")
	e.mustShell(convert + " | kubectl delete --cascade=foreground -f -")
}

// driverReadiness has a line for each agent and operator. The line changes if the pod restarts or is ever not ready.
func (e *T) driverReadiness() string {
	out, err := e.Shell(e.ctx, repository, `kubectl -n kube-system get pods -l app.kubernetes.io/name=cilium-network-driver \
  -o jsonpath='{range .items[*]}{.metadata.name} {.status.containerStatuses[0].restartCount} `+
		`{.status.conditions[?(@.type=="Ready")].status} {.status.conditions[?(@.type=="Ready")].lastTransitionTime}{"\n"}{end}'`, nil)
	if err != nil {
		return fmt.Sprintf("False: %v: %s", err, out)
	}
	return out
}

// waitOutdatedCRDs waits until each NodeConfig is ready, and reports or does not report outdated CRDs.
func (e *T) waitOutdatedCRDs(want bool) {
	e.Helper()
	for _, n := range e.nodes {
		e.eventually("the conditions of "+n.Name(), func() string {
			conditions := e.configStatus(n.Name()).Conditions
			degraded := meta.FindStatusCondition(conditions, v2alpha1.ConditionDegraded)
			if degraded == nil || (degraded.Reason == "OutdatedCRD") != want ||
				!meta.IsStatusConditionTrue(conditions, v2alpha1.ConditionReady) {
				return fmt.Sprintf("want outdated CRDs to be %t: %+v", want, conditions)
			}
			return ""
		})
	}
}

// startAnnotatedPods starts the pods PREFIX-0 and PREFIX-1 on the two nodes, and checks that one reaches the other.
func (e *T) startAnnotatedPods(prefix string) {
	e.Helper()
	for i, n := range e.nodes[:2] {
		e.eventually("the webhook", func() string {
			out, err := e.Shell(e.ctx, repository, fmt.Sprintf(`kubectl apply -f - 2>&1 <<'END'
apiVersion: v1
kind: Pod
metadata: {name: %s-%d, annotations: {k8s.v1.cni.cncf.io/networks: lan}}
spec:
  nodeSelector: {kubernetes.io/hostname: %s}
  terminationGracePeriodSeconds: 1
  containers: [{name: app, image: %q, imagePullPolicy: IfNotPresent, command: [sleep, "1000000"]}]
END`, prefix, i, n.Name(), lab.TestImage), nil)
			if err != nil {
				return fmt.Sprintf("%v: %s", err, out)
			}
			return ""
		})
	}
	e.waitRunning(prefix+"-0", prefix+"-1")
	e.waitReachable(prefix+"-0", e.reportedAddress(prefix+"-1", "default/lan"))
}
