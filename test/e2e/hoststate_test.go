// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"maps"
	"os"
	"strings"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/nodestate"
)

// hostState is the part of a node's network state that a test must leave unchanged.
type (
	hostState = nodestate.Network
	hostVF    = nodestate.VF
)

// hostState reads the node's links and the PF's table of VFs.
func (e *T) hostState(n *lab.Node) hostState {
	e.Helper()
	state, err := nodestate.ReadNetwork(e.ctx, n)
	require.NoError(e, err)
	return state
}

// requireRestored waits until the node matches its earlier state: the same links with the same names, addresses, MTU
// and state, the same VF settings on the PF, and no additional link.
func (e *T) requireRestored(n *lab.Node, before hostState) {
	e.Helper()
	e.eventually("host state of "+n.Name(), func() string { return e.difference(n, before) })
}

// difference returns how the node differs from an earlier state, or an empty string.
func (e *T) difference(n *lab.Node, before hostState) string {
	now := e.hostState(n)
	if len(before.VFs) == 0 {
		before = withUnusedVFs(before, now)
	}
	return cmp.Diff(before, now)
}

// withUnusedVFs adds the VFs in now to a state that has no VFs, each with igb's default settings. The driver never
// removes the VFs that it created, so they must look unused. Only the values that the kernel chooses freely are copied
// from now.
func withUnusedVFs(before, now hostState) hostState {
	want := hostState{Links: maps.Clone(before.Links)}
	for _, vf := range now.VFs {
		name := fmt.Sprintf("%sv%d", vf.PF, vf.VF)
		want.VFs = append(want.VFs, hostVF{PF: vf.PF, VF: vf.VF, MAC: vf.MAC, SpoofCheck: true, LinkState: "auto"})
		want.Links[name] = nodestate.Link{
			MAC: vf.MAC, Parent: now.Links[name].Parent, MTU: 1500, Group: "default", TxQLen: 1000,
			Flags: []string{"BROADCAST", "MULTICAST"},
		}
	}
	return want
}

// restartStoppedAgents starts the agents that a test has left stopped, so that later tests can run.
func (e *T) restartStoppedAgents() {
	for _, n := range e.nodes {
		if state, err := n.Process(e.ctx, deploy.Agent); err == nil && !state.Running {
			require.NoError(e, e.StartAgent(e.ctx, n))
		}
	}
}

// dump logs the state that a failed test left behind, before the cleanup removes it.
func (e *T) dump() {
	if pods, err := e.Client.CoreV1().Pods(e.ns).List(e.ctx, metav1.ListOptions{}); err == nil {
		for _, p := range pods.Items {
			e.Logf("--- pod %s is %s; events:\n%s", p.Name, p.Status.Phase, strings.Join(e.events(p.Name), "\n"))
		}
	}
	for _, n := range e.nodes {
		for daemon, lines := range map[string]int{deploy.Agent: 40, lab.Kubelet: 20, lab.Containerd: 10} {
			if log, err := os.ReadFile(n.Log(daemon)); err == nil {
				e.Logf("--- last lines of %s\n%s", n.Log(daemon), tail(string(log), lines))
			}
		}
		out, _, _, _ := n.Exec(e.ctx, "ip -d -br link; ip link show "+lab.Uplink)
		e.Logf("--- links of %s\n%s", n.Name(), out)
	}
	if e.inChart {
		out, _ := e.Shell(e.ctx, repository, "kubectl get pods,ndcc,ndnc,ndnet,resourceslices,resourceclaims -A -o wide", nil)
		e.Logf("--- the cluster:\n%s", out)
		for _, n := range e.nodes {
			out, _, _, _ = n.Exec(e.ctx, "tail -n 40 /var/log/pods/kube-system_*/cilium-*/*.log")
			e.Logf("--- last lines of the driver's pods on %s\n%s", n.Name(), out)
		}
	}
}

func tail(s string, lines int) string {
	all := strings.Split(strings.TrimSpace(s), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
