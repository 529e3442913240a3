// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/docs"
	"github.com/cilium/networkdriver/test/lab"
)

// serviceLAN is a network whose Service has the addresses that end in 53, and whose routers end in 1 or 254.
type serviceLAN struct {
	// start4 and start6 are the beginnings of the addresses.
	start4, start6, gateway string
}

func (l serviceLAN) addresses() []string { return []string{l.start4 + "53", l.start6 + "53"} }

func (l serviceLAN) flags() string {
	return fmt.Sprintf(" --subnet %[1]s0/24,%[2]s/64 --gateway %[3]s,%[2]s1 --range %[1]s10-%[1]s49,%[2]s10-%[2]s49"+
		" --static-range %[1]s53-%[1]s53,%[2]s53-%[2]s53", l.start4, l.start6, l.gateway)
}

// routeUntaggedLAN makes the nodes' switch the router of a LAN without a VLAN.
func (e *T) routeUntaggedLAN() serviceLAN {
	for _, n := range e.nodes {
		e.onNode(n, "ip link set "+lab.Uplink+" up")
	}
	testenv.IP(e, e.NetNS(), "address replace 10.53.0.1/24 dev br-uplink", "address replace fd00:53::1/64 nodad dev br-uplink")
	return serviceLAN{"10.53.0.", "fd00:53::", "10.53.0.1"}
}

func serviceWithAddress(name, network string, addresses ...string) string {
	return fmt.Sprintf(`apiVersion: v1
kind: Service
metadata:
  name: %s
  annotations:
    networkdriver.cilium.io/network: %s
    networkdriver.cilium.io/selector: app=%[1]s
    networkdriver.cilium.io/address: "%[3]s"
spec: {clusterIP: None}
`, name, network, strings.Join(addresses, ", "))
}

// dnsSite is the Service dns on the network lan, with a client for each of its addresses.
type dnsSite struct {
	*T
	lan     serviceLAN
	clients []*dnsClient
}

func (s *dnsSite) createService() {
	s.mustShell(applying(serviceWithAddress("dns", "lan", s.lan.addresses()...)))
}

func (s *dnsSite) startClients() {
	s.clients = nil
	for _, address := range s.lan.addresses() {
		s.clients = append(s.clients, s.startDNSClient("", address))
	}
}

// startServer starts a pod that may only bind its port. On a namespace node, it is unready while it has the file
// /unready.
func (s *dnsSite) startServer(name string, n *lab.Node) {
	s.customPod(name, n.Name(), "lan", func(pod *corev1.Pod) {
		pod.Labels = map[string]string{"app": "dns"}
		pod.Spec.TerminationGracePeriodSeconds = new(int64(5))
		app := &pod.Spec.Containers[0]
		app.Image = lab.DnsmasqImage
		app.Command = []string{"sh", "-c", serveOwnName + " & wait"} // As the first process, the shell ignores SIGTERM.
		app.SecurityContext = &corev1.SecurityContext{Capabilities: &corev1.Capabilities{
			Drop: []corev1.Capability{"ALL"}, Add: []corev1.Capability{"NET_BIND_SERVICE"},
		}}
		if s.HasNamespaceNodes() {
			app.ReadinessProbe = &corev1.Probe{FailureThreshold: 1, ProbeHandler: corev1.ProbeHandler{
				Exec: &corev1.ExecAction{Command: []string{"test", "!", "-e", "/unready"}},
			}}
		}
	})
	s.mustShell("kubectl wait --for=condition=Ready --timeout=3m pod/" + name)
}

func (s *dnsSite) status() v2alpha1.ServiceAddressStatus {
	for _, object := range s.addressesLabelled(v2alpha1.LabelService) {
		if len(object.Status.Addresses) > 0 {
			return object.Status
		}
	}
	return v2alpha1.ServiceAddressStatus{}
}

