// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/test/docs"
	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/nodestate"
)

const (
	uninstallPage = "Documentation/installation/uninstall.md"
	cleanupPods   = " -n kube-system -l app.kubernetes.io/component=cleanup"
)

// TestUninstall removes the release while pods have a VF and a macvlan subinterface that their node reaches. It then
// follows the page, and requires the nodes' state from before the installation.
func TestUninstall(t *testing.T) {
	e := startWithoutDriver(t)
	links := e.networks()
	routing := e.routing()
	files := map[string]sets.Set[string]{} // Earlier tests on these nodes may have left some.
	for _, n := range e.nodes {
		files[n.Name()] = e.leftovers(n)
	}
	blocks := e.changed(e.blocksOf(uninstallPage, docs.Block.Runs), "driver-values.yaml", e.TempDir()+"/values.yaml")
	block := func(text string) string { return e.blockWith(blocks, text).Text }
	e.atEnd(func() {
		if e.Failed() {
			out, _ := e.Shell(e.ctx, repository, "kubectl describe pods"+cleanupPods+
				"\nkubectl logs --all-containers --ignore-errors --prefix --tail=-1"+cleanupPods, nil)
			e.Log(out)
		}
		e.mustShell("kubectl delete pods --all --force --grace-period=0\n" +
			"helm uninstall network-driver-cleanup -n kube-system --ignore-not-found --wait")
	})

	e.installChart()
	e.mustShell("kubectl ndev create lan --reachable-from-node" + onNodesLAN + "\n" +
		"kubectl ndev create storage --sriov ens1f0 --vfs 4 --pool sriov-pool --vlan 100 --subnet 10.1.0.0/24")
	e.waitVFNames(e.node)
	idle := e.hostState(e.node)
	e.startLANPod("app", "lan", "", "")
	e.startLANPod("db", "storage", "", "")
	e.waitRunning("app", "db")
	e.requirePathToApp()
	e.requireVLANs(0, 0, 0, 100)
	inUse := e.hostState(e.node)

	e.mustShell(block("helm get values"))
	require.Empty(e, e.difference(e.node, inUse), "helm uninstall must change no node")

	install, awaitCleanup, _ := strings.Cut(block("helm install network-driver-cleanup"), "\nkubectl")
	e.mustShell(install)
	e.waitForOutput("kubectl logs -c cleanup --ignore-errors --tail=-1"+cleanupPods,
		"pod default/app still holds device", "pod default/db still holds device")
	require.Empty(e, e.difference(e.node, inUse), "a refused cleanup must change no node")
	require.NotEmpty(e, e.leftovers(e.node).Difference(files[e.node.Name()]))
	e.requirePathToApp()

	// The pod app keeps the cleanup waiting, so this is what a deletion does without any driver.
	e.mustShell("kubectl delete pod db --grace-period=1 --wait=false")
	e.eventually("the VF of the pod db", func() string {
		return problemIf(len(e.hostState(e.node).Links) <= len(inUse.Links), "has not returned to the node")
	})
	e.requireVLANs(0, 0, 0, 100)
	require.Contains(e, e.mustShell("kubectl get pod db -o yaml"), "deletionTimestamp")

	e.mustShell("kubectl delete pod app --force --grace-period=0\nkubectl delete pods" + cleanupPods)
	e.mustShell("kubectl" + awaitCleanup)
	require.Contains(e, e.mustShell(block("logs -c cleanup")), "The node is clean")
	e.mustShell("kubectl wait --for=delete --timeout=3m pod/db")
	e.eventually("kubelet's checkpoint", func() string {
		claims := e.onNode(e.node, "cat /var/lib/kubelet/dra_manager_state")
		return problemIf(strings.Contains(claims, "ClaimUID"), "still has a claim: "+claims)
	})
	e.requireRestored(e.node, idle)

	e.mustShell(block("cleanup.removeVFs"))
	e.mustShell(block("helm uninstall network-driver-cleanup"))
	for _, n := range e.nodes {
		e.eventually("the interfaces of "+n.Name(), func() string { return cmp.Diff(links[n.Name()], e.hostState(n)) })
		e.eventually("the driver's files on "+n.Name(), func() string {
			return strings.Join(sets.List(e.leftovers(n).Difference(files[n.Name()])), " ")
		})
	}
	e.eventually("the node's routes and rules", func() string { return cmp.Diff(routing, e.routing()) })
}

func (e *T) leftovers(n *lab.Node) sets.Set[string] {
	e.Helper()
	found, err := nodestate.ReadLeftovers(e.ctx, n)
	require.NoError(e, err)
	return sets.New(found...)
}
