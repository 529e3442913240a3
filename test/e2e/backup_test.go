// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// TestBackup runs the manual's backup in one cluster, and its restore in a new one whose operator is running.
func TestBackup(t *testing.T) {
	const page = "Documentation/operations/maintenance-and-backup.md"
	e := chartOnNamespaces(t, 2)
	inDir := "cd " + t.TempDir() + "\n"
	first := e.nodes[0].Name()
	second := e.nodes[1].Name()
	require.NoError(e, e.Apply(e.ctx, e.parentsOfAllNodes(parentPool("lan", lab.Uplink))))
	// The second node gets the lower prefix, which a new cluster would give to the first.
	e.mustShell("kubectl label node " + second + " racked=yes")
	e.mustShell(applying(`apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: data}
spec:
  namespaceSelector: {}
  pools: [lan]
  deviceClass: {}
  addressReuse: {mode: PodName}
  subnets: [{cidr: 10.40.0.0/16, perNode: {prefixLength: 24}, nodeSelector: {matchLabels: {racked: "yes"}}}]
`))
	e.waitForOutput("kubectl get ndprefix -o yaml", "10.40.0.0/24")
	e.mustShell("kubectl label node " + first + " racked=yes")
	startPods := func(e *T) (addresses []string) {
		e.customPod("running", first, "data", func(*corev1.Pod) {})
		e.customPod("stopped", second, "data", func(*corev1.Pod) {})
		e.waitRunning("running", "stopped")
		return regexp.MustCompile(`inet \S+`).
			FindAllString(e.mustInPod("running", "ip address show data")+e.mustInPod("stopped", "ip address show data"), -1)
	}
	before := startPods(e)
	require.Len(e, before, 2)
	e.deletePods("stopped")
	e.waitForOutput("kubectl get ndaddr", "Released")
	e.mustShell(inDir + e.pageBlock(page, "> driver.json"))

	t.Run("restore", func(t *testing.T) {
		e := chartOnNamespaces(t, 2)
		e.mustShell("kubectl label node --all racked=yes")
		e.mustShell(inDir + e.pageBlock(page, "create -f driver.json"))
		require.Equal(e, before, startPods(e))
		e.mustShell("kubectl wait --timeout=1m --for=condition=ClassReady ndnet/data")
	})
}