// awaitRoles also waits until no former holder may answer.
func (s *dnsSite) awaitRoles(holder, standby string) {
	s.Helper()
	s.eventually("holder "+holder+" and standby "+standby, func() string {
		status := s.status()
		isSettled := status.Handshake == "" && len(status.FormerNodes) == 0
		return problemIf(status.Holder.Name != holder || status.Standby.Name != standby || !isSettled, fmt.Sprintf("%+v", status))
	})
	for _, c := range s.clients {
		c.await(holder)
	}
}

// hasAddresses asks the pod's kernel.
func (s *dnsSite) hasAddresses(pod string) bool {
	out := s.inNetNSOfPod(pod, "ip address show lan")
	return strings.Contains(out, s.lan.addresses()[0]+"/") || strings.Contains(out, s.lan.addresses()[1]+"/")
}

func (s *dnsSite) inNetNSOfPod(pod, command string) string {
	return s.onNode(s.podNode(pod), "nsenter -n -t "+pidOf(containerOf(s.getPod(pod)))+" "+command)
}

// requireTurns checks which pods answer each client, in which order, while act runs. It returns the longest loss.
func (s *dnsSite) requireTurns(act func(), pods ...string) (longest time.Duration) {
	s.Helper()
	var marks []int
	for _, c := range s.clients {
		marks = append(marks, c.mark())
		c.awaitAnswer()
	}
	act()
	for i, c := range s.clients {
		c.await(pods[len(pods)-1])
		turns, lost := c.since(marks[i])
		require.Equal(s, pods, turns)
		longest = max(longest, lost)
	}
	s.Logf("The clients of %v have lost %s.", pods, longest)
	return longest
}

func (s *dnsSite) requireMove(from, to string, cause v2alpha1.MoveCause, act func()) {
	s.Helper()
	s.requireTurns(act, from, to)
	s.waitForOutput("kubectl get events --field-selector reason=AddressMoved -o jsonpath='{.items[*].message}' | "+
		"grep -o 'Pod "+to+" on [^(]*("+string(cause)+")'", string(cause))
}

// requireStays allows for the few datagrams that a busy machine drops.
func (s *dnsSite) requireStays(holder string, act func()) {
	s.Helper()
	require.Less(s, s.requireTurns(act, holder), 200*time.Millisecond)
}

// TestServiceAddress moves the addresses of a Service between the pod a on the first node and b on the second.
func TestServiceAddress(t *testing.T) {
	e := chartOnNamespaces(t, 2, "networkPolicy.enabled=true")
	require.NoError(e, e.ImportDnsmasq(e.ctx))
	s := &dnsSite{T: e, lan: e.routeUntaggedLAN()}
	e.mustShell("kubectl ndev create lan --macvlan " + lab.Uplink + s.lan.flags())
	s.startClients()
	s.startServer("a", e.nodes[0])

	s.probeFirst()
	s.requireStays("a", func() {
		s.startServer("b", e.nodes[1])
		s.awaitRoles("a", "b")
	})
	s.checkPaths()
	s.checkCommands()
	s.moveByPlan()
	s.stayWhileAgentIsAway()
	s.surviveOutages()
	s.surviveRestore()
	s.takeOverFromSilentNode()
	s.countInPolicies()
	s.freeAndReturn()

	s.requireMove("a", "b", v2alpha1.MoveHolderSilent, func() { require.NoError(s, e.nodes[0].PowerOff()) })
}

func (s *dnsSite) probeFirst() {
	taken := s.lan.addresses()[1] + "/128 dev br-uplink"
	testenv.IP(s, s.NetNS(), "address add "+taken+" nodad")
	s.createService()
	s.waitForOutput("kubectl describe service dns", "AddressRefused", s.lan.addresses()[1], "remove it from that host")
	require.False(s, s.hasAddresses("a"))
	testenv.IP(s, s.NetNS(), "address del "+taken)
	s.awaitRoles("a", "")
}

