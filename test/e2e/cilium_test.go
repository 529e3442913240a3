// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

const (
	schemaLabel         = "io.cilium.k8s.crd.schema.version"
	createCiliumNodeCRD = `cilium=$(go -C integration/cilium mod download -json github.com/cilium/cilium | jq -r .Dir)
kubectl create -f "$cilium/pkg/k8s/apis/cilium.io/client/crds/v2/ciliumnodes.yaml"
kubectl label crd ciliumnodes.cilium.io ` + schemaLabel + "=1.34.11"
	applyCiliumCRDs = "kubectl apply --server-side --force-conflicts --field-manager=cilium-operator " +
		"-f test/e2e/testdata/cilium-crds.yaml"
	takeOverCRDs = "helm upgrade --install network-driver ./install/helm/cilium-network-driver -n kube-system " +
		"--set networkDriver.enabled=true,operator.replicas=1 --take-ownership --server-side=true --force-conflicts" + rolledOut
)

// ciliumNode returns the CiliumNode of the test's node, with a label that the Node lacks.
func (e *T) ciliumNode(podCIDRs string) []byte {
	return fmt.Appendf(nil, `{"apiVersion": "cilium.io/v2", "kind": "CiliumNode",
"metadata": {"name": %q, "labels": {"agent": "cilium"}}, "spec": {"ipam": {"podCIDRs": %s}}}`, e.node.Name(), podCIDRs)
}

// TestBesideCilium installs the chart over Cilium's CRDs, and then lets those CRDs return.
func TestBesideCilium(t *testing.T) {
	e := imagesOnNamespaces(t, 1, lab.NodeOptions{})
	e.mustShell(createCiliumNodeCRD + "\n" + applyCiliumCRDs + "\n" + takeOverCRDs)
	require.NoError(e, e.Apply(e.ctx, e.ciliumNode("[]")))
	pool := parentPool("lan", lab.Uplink)
	pool.Claims = v2alpha1.ClaimsNetworkOnly
	require.NoError(e, e.Apply(e.ctx, e.parentsOfAllNodes(pool)))
	e.class("lan", "lan")
	e.network("lan", `{namespaceSelector: {}, subnets: [{cidr: 10.77.1.0/24}]}`)
	e.networkTemplate("lan", "lan", "lan", `{"network": %q, "podIfName": "net1"}`)
	e.template("forbidden", e.one("lan"), config(`{"vlan": 1001}`))
	e.pod("running", "", "lan")
	e.waitRunning("running")
	host := e.hostState(e.node)
	link := e.mustInPod("running", "ip -o link show net1")

	e.mustShell(applyCiliumCRDs + "\nkubectl -n kube-system delete pod " + e.agentPods()[e.node.Name()].Name)
	e.eventually("the restarted agent and the operator", func() string {
		agent := e.agentPods()[e.node.Name()]
		if containerOf(agent) == "" {
			return "the agent has not started"
		}
		out, _ := e.inContainer(agent, "/usr/bin/cilium-dbg status")
		out += e.mustShell("kubectl -n kube-system get deployment cilium-network-driver-operator " +
			"-o jsonpath='ready:{.status.readyReplicas}.'")
		if strings.Contains(out, "ForeignCRD") && strings.Contains(out, "ready:.") {
			return ""
		}
		return "must not be ready: " + out
	})
	e.pod("forbidden", "", "forbidden")
	e.pod("waiting", "", "lan")
	e.waitForEvent("forbidden", "FailedPrepareDynamicResources", "NetworkOnly")
	e.waitForEvent("waiting", "FailedPrepareDynamicResources", "--take-ownership")
	e.requireNeverStarted("waiting")
	require.Empty(e, e.difference(e.node, host))
	require.Equal(e, link, e.mustInPod("running", "ip -o link show net1"))

	e.mustShell(takeOverCRDs)
	e.waitRunning("waiting")
	e.requireNeverStarted("forbidden")
	require.Equal(e, "NetworkOnly", e.mustShell("kubectl get ndnc "+e.node.Name()+" -o jsonpath={.spec.pools[0].claims}"))
	require.Empty(e, e.forbiddenRequests())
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
