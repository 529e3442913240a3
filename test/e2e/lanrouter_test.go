// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/docs"
	"github.com/cilium/networkdriver/test/lab"
)

// TestLANBehindRouter follows the LAN guide while a client on the LAN reaches the pod's IoT address through the router.
// This machine's kernel may lack VLAN interfaces, so the IoT network is on the nodes' second NIC.
func TestLANBehindRouter(t *testing.T) {
	e := imagesOnNamespaces(t, 1, lab.NodeOptions{})
	e.mustShell(installScript)
	require.NoError(e, e.ImportMDNS(e.ctx))
	client := testenv.NetNS(t)
	require.NoError(e, testenv.Command(t, e.NetNS(), "sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward").Run())
	testenv.IP(t, e.NetNS(), "link add name client up master br-mgmt type veth peer name lan netns "+client,
		"address add 10.30.0.1/24 dev br-uplink")
	testenv.IP(t, client, "link set lan up", "address add 10.88.0.251/24 dev lan", "route add default via 10.88.0.1")
	e.onNode(e.node, "ip link set "+lab.Uplink+" up")

	blocks := slices.DeleteFunc(e.blocksOf(lanGuide, docs.Block.Runs),
		func(b docs.Block) bool { return strings.Contains(b.Text, "kubectl exec") }) // These nodes have no exec.
	blocks = e.changed(blocks, "--vlan 30", "--macvlan "+lab.Uplink, "registry.example.com/mdns:1", lab.MDNSImage,
		"        readinessProbe:", "        # readinessProbe:")
	follow := func(e *T, blocks []docs.Block) {
		e.followGuide(blocks, afterBlocks{"kind: Deployment": func(string) {
			e.mustShell("kubectl rollout status deployment/media --timeout=3m")
			for _, name := range []string{"fixed", "iot"} {
				address := e.addressOn(e.podOfWorkload("media").Name, name)
				e.eventually("a reply from "+address, func() string {
					out, err := testenv.Command(t, client, e.Busybox(), "ping", "-c", "1", "-W", "1", address).CombinedOutput()
					return problemIf(err != nil, string(out))
				})
			}
		}})
	}
	e.runSteps([]step{
		{"Subnets", func(e *T) { follow(e, blocks) }},
		{"DHCP", func(e *T) {
			for _, start := range []func(string, ...string) (*lab.Server, error){e.StartLANServer, e.StartDHCPServer} {
				server, err := start(e.TempDir(), "--no-ping")
				require.NoError(e, err)
				e.stopAtEnd(server)
			}
			leased := e.changed(blocks, "      annotations:", "      # annotations:",
				"fixed.networkdriver.cilium.io/address", "#", "iot.networkdriver.cilium.io/address", "#")
			leased[0].Text = "kubectl ndev create fixed --multicast --dhcp\n" +
				"kubectl ndev create iot --multicast --dhcp --macvlan " + lab.Uplink
			follow(e, leased)
		}},
		{"DHCPServer", (*T).serveDHCPFromPod},
	})
}

// dhcpServerPod starts dnsmasq in a pod with default capabilities. Without NET_ADMIN, it must broadcast its replies.
func (e *T) dhcpServerPod(name string, n *lab.Node, network, leases string) {
	require.NoError(e, e.ImportDnsmasq(e.ctx, n))
	e.customPod(name, n.Name(), network, func(pod *corev1.Pod) {
		app := &pod.Spec.Containers[0]
		app.Image = lab.DnsmasqImage
		app.SecurityContext = nil
		app.Command = []string{
			"/usr/sbin/dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--interface=" + network, "--no-ping",
			"--dhcp-broadcast", "--leasefile-ro", "--dhcp-range=" + leases,
		}
	})
	e.waitRunning(name)
}

// getsLease runs a DHCP client in a pod, which does not apply the lease.
func (e *T) getsLease(pod, ifName string) bool {
	out, _ := e.inPod(pod, "busybox udhcpc -n -q -t 3 -T 1 -s /bin/true -i "+ifName+" 2>&1")
	return strings.Contains(out, " obtained")
}

func (e *T) waitForLease(pod, ifName string) {
	e.Helper()
	e.eventually("a lease for "+pod, func() string { return problemIf(!e.getsLease(pod, ifName), "is missing") })
}

func (e *T) serveDHCPFromPod() {
	e.mustShell(fmt.Sprintf("kubectl ndev create served --macvlan %s --subnet 10.31.0.0/24 --range 10.31.0.10-10.31.0.19 "+
		"--allow-infrastructure", lab.Uplink))
	e.limitPod("client", "served: 1", "", "")
	e.waitRunning("client")
	for _, allowed := range []bool{true, false} {
		e.mustShell(fmt.Sprint("kubectl ndev set served --allow-infrastructure=", allowed))
		name := fmt.Sprint("server-", allowed)
		e.dhcpServerPod(name, e.node, "served", "10.31.0.100,10.31.0.199")
		if allowed {
			e.waitForLease("client", "served")
		} else {
			e.waitReachable("client", e.addressOn(name, "served"))
			require.False(e, e.getsLease("client", "served"))
		}
		e.deletePods(name)
	}
	e.deletePods("client")
}