func (s *dnsSite) checkPaths() {
	remote := s.startDNSClient(s.RemoteAddress(), s.lan.addresses()[0])
	remote.await("a") // The reply needs the network's gateway.
	remote.stop()
	for _, peer := range []string{s.lan.start4 + "99", s.lan.start6 + "99"} {
		require.NotRegexp(s, `src \S+53 `, s.inNetNSOfPod("a", "ip route get "+peer), "the source of the pod's own connections")
	}
	require.Regexp(s, `::53/64 .*nodad.* deprecated`, s.inNetNSOfPod("a", "ip address show lan"))
	endpoints := s.mustShell("kubectl get endpointslices -l kubernetes.io/service-name=dns -o jsonpath='{..addresses}'")
	require.Contains(s, endpoints, s.lan.start4)
	require.NotContains(s, endpoints, `53"`)
}

func (s *dnsSite) checkCommands() {
	s.waitForOutput("kubectl ndev pod a", "Holds: "+s.lan.addresses()[0]+" of Service dns")
	require.Regexp(s, `default/dns +\S+ +a +node1 +b +node2`, s.mustShell("kubectl ndev describe lan"))
	s.waitForOutput("kubectl ndev status", "of Service default/dns: pod a on node1", "All is well")
}

func (s *dnsSite) moveByPlan() {
	s.requireMove("a", "b", v2alpha1.MovePodUnready, func() { s.mustInPod("a", "touch /unready") })
	require.False(s, s.hasAddresses("a"))
	s.requireStays("b", func() { // Neither pod is ready, and then the former holder is again.
		s.mustInPod("b", "touch /unready")
		s.waitForOutput("kubectl ndev describe lan", "because no other pod is ready")
		s.mustInPod("b", "rm /unready")
		s.mustShell("kubectl wait --for=condition=Ready pod/b")
		s.mustInPod("a", "rm /unready")
		s.awaitRoles("b", "a")
	})
	s.mustShell("kubectl annotate --overwrite service dns 'networkdriver.cilium.io/selector=app=(dns'") // A typo stops no move.
	s.requireMove("b", "a", v2alpha1.MovePodDeselected, func() { s.mustShell("kubectl label pod b app-") })
	s.createService()
	s.mustShell("kubectl label pod b app=dns")
	s.awaitRoles("a", "b")
}

func (s *dnsSite) pauseFirstAgent() (resume func()) {
	agent := pidOf(containerOf(s.agentPods()[s.nodes[0].Name()]))
	s.onNode(s.nodes[0], "kill -STOP "+agent)
	return func() { s.onNode(s.nodes[0], "kill -CONT "+agent) }
}

func (s *dnsSite) stayWhileAgentIsAway() {
	resume := s.pauseFirstAgent()
	s.requireStays("a", func() {
		s.mustInPod("a", "touch /unready")
		s.waitForOutput("kubectl ndev status", "its agent has not given it up", "the agent of node node1")
		time.Sleep(5 * time.Second) // A takeover would have happened by now.
	})
	require.False(s, s.hasAddresses("b"))
	s.requireTurns(resume, "a", "b")
	s.mustInPod("a", "rm /unready")
	s.awaitRoles("b", "a")
}

func (s *dnsSite) surviveOutages() {
	s.requireStays("b", func() {
		require.NoError(s, s.ControlPlane().StopProgram(lab.APIServer))
		time.Sleep(5 * time.Second)
		require.NoError(s, s.ControlPlane().Start(s.ctx, lab.APIServer))
		s.retryShell("kubectl -n kube-system delete pods -l app.kubernetes.io/name=cilium-network-driver" + rolledOut)
		s.awaitRoles("b", "a")
	})
}

// surviveRestore sets etcd back to a time at which b had the addresses.
func (s *dnsSite) surviveRestore() {
	backup := s.TempDir()
	require.NoError(s, s.BackUpEtcd(s.ctx, backup))
	s.requireTurns(func() { s.mustShell("kubectl label pod b app-") }, "b", "a")
	s.mustShell("kubectl label pod b app=dns")
	s.awaitRoles("a", "b")
	s.requireStays("a", func() {
		require.NoError(s, s.RestoreEtcd(s.ctx, backup, true))
		s.awaitRoles("a", "b")
	})
	require.False(s, s.hasAddresses("b"))
}

