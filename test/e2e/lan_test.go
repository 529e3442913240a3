// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/docs"
	"github.com/cilium/networkdriver/test/lab"
)

// TestLAN follows a new user with "kubectl ndev create": the README's example on the NIC that has the node's own
// address, and some wrong names. Nothing remains afterwards.
func TestLAN(t *testing.T) {
	e := startWithoutDriver(t)
	e.mustShell(installScript)
	for _, independent := range []step{
		{"README", (*T).joinLAN},
		{"WrongNames", (*T).createWithWrongNames},
	} {
		e.runSteps([]step{independent})
	}
}

func (e *T) createWithWrongNames() {
	for flags, want := range map[string]string{
		"--macvlan eth9":       `node2: failed: eth9 is not an interface of the node \(candidates: .*mgmt0`,
		"--sriov eth9 --vfs 4": `node2: failed: PF eth9: the node has no interface of this name \(candidates: ens1f0\)`,
		"--nic eth9":           `node2: failed: no device matches: .*candidate`,
	} {
		out, err := e.Shell(e.ctx, repository, "kubectl ndev create wrong --dhcp "+flags, nil)
		e.Log(out)
		assert.Error(e, err)
		assert.Regexp(e, want, out)
		assert.Contains(e, out, "the changes were undone")
	}
	e.eventually("the objects of networks", func() string {
		return strings.TrimSpace(e.mustShell("kubectl get ndcc,ndnc,ndnet,deviceclasses,resourceclaimtemplates -o name"))
	})
}

// readmeBlock returns the first block of the README that contains the text.
func (e *T) readmeBlock(text string) string { return e.pageBlock("README.md", text) }

func (e *T) pageBlock(page, text string) string {
	blocks, err := docs.Blocks(repository)
	require.NoError(e, err)
	i := slices.IndexFunc(blocks, func(b docs.Block) bool { return b.File == page && strings.Contains(b.Text, text) })
	require.GreaterOrEqual(e, i, 0, "%s has no block with %q", page, text)
	return blocks[i].Text
}

// leaseOf returns a pod's address from the range of the LAN's DHCP server.
func (e *T) leaseOf(pod string) string {
	leased := regexp.MustCompile(`10\.88\.0\.1\d\d`).FindString(e.mustInPod(pod, "ip -4 address show lan"))
	require.NotEmpty(e, leased)
	return leased
}

func (e *T) joinLAN() {
	e.needsKubernetes("1.36", "has no extended resources for DRA")
	server, err := cluster.StartLANServer(e.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(server)

	out := e.mustShell(e.readmeBlock("ndev create lan"))
	e.Log(out)
	require.Contains(e, out, "ready on 2 of 2 nodes")
	require.Contains(e, out, "networkdriver.cilium.io/lan: 1")
	manifest := e.readmeBlock("kind: Pod")
	require.LessOrEqual(e, strings.Count(manifest, "\n"), 12)
	e.mustShell("kubectl apply -f - <<'END'\n" + manifest + "END")
	named := strings.NewReplacer("{name: app}", "{name: named}", "spec:\n", "spec:\n  hostname: printer\n").Replace(manifest)
	e.mustShell("kubectl apply -f - <<'END'\n" + named + "END")
	e.waitRunning("app", "named")
	e.Log(e.mustInPod("app", "ip address; ip rule; ip route show table all"))
	leased := e.leaseOf("app")

	for _, n := range e.nodes {
		e.waitReachable("app", n.Address())
	}
	own := e.podNode("app")
	for _, n := range e.nodes {
		via := map[bool]string{true: "dev eth0", false: "dev lan"}[n == own]
		assert.Contains(e, e.mustInPod("app", "ip route get "+n.Address()), via)
		if n != own {
			e.onNode(n, "ping -c 1 -W 20 "+leased)
		}
	}
	// The API server has an address on the LAN, and that of its Service. It answers plain HTTP with an error.
	for _, address := range []string{"10.88.0.1", "10.96.0.1"} {
		answer, _ := e.inPod("app", fmt.Sprintf("timeout 60 busybox wget -O - http://%s:443/", address))
		assert.Contains(e, answer, "400 Bad Request")
	}
	pod, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, "app", metav1.GetOptions{})
	require.NoError(e, err)
	e.onNode(own, fmt.Sprintf("ping -c 1 -W 20 -I %s %s", own.Address(), pod.Status.PodIP))
	for name, address := range map[string]string{"app": leased, "printer": e.leaseOf("named")} {
		answer, _ := e.inPod("app", fmt.Sprintf("busybox nslookup %s.%s %s", name, lab.LANDomain, lab.LANServerAddress))
		assert.Contains(e, answer, address)
	}

	out, err = e.Shell(e.ctx, repository, "kubectl ndev delete lan", nil)
	assert.Error(e, err)
	assert.Contains(e, out, "first delete pod default/app")
	e.mustShell("kubectl delete pod app named --grace-period=1")
	e.Log(e.mustShell("kubectl ndev delete lan"))
}
