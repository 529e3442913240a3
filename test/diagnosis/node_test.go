// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/hostnode"
)

// node has the NIC lan0. Its other end is the interface port of a host on the LAN, which has 10.9.0.1.
type node struct {
	*cluster
	t                     *testing.T
	name, dir, netns, lan string

	agentPID int
	kubelet  *hostnode.Kubelet
	// unregister makes kubelet forget the driver.
	unregister context.CancelFunc
	// holderPID belongs to the newest sandbox.
	holderPID atomic.Int64
}

func newNode(t *testing.T, c *cluster, name string) *node {
	n := &node{
		cluster: c, t: t, name: name, dir: hostnode.SocketDir(t), netns: hostnode.NetNS(t, c.url), lan: testenv.NetNS(t),
	}
	testenv.IP(t, n.netns, "link add name lan0 up type veth peer name port netns "+n.lan)
	testenv.IP(t, n.lan, "link set port up", "address add 10.9.0.1/24 dev port")
	require.NoError(t, exec.Command("cp", onNode("networkdriver-hook"), n.dir).Run())
	n.kubelet = &hostnode.Kubelet{
		Client: c.kube, Node: name, Address: "192.0.2.1", Root: n.dir, CDIDir: n.path("cdi"), Runtime: n,
	}
	n.kubelet.NRI = hostnode.StartRuntime(t, n.dir, &n.kubelet.Running)
	return n
}

// onNode returns the path of a program that runs on nodes.
func onNode(program string) string { return filepath.Join(cmp.Or(*released, *programs), program) }

func (n *node) path(name string) string { return filepath.Join(n.dir, name) }

func (n *node) startAgent() {
	n.agentPID = hostnode.StartDaemon(n.t, hostnode.Agent(n.t, n.netns, n.dir, onNode("cilium-agent"),
		"--node-name="+n.name, "--k8s-kubeconfig-path="+n.kubeconfig, "--gate-hook-path="+n.path("networkdriver-hook"),
		"--cdi-spec-dir="+n.path("cdi"), "--journal-dir="+n.path("journal")))
}

func (n *node) stopAgent(signal syscall.Signal) {
	n.unregister()
	require.NoError(n.t, syscall.Kill(n.agentPID, signal))
	eventually(n.t, func(c *assert.CollectT) { require.Error(c, syscall.Kill(n.agentPID, 0)) })
}

// limitJournal puts the journal on a small file system. The agent must start after that.
func (n *node) limitJournal() {
	dir := n.path("journal")
	require.NoError(n.t, os.Mkdir(dir, 0o700))
	require.NoError(n.t, syscall.Mount("journal", dir, "tmpfs", 0, "size=1m,mode=700"))
	n.t.Cleanup(func() { assert.NoError(n.t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
}

func (n *node) startDHCP() {
	hostnode.StartDaemon(n.t, testenv.Command(n.t, n.lan, testenv.Dnsmasq(n.t), "--no-daemon", "--conf-file=/dev/null",
		"--port=0", "--no-ping", "--interface=port", "--dhcp-range=10.9.0.100,10.9.0.199", "--leasefile-ro"))
}

// Connect gives a sandbox the interfaces of a primary CNI plugin. The agent would not see a mount of the namespace.
func (n *node) Connect(_ context.Context, s *hostnode.Sandbox) error {
	n.holderPID.Store(int64(s.Holder.PID))
	s.IPs = []string{"10.244.0.2"}
	if s.Pod.Spec.HostNetwork {
		return nil
	}
	s.NetNS = fmt.Sprintf("/proc/%d/ns/net", s.Holder.PID)
	return testenv.Command(n.t, s.NetNS, "sh", "-ec", "ip link add name eth0 up type veth peer name tunl9; "+
		"ip link set tunl9 up; ip address add 10.244.0.2/24 dev eth0; ip route add default via 10.244.0.1").Run()
}

func (*node) Disconnect(context.Context, *hostnode.Sandbox) {}

// Start starts no real container, because no row looks into one.
func (*node) Start(context.Context, *hostnode.Sandbox, hostnode.Container, *oci.Spec) (*hostnode.Process, error) {
	return hostnode.StartIdle(0)
}