// takeOverFromSilentNode cuts the holder's node off from the LAN while its agent is away, and then lets it return to the
// LAN first.
func (s *dnsSite) takeOverFromSilentNode() {
	first := s.nodes[0]
	resume := s.pauseFirstAgent()
	s.requireTurns(func() { require.NoError(s, first.SetSwitchPort(s.ctx, lab.Uplink, lab.SwitchPort{Blocking: true})) },
		"a", "b")
	require.NoError(s, first.SetSwitchPort(s.ctx, lab.Uplink, lab.SwitchPort{}))
	require.True(s, s.hasAddresses("a"), "no frame makes a holder yield")
	s.waitForOutput("kubectl ndev status", "node node1 has lost", "may still answer")
	resume()
	s.awaitRoles("b", "a")
	require.False(s, s.hasAddresses("a"))

	s.requireTurns(func() { require.NoError(s, s.nodes[1].SetCarrier(s.ctx, lab.Uplink, false)) }, "b", "a")
	require.NoError(s, s.nodes[1].SetCarrier(s.ctx, lab.Uplink, true))
	s.awaitRoles("a", "b")
}

// countInPolicies lets a pod send only to the Service's pods. The router is the control.
func (s *dnsSite) countInPolicies() {
	s.customPod("client", s.nodes[1].Name(), "lan", func(pod *corev1.Pod) { pod.Spec.Containers[0].SecurityContext = nil })
	s.waitRunning("client")
	s.waitReachable("client", s.lan.gateway)
	s.applyPolicy("only-dns", "lan", "policyTypes: [Egress], egress: [{to: [{podSelector: {matchLabels: {app: dns}}}]}]")
	s.eventually("the policy", func() string {
		out, isReached := s.inPod("client", "ping -c 1 -W 1 "+s.lan.gateway)
		return problemIf(isReached, out)
	})
	for _, address := range s.lan.addresses() {
		s.waitReachable("client", address)
	}
	s.mustShell("kubectl delete multi-networkpolicy only-dns")
	s.deletePods("client")
}

func (s *dnsSite) freeAndReturn() {
	s.mustShell("kubectl annotate service dns networkdriver.cilium.io/address-")
	s.eventually("the free addresses", func() string {
		return s.mustShell("kubectl get ndaddr -o name -l " + v2alpha1.LabelService)
	})
	require.False(s, s.hasAddresses("a"))
	s.mustShell("kubectl label pod b app-")
	s.createService()
	s.awaitRoles("a", "")
	s.mustShell("kubectl label pod b app=dns")
	s.awaitRoles("a", "b")
}

// TestDNSServerGuide follows the guide while a host of the LAN asks the server.
func TestDNSServerGuide(t *testing.T) {
	e := chartOnNamespaces(t, 2)
	require.NoError(e, e.ImportDnsmasq(e.ctx))
	e.routeUntaggedLAN()
	client := e.startDNSClient("", "10.53.0.53")

	all := e.blocksOf("Documentation/guides/dns-server.md", func(b docs.Block) bool { return b.Lang != "text" })
	var blocks []docs.Block
	for _, b := range all {
		if b.Lang == docs.YAML {
			b.Mark = docs.Apply
		}
		if !strings.Contains(b.Text, "docker build") {
			blocks = append(blocks, b)
		}
	}
	blocks = e.changed(blocks, "ens2f0", lab.Uplink, "registry.example.com/dnsmasq:1", lab.DnsmasqImage,
		"--host-record=nas.home.arpa,192.168.1.10", "--txt-record=who.test,nas", "192.168.1.", "10.53.0.")
	e.followGuide(blocks, afterBlocks{
		"kubectl ndev describe": func(string) {
			client.awaitAnswer()
			e.waitForOutput(`kubectl ndev describe servers | grep -E 'default/dns +10.53.0.53 +dns-\S+ +node. +dns-'`, "default/dns")
		},
		"rollout restart": func(string) {
			e.waitForOutput("kubectl describe service dns", "AddressMoved", "the holder is terminating")
			client.awaitAnswer()
		},
	})
	e.eventually("the free addresses", func() string { return e.mustShell("kubectl get ndaddr -o name") })
}
