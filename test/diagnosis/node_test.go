// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package diagnosis

import (
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/containerd/nri/pkg/adaptation"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"

	"github.com/cilium/networkdriver/internal/testsupport/testenv"
	"github.com/cilium/networkdriver/test/hostnode"
)

// node has the NIC lan0. Its other end is the interface port of a host on the LAN, which has 10.9.0.1.
type node struct {
	*cluster
	t                     *testing.T
	name, dir, netns, lan string

	agentPID int
	// plugin is nil while kubelet has no registered driver.
	plugin    atomic.Pointer[drapb.DRAPluginClient]
	runtime   *adaptation.Adaptation
	sandboxes sync.Map
	// paused keeps kubelet from seeing pods. restart makes it recreate a sandbox.
	paused, restart atomic.Bool
	// prepared maps the UID of a claim to its CDI devices. Kubelet prepares a claim only for its first pod.
	prepared sync.Map
}

func newNode(t *testing.T, c *cluster, name string) *node {
	n := &node{
		cluster: c, t: t, name: name, dir: hostnode.SocketDir(t), netns: hostnode.NetNS(t, c.url), lan: testenv.NetNS(t),
	}
	testenv.IP(t, n.netns, "link add name lan0 up type veth peer name port netns "+n.lan)
	testenv.IP(t, n.lan, "link set port up", "address add 10.9.0.1/24 dev port")
	require.NoError(t, exec.Command("cp", filepath.Join(*programs, "networkdriver-hook"), n.dir).Run())
	n.runtime = hostnode.StartRuntime(t, n.dir, &n.sandboxes)
	return n
}

func (n *node) path(name string) string { return filepath.Join(n.dir, name) }

func (n *node) startAgent() {
	n.agentPID = hostnode.StartDaemon(n.t, hostnode.Agent(n.t, n.netns, n.dir, filepath.Join(*programs, "cilium-agent"),
		"--node-name="+n.name, "--k8s-kubeconfig-path="+n.kubeconfig, "--gate-hook-path="+n.path("networkdriver-hook"),
		"--cdi-spec-dir="+n.path("cdi"), "--journal-dir="+n.path("journal")))
}

// register returns when the agent offers its socket, which it may never do.
func (n *node) register() {
	if plugin, err := hostnode.Register(n.t.Context(), n.dir); err == nil {
		n.plugin.Store(&plugin)
	}
}

func (n *node) stopAgent(signal syscall.Signal) {
	n.plugin.Store(nil)
	require.NoError(n.t, syscall.Kill(n.agentPID, signal))
	eventually(n.t, func(c *assert.CollectT) { require.Error(c, syscall.Kill(n.agentPID, 0)) })
}

func (n *node) startDHCP() {
	hostnode.StartDaemon(n.t, testenv.Command(n.t, n.lan, testenv.Dnsmasq(n.t), "--no-daemon", "--conf-file=/dev/null",
		"--port=0", "--no-ping", "--interface=port", "--dhcp-range=10.9.0.100,10.9.0.199", "--leasefile-ro"))
}
