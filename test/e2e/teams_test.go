// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// teams are networks of one kind of device: KIND-a and KIND-b share a NIC, and KIND-typo names one that no node has.
type teams struct {
	*T
	kind string
	// settings are further fields of the parent or the PF.
	settings string
	// subnet is the second octet of the networks' addresses.
	subnet int
}

func (e teams) apply() {
	for i, team := range []string{"a", "b", "typo"} {
		nic := map[string]string{"typo": "nope0"}[team]
		e.mustShell(applying(fmt.Sprintf(`apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: %[1]s-%[2]s}
spec:
  device: {%[1]s: {ifName: %[3]s, %[4]s}}
  deviceClass: {podIfName: team}
  namespaceSelector: {}
  subnets: [{cidr: 10.%[5]d.%[6]d.0/24}]
`, e.kind, team, cmp.Or(nic, lab.Uplink), e.settings, e.subnet, i)))
	}
	e.mustShell(fmt.Sprintf(`kubectl wait --timeout=4m --for=jsonpath='{.status.servingNodes}'=2 ndnet/%[1]s-a ndnet/%[1]s-b
kubectl wait --timeout=1m --for=condition=ClassReady ndnet/%[1]s-a ndnet/%[1]s-b`, e.kind))
	e.waitForOutput(fmt.Sprintf(`kubectl get ndnet/%s-typo -o jsonpath='{.status.conditions[?(@.type=="Serving")].message}'`, e.kind),
		"0 of 2 nodes", "nope0")
	e.requireNoneDegraded()
	e.limitPod(e.kind+"-a", e.kind+"-a: 1", "", "")
	for _, n := range e.nodes {
		e.limitPod(e.pod(n), e.kind+"-b: 1", "nodeSelector: {kubernetes.io/hostname: "+n.Name()+"}", "")
	}
}

// pod names the pod of team b on a node.
func (e teams) pod(n *lab.Node) string { return e.kind + "-b-" + n.Name() }

func (e teams) requireNoneDegraded() {
	require.Equal(e, "False False", e.mustShell(`kubectl get ndnc -o jsonpath='{..conditions[?(@.type=="Degraded")].status}'`))
}

func (e teams) requireTeamBWorks() {
	e.waitRunning(e.pod(e.nodes[0]), e.pod(e.nodes[1]))
	var address string
	e.eventually("the address of team b's second pod", func() string {
		out, _ := e.inPod(e.pod(e.nodes[1]), "ip -4 address show team")
		address = regexp.MustCompile(fmt.Sprintf(`10\.%d\.1\.\d+`, e.subnet)).FindString(out)
		return problemIf(address == "", out)
	})
	e.waitReachable(e.pod(e.nodes[0]), address)
}

// refuseOutsider requests a network that admits another namespace, by its limit and by a template for its class.
func (e teams) refuseOutsider() {
	name := e.kind + "-a"
	e.mustShell("kubectl ndev set " + name + " --namespaces kube-public")
	pod := "kubectl apply --dry-run=server -f - <<'END'\n{apiVersion: v1, kind: Pod, metadata: {name: outsider}, spec: " +
		"{containers: [{name: a, image: a, resources: {limits: {networkdriver.cilium.io/" + name + ": 1}}}]}}\nEND"
	e.waitForOutput("("+pod+"\n) 2>&1 || true", "namespace default may not join network "+name)

	e.mustShell(applying("{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: outsider}, spec: {spec: " +
		"{devices: {requests: [{name: net, exactly: {deviceClassName: " + name + ".networkdriver.cilium.io}}]}}}}\n"))
	e.customPod("outsider", "", "outsider", func(*corev1.Pod) {})
	e.waitForOutput("kubectl ndev pod outsider || true", "namespace default may not join network "+name+" (it requires")
	require.NotContains(e, e.mustShell("kubectl get resourceclaims -o name"), "outsider")

	e.deletePods("outsider")
	e.mustShell("kubectl ndev set " + name + " --all-namespaces")
	e.waitForOutput("("+pod+"\n) 2>&1 || true", "pod/outsider created")
	e.mustShell("kubectl delete resourceclaimtemplate outsider")
}

// deleteOlder deletes the network that has brought the NIC's pool, and the one with the wrong NIC.
func (e teams) deleteOlder() {
	e.waitRunning(e.kind + "-a")
	e.requireTeamBWorks()
	e.deletePods(e.kind + "-a")
	e.refuseOutsider()
	e.mustShell(fmt.Sprintf("kubectl delete ndnet %[1]s-a %[1]s-typo", e.kind))
	e.eventually("the wish of the wrong NIC", func() string {
		wishes := e.mustShell("kubectl get ndnc -o jsonpath='{.items[*].wishes}'")
		return problemIf(strings.Contains(wishes, `"`+e.kind+`-nope0"`), wishes)
	})
	e.requireTeamBWorks()
}

func (e teams) deleteRest() {
	e.deletePods(e.pod(e.nodes[0]), e.pod(e.nodes[1]))
	e.mustShell("kubectl delete ndnet " + e.kind + "-b")
}

// TestTwoTeams lets two teams each apply one file for the same NIC, and a third name a NIC that does not exist.
func TestTwoTeams(t *testing.T) {
	e := chartOnNamespaces(t, 2)
	e.runTeams(teams{e, "macvlan", "", 91})
}

// TestTwoTeamsWithVFs is TestTwoTeams for VFs and macvlan on one NIC.
func TestTwoTeamsWithVFs(t *testing.T) {
	e := startOnRelease(t)
	for _, n := range e.nodes {
		e.removeVFs(n)
	}
	e.runTeams(teams{e, "sriov", "vfCount: 3", 90}, teams{e, "macvlan", "", 91})
}

func (e *T) runTeams(kinds ...teams) {
	e.needsKubernetes("1.36", "has no extended resources for DRA")
	each := func(step func(teams)) {
		for _, kind := range kinds {
			step(kind)
		}
	}
	each(teams.apply)
	each(teams.deleteOlder)
	e.rebootWithChart(e.nodes[1])
	each(teams.requireTeamBWorks)
	each(teams.requireNoneDegraded)
	each(teams.deleteRest)
	e.waitNoNetworks()
}

// rebootWithChart reboots a node, and waits for its agent's pod.
func (e *T) rebootWithChart(n *lab.Node) {
	agent := e.agentPods()[n.Name()]
	require.NoError(e, n.Reboot(e.ctx))
	wait := "kubectl -n kube-system wait --timeout=5m pod/" + agent.Name
	e.mustShell(fmt.Sprintf("%s --for=jsonpath='{.status.containerStatuses[0].restartCount}'=%d",
		wait, agent.Status.ContainerStatuses[0].RestartCount+1))
	e.mustShell(wait + " --for=condition=Ready")
}
