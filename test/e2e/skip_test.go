// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

// storageNetwork has only fields of the oldest release.
const storageNetwork = `kubectl apply -f - <<END
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: storage}
spec:
  namespaceSelector: {}
  pools: [sriov-pool]
  vlan: 1001
  subnets: [{cidr: 10.77.1.0/24}]
END`

// TestInstallOverRelease runs "make install" over the oldest release that it supports, and over the last one. Pods
// with VFs ping across the nodes meanwhile, on a VLAN and on a network.
func TestInstallOverRelease(t *testing.T) {
	t.Run("Oldest", func(t *testing.T) { installOver(t, "0.2.0") })
	t.Run("Last", func(t *testing.T) { installOver(t, "") })
}

// installOver upgrades from a release. An empty one is the last, which needs no confirmation.
func installOver(t *testing.T, release string) {
	e := startWithoutDriver(t)
	tree := lastRelease + release
	e.mustShell("make released RELEASED=" + release)
	e.importImages(filepath.Join(repository, tree, "_out", "images"))
	// No other test can use a release whose registry is gone.
	e.atEnd(func() {
		if e.Failed() {
			e.dump()
		}
		e.deleteObjects()
		e.removeRelease()
	})
	e.mustShell("helm install network-driver " + filepath.Join(tree, chartDir) + " -n kube-system " +
		"--set networkDriver.enabled=true,operator.replicas=1,image.tag=released" + release + rolledOut)
	e.publishExamplesOf(tree)
	e.mustShell("cd " + tree + "; " + applyExampleClasses)
	e.retryShell(storageNetwork)
	request := e.one("")
	request[0].Exactly.DeviceClassName = "sriov-pool.networkdriver.cilium.io"
	e.template("on-storage", request, config(`{"network": "storage", "podIfName": "sriov0"}`))
	idle := e.networks()
	first := e.nodes[0]
	second := e.nodes[1]
	e.vlanPod("pinged", second, 1002, "ip address add "+pingTarget+"/24 dev sriov0; exec sleep 1000000")
	e.vlanPod("pinger", first, 1002, pinger)
	e.pod("server", second.Name(), "on-storage")
	e.waitRunning("server")
	server := e.addressOn("server", "sriov0")
	e.customPod("client", first.Name(), "on-storage", func(pod *corev1.Pod) {
		app := &pod.Spec.Containers[0]
		app.SecurityContext = nil
		app.Command = []string{"sh", "-c", "until ping -c 1 -W 1 $0 >/dev/null; do :; done; exec ping -i 0.2 $0", server}
	})
	e.waitRunning("pinged", "pinger", "client")
	e.waitForPingReply("pinger")
	inUse := e.networks()

	registry, err := e.StartRegistry(e.ctx)
	require.NoError(e, err)
	defer func() { require.NoError(e, registry.Stop()) }()
	plugins := e.TempDir()
	if release == "" {
		require.NotContains(e, e.makeInstall(registry, plugins), "cannot be rolled back")
	} else {
		out, err := e.Shell(e.ctx, repository, e.installCommand(registry, plugins)+" 2>&1", nil)
		require.Error(e, err)
		require.Regexp(e, `(?s)CSI volumes.*Further steps.*cannot be rolled back.*Nothing was changed`, out)
		e.makeInstall(registry, plugins, "CONFIRM=yes")
	}
	for _, agent := range e.agentPods() {
		require.Contains(e, agent.Spec.Containers[0].Image, registry.Host)
		require.Zero(e, agent.Status.ContainerStatuses[0].RestartCount)
	}
	require.Empty(e, cmp.Diff(inUse, e.networks()))
	e.Log(e.mustShell(plugins + "/kubectl-ndev status --wait"))

	e.pod("new", first.Name(), "on-storage")
	e.waitRunning("new")
	e.waitReachable("new", server)
	e.requireNoPingLost("pinger")
	e.requireNoPingLost("client")
	e.deletePodsAndWaitForRelease("pinged", "pinger", "server", "client", "new")
	for _, n := range e.nodes {
		e.requireRestored(n, idle[n.Name()])
	}
}
