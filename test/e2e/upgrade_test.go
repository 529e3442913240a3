// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/nodestate"
)

// releasedEnv names the directory with the last release's source, in which make images has made its images, with the tag
// released. make test-upgrade sets it.
const releasedEnv = "NETWORKDRIVER_RELEASED"

// pinged is a pod in VLAN 1001 on the second node, and pinger is one on the first that asks it five times a second from when it
// answers on.
const pinged, pinger = "192.0.2.1", `ip address add 192.0.2.2/24 dev sriov0
until ping -c 1 -W 1 192.0.2.1 >/dev/null; do :; done; exec ping -i 0.2 192.0.2.1`

// TestUpgrade upgrades the driver by helm from the last release to what is here and rolls it back, while pods use VFs in VLANs:
// they miss no ping, and each agent knows and gives back what the other has prepared.
func TestUpgrade(t *testing.T) {
	released := os.Getenv(releasedEnv)
	if released == "" {
		t.Skip(releasedEnv + " names no release to upgrade from: make test-upgrade does")
	}
	e := startWithoutDriver(t)
	require.NoError(e, e.ImportImages(e.ctx, filepath.Join(released, "_out", "images")))

	e.user("helm install network-driver " + filepath.Join(released, "install/helm/cilium-network-driver") +
		" -n kube-system --set networkDriver.enabled=true --set image.tag=released" + rolledOut)
	e.offerOnBoth()
	e.user("kubectl apply -f examples/deviceclasses.yaml -f examples/claimtemplates.yaml")
	idle := e.networks()
	first, second := e.nodes[0], e.nodes[1]
	e.vlanPod("pinged", second, 1001, "ip address add "+pinged+"/24 dev sriov0; exec sleep 1000000")
	e.vlanPod("pinger", first, 1001, pinger)
	e.vlanPod("old", first, 1002, "exec sleep 1000000")
	e.running("pinged", "pinger", "old")
	e.pinging()

	e.change("helm upgrade network-driver ./install/helm/cilium-network-driver -n kube-system --reset-then-reuse-values --set image.tag=")
	e.deletePods("old") // the new agent frees what the old one has prepared
	e.vlanPod("new", second, 1002, "exec sleep 1000000")
	e.running("new")

	e.change("helm rollback network-driver 1 -n kube-system")
	e.deletePods("new")
	e.vlanPod("again", first, 1002, "exec sleep 1000000")
	e.running("again")

	e.requireNoPingLost()
	e.deleteUsers("pinged", "pinger", "again")
	for _, n := range e.nodes {
		e.requireRestored(n, idle[n.Name()])
		require.Empty(e, e.known(n))
	}
}

// change has helm put other agents in the place of those that are there, and checks that they know the same of the nodes' devices,
// in their tables and their journals, and that nothing of the nodes' links has changed.
func (e *T) change(command string) {
	e.Helper()
	agents, links := e.agentPods(), e.networks()
	was := map[string][]nodestate.Row{}
	for _, n := range e.nodes {
		was[n.Name()] = e.known(n)
		require.NotEmpty(e, was[n.Name()])
	}
	e.user(command + rolledOut)
	for _, n := range e.nodes {
		agent := e.agentPods()[n.Name()]
		require.NotEqual(e, agents[n.Name()].Spec.Containers[0].Image, agent.Spec.Containers[0].Image)
		require.Zero(e, agent.Status.ContainerStatuses[0].RestartCount)
		e.eventually("what the agent of "+n.Name()+" knows", func() string { return cmp.Diff(was[n.Name()], e.known(n)) })
	}
	require.Empty(e, cmp.Diff(links, e.networks()))
	e.pinging()
}

// known is what the agent's tables of allocations and of its journal say of a node's devices.
func (e *T) known(n *lab.Node) []nodestate.Row {
	e.Helper()
	reader := nodestate.Reader{Client: e.Client, Node: n, Driver: driverName, Socket: func(context.Context) (string, error) {
		return deploy.AgentSocket(e.agentPods()[n.Name()].UID), nil
	}}
	var all []nodestate.Row
	for _, table := range []string{"networkdriver-dra-allocations", "networkdriver-journal"} {
		rows, err := reader.Table(e.ctx, table)
		require.NoError(e, err)
		all = append(all, rows...)
	}
	return all
}

func (e *T) networks() map[string]hostState {
	e.Helper()
	all := map[string]hostState{}
	for _, n := range e.nodes {
		all[n.Name()] = e.hostState(n)
	}
	return all
}

// vlanPod makes a pod on a node with a VF in a VLAN, which runs a script.
func (e *T) vlanPod(name string, n *lab.Node, vlan int, script string) {
	e.Helper()
	e.user(fmt.Sprintf(`kubectl apply -f - <<'END'
apiVersion: v1
kind: Pod
metadata: {name: %s}
spec:
  nodeSelector: {kubernetes.io/hostname: %s}
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  resourceClaims: [{name: net, resourceClaimTemplateName: sriov-vlan%d}]
  containers:
  - name: app
    image: %s
    imagePullPolicy: IfNotPresent
    command: [sh, -c, %q]
    securityContext: {capabilities: {add: [NET_ADMIN]}}
    resources: {claims: [{name: net}]}
END`, name, n.Name(), vlan, lab.TestImage, script))
}

var sequence = regexp.MustCompile(`seq=(\d+) `)

// answers are the numbers of the answers that the pinger has had.
func (e *T) answers() []string {
	e.Helper()
	var numbers []string
	for _, m := range sequence.FindAllStringSubmatch(e.user("kubectl logs pinger"), -1) {
		numbers = append(numbers, m[1])
	}
	return numbers
}

// pinging waits until the pinger has had one more answer.
func (e *T) pinging() {
	e.Helper()
	before := len(e.answers())
	e.eventually("answers", func() string {
		if len(e.answers()) > before {
			return ""
		}
		return fmt.Sprintf("none after the first %d", before)
	})
}

// requireNoPingLost checks that each ping until the last answer was answered, once and in order.
func (e *T) requireNoPingLost() {
	e.Helper()
	e.pinging() // to the end
	numbers := e.answers()
	want := make([]string, len(numbers))
	for i := range want {
		want[i] = fmt.Sprint(i)
	}
	require.Equal(e, strings.Join(want, " "), strings.Join(numbers, " "))
	e.Logf("%d pings, none lost", len(numbers))
}
