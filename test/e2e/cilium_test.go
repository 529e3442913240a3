// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/test/deploy"
)

const (
	applyCiliumCRDs = "kubectl apply --server-side --force-conflicts --field-manager=cilium-operator " +
		"-f test/e2e/testdata/cilium-crds.yaml"
	takeOverCRDs = "helm upgrade --install network-driver ./install/helm/cilium-network-driver -n kube-system " +
		"--set networkDriver.enabled=true,operator.replicas=1 --take-ownership --server-side=true --force-conflicts" + rolledOut
)

// TestBesideCilium installs the chart over stand-ins for Cilium's CRDs, and then lets those CRDs return.
func TestBesideCilium(t *testing.T) {
	e := startWithoutDriver(t)
	earlier := len(e.forbiddenRequests())
	e.mustShell(applyCiliumCRDs + "\n" + takeOverCRDs + fmt.Sprintf(`
kubectl apply -f examples/deviceclasses.yaml -f examples/networks.yaml -f examples/clusterconfig.yaml
kubectl patch ndcc sriov-workers --type=json -p '[{"op": "add", "path": "/spec/spec/pools/0/claims", "value": "NetworkOnly"}]'
kubectl create -f - <<<'{"apiVersion": "cilium.io/v2", "kind": "CiliumNode",
  "metadata": {"name": "%s", "labels": {"node-role": "sriov-worker"}}}'`, e.node.Name()))
	e.waitDevices(e.node.Name(), "sriov-pool", vfCount)
	e.waitVFNames(e.node)
	const onNetwork = `{"network": "san"}`
	e.inlineAddressPod("running", onNetwork)
	e.waitRunning("running")
	host := e.hostState(e.node)

	e.mustShell(applyCiliumCRDs + "\nkubectl -n kube-system delete pod " + e.agentPods()[e.node.Name()].Name)
	e.eventually("the restarted agent and the operator", func() string {
		out, _ := e.Shell(e.ctx, repository, `kubectl -n kube-system exec ds/cilium-network-driver -- cilium-dbg status || true
kubectl -n kube-system get deployment cilium-network-driver-operator -o jsonpath='ready:{.status.readyReplicas}.'`, nil)
		if strings.Contains(out, "ForeignCRD") && strings.Contains(out, "ready:.") {
			return ""
		}
		return "must not be ready: " + out
	})
	e.inlineAddressPod("forbidden", `{"vlan": 1001}`)
	e.inlineAddressPod("waiting", onNetwork)
	e.waitForEvent("forbidden", "FailedPrepareDynamicResources", "NetworkOnly")
	e.waitForEvent("waiting", "FailedPrepareDynamicResources", "--take-ownership")
	e.requireNeverStarted("waiting")
	require.Empty(e, e.difference(e.node, host), "the running pod keeps its VF, and no other VF changes")

	e.mustShell(takeOverCRDs)
	e.waitRunning("waiting")
	e.requireNeverStarted("forbidden")
	require.Equal(e, "NetworkOnly", e.mustShell("kubectl get ndnc "+e.node.Name()+" -o jsonpath={.spec.pools[0].claims}"))
	require.Empty(e, e.forbiddenRequests()[earlier:])
	e.deletePodsAndWaitForRelease("running", "waiting", "forbidden")
}

// forbiddenRequests returns the requests of agents and operators that the API server has refused so far.
func (e *T) forbiddenRequests() (requests []string) {
	log, err := os.ReadFile(e.ControlPlane().AuditLog())
	require.NoError(e, err)
	for line := range bytes.Lines(log) {
		var event struct {
			Verb, RequestURI string
			User             struct{ Username string }
			ResponseStatus   struct{ Code int }
		}
		// The operator's user name starts with that of the agents.
		if json.Unmarshal(line, &event) == nil && strings.HasPrefix(event.User.Username, deploy.AgentUser) &&
			event.ResponseStatus.Code == http.StatusForbidden {
			requests = append(requests, event.Verb+" "+event.RequestURI)
		}
	}
	return requests
}

// TestInsideCilium replaces the agent with the test host of the module integration/cilium.
func TestInsideCilium(t *testing.T) {
	e := startOnAllNodes(t)
	const name = "cilium-host"
	build := exec.CommandContext(e.ctx, "go", "build", "-ldflags=-s -w", "-o", "../../_out/"+name, "./internal/testhost/agent")
	build.Dir, build.Env = filepath.Join(repository, "integration", "cilium"), append(os.Environ(), "GOARCH="+e.Arch())
	out, err := build.CombinedOutput()
	require.NoError(e, err, "%s", out)
	require.NoError(e, e.InstallProgram(e.ctx, filepath.Join(repository, "_out", name), name))
	e.ensureVFs()
	e.checkRestoredAtEnd()

	_, err = e.node.Stop(e.ctx, deploy.Agent)
	require.NoError(e, err)
	e.atEnd(func() { require.NoError(e, e.RestartAgent(e.ctx, e.node)) })
	command := slices.DeleteFunc(deploy.AgentCommand(e.node), func(arg string) bool {
		return strings.HasPrefix(arg, "--node-name") // Cilium knows the node's name.
	})
	command[0] = deploy.Program(name)
	require.NoError(e, e.node.Start(e.ctx, deploy.Agent, command...))

	e.configure(e.node.Name(), sriovSpec())
	e.class("vf", "sriov-pool")
	e.template("vf", []resourceapi.DeviceRequest{e.request("net", "vf")}, config(`{"podIfName":"sriov0","vlan":1001}`))
	e.pod("pod", e.node.Name(), "vf")
	e.waitRunning("pod")
	require.Empty(e, e.interfaceProblem("pod", "sriov0"))
	e.requireVLANs(0, 0, 0, 1001)

	dump, err := e.node.GetSocket(e.ctx, debugapi.DefaultSocketPath, "/statedb/dump")
	require.NoError(e, err)
	var rows map[string][]json.RawMessage
	require.NoError(e, json.Unmarshal(dump, &rows))
	require.Len(e, rows[tables.DeviceTableName], vfCount)
	require.Len(e, rows[tables.AllocationTableName], 1)
	require.NotEmpty(e, rows["health"], "the database is Cilium's")
	metrics, err := e.Metrics(e.ctx, e.node)
	require.NoError(e, err)
	require.Contains(e, metrics, "cilium_networkdriver_claim_operation_duration_seconds_count")
	e.deletePods("pod")
	e.requireVLANs(0, 0, 0, 0)
}
