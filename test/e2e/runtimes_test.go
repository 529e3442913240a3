// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

// TestRuntimes runs the main job with crun, and then pods with other runtime handlers.
func TestRuntimes(t *testing.T) {
	needsLab(t)
	on(t, cluster.Nodes()...).useCrun()
	startChart(t).runMainJob(
		step{"RunsOnCrun", func(e *T) {
			require.NotEmpty(e, e.onNode(e.node, "/usr/local/bin/crun --root /run/containerd/crun/k8s.io list --quiet"))
		}},
		step{"UserNamespaceWithRunc", func(e *T) { e.userNamespacePod(lab.CurrentRunc) }},
		step{"GVisor", (*T).refuseGVisor},
	)
}

// useCrun makes crun the nodes' default runtime for this test, and adds the other handlers.
func (e *T) useCrun() {
	err := e.AddRuntimes(e.ctx, lab.Crun)
	if errors.Is(err, lab.ErrNoMicromamba) {
		e.Skip(err)
	}
	require.NoError(e, err)
	e.atEnd(func() {
		e.mustShell("kubectl delete runtimeclasses --all")
		require.NoError(e, e.RemoveRuntimes(e.ctx))
	})
}

// runtimePod creates a pod that has the handler as its name and runtime, and a VF in the server's VLAN.
func (e *T) runtimePod(handler string, hostUsers bool) {
	e.Helper()
	e.mustShell(fmt.Sprintf(`kubectl apply -f - <<'END'
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: %[1]s}
handler: %[1]s
---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s}
spec:
  runtimeClassName: %[1]s
  hostUsers: %[2]t
  terminationGracePeriodSeconds: 1
  resourceClaims: [{name: net, resourceClaimTemplateName: san}]
  containers:
  - {name: app, image: %[3]q, command: [sleep, "1000000"], resources: {claims: [{name: net}]}}
END`, handler, hostUsers, lab.TestImage))
}

func (e *T) userNamespacePod(handler string) {
	e.runtimePod(handler, false)
	e.waitRunning(handler)
	uids := e.mustInPod(handler, "cat /proc/1/uid_map")
	require.NotContains(e, uids, "4294967295", "the pod must have its own user namespace")
	e.waitReachable(handler, serverIP)
	e.deletePods(handler)
	e.requireVLANs(0, 1001, 1002, 1002)
}

func (e *T) refuseGVisor() {
	e.runtimePod(lab.GVisor, true)
	e.waitForEvent(lab.GVisor, "SandboxedRuntime", "runtime handler runsc", "runtimeClassName")
	e.requireNeverStarted(lab.GVisor)
	e.deletePods(lab.GVisor)
	e.requireVLANs(0, 1001, 1002, 1002)
}
