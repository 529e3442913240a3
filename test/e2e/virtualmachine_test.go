// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt/kubevirttest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/test/lab"
)

var guestBinding = kubevirttest.Binding(kubevirt.InterfaceName("lan"))

// launcherPod is a pod of the model of KubeVirt. A network namespace on its node stands for its guest.
type launcherPod struct {
	*T
	name         string
	on           *lab.Node
	mac, address string
	lease        kubevirttest.Lease
}

// startVirtualMachines installs the chart, and publishes a bridge with a spoof check for a network on each node.
func startVirtualMachines(t *testing.T, network string) *T {
	e := imagesOnNamespaces(t, 2, lab.NodeOptions{})
	require.NoError(e, e.Apply(e.ctx, []byte(kubevirttest.InstanceCRD)))
	e.installChart("multusAnnotations.enabled=true")
	require.NoError(e, e.Apply(e.ctx, kubevirttest.Instance(e.ns, "", false)))
	idle := map[string]hostState{}
	e.atEnd(func() {
		e.mustShell("kubectl delete pods --all --timeout=2m")
		e.deletePodsAndWaitForRelease()
		for _, n := range e.nodes {
			e.requireRestored(n, idle[n.Name()])
		}
	})
	for _, n := range e.nodes {
		e.onNode(n, "ip link add br0 type bridge && ip link set br0 addrgenmode none && ip link set "+lab.Uplink+
			" up master br0 && ip link set br0 up")
		var spec v2alpha1.CiliumNetworkDriverNodeConfigSpec
		require.NoError(e, yaml.Unmarshal([]byte(`{pools: [{name: bridged, filter: {parentIfNames: [br0]}}],
  deviceManagerConfigs: {bridge: {enabled: true, parents: [{ifName: br0}]}}}`), &spec))
		e.configure(n.Name(), spec)
		e.waitDevices(n.Name(), "bridged", 1)
		idle[n.Name()] = e.hostState(n)
	}
	e.class("bridged", "bridged")
	e.guestNetwork("lan", network)
	return e
}

// guestNetwork creates a network and the template that replaces its NAD.
func (e *T) guestNetwork(name, spec string) {
	e.network(name, spec)
	// A patch sorts the keys of the parameters, and the API server refuses that as a change of the spec.
	e.networkTemplate(name, "bridged", name, `{"bridgePort":{"spoofCheck":true},"cni":{"plugin":"bridge"},"network":%q}`)
	e.mustShell("kubectl label resourceclaimtemplate " + name + " " + multus.AttachmentLabel + "=true")
}

// launch starts a pod of the one virtual machine, through the webhook.
func (e *T) launch(name, network string, n *lab.Node, target bool) *launcherPod {
	uid := e.mustShell("kubectl get virtualmachineinstance db -o jsonpath='{.metadata.uid}'")
	pod := kubevirttest.Launcher(e.podObject(name, n.Name()), kubevirt.VM{Name: "db", UID: kubetypes.UID(uid), Target: target})
	pod.Annotations = map[string]string{multus.NetworksAnnotation: network + "@" + string(guestBinding)}
	pod.Spec.Containers[0].Command = []string{"sh", "-c", "trap 'exit 0' TERM; sleep 100000 & wait"}
	e.eventually("the webhook", func() string {
		created, err := e.Client.CoreV1().Pods(e.ns).Create(e.ctx, pod, metav1.CreateOptions{})
		if err != nil {
			return err.Error()
		}
		name = created.Name
		return ""
	})
	e.waitRunning(name)
	data := e.waitForNetworkData(e.claimOf(name).Name).Status.Devices[0].NetworkData
	return &launcherPod{T: e, name: name, on: n, mac: data.HardwareAddress, address: strings.Join(data.IPs, ",")}
}

// switchTo moves the guest to the target. Its former pod stays, with the phase Succeeded.
func (l *launcherPod) switchTo(target *launcherPod) {
	l.run(l.guest(), kubevirttest.Pause)
	target.mac = l.mac
	target.address = l.address
	target.lease = l.lease
	target.resume()
	l.mustShell("kubectl annotate pod " + target.name + " " + kubevirt.SwitchedAnnotation + "=now")
	l.inPod(l.name, "kill 1") // The container may exit before this command does.
	l.mustShell("kubectl wait --timeout=2m --for=jsonpath='{.status.phase}'=Succeeded pod " + l.name)
}

func (l *launcherPod) guest() string { return "/run/netns/guest-" + l.name }

func (l *launcherPod) run(netns, script string) string {
	l.Helper()
	return l.onNode(l.on, fmt.Sprintf("nsenter --net=%s sh -e <<'END'\n%sEND", netns, script))
}

// bridge does virt-handler's work, and connects a guest that does not run yet.
func (l *launcherPod) bridge() {
	pod := string(l.claimOf(l.name).Status.ReservedFor[0].UID)
	rows := l.allocations(l.on)
	i := slices.IndexFunc(rows, func(a allocation) bool { return a.PodUID == pod })
	require.GreaterOrEqual(l, i, 0, "%+v", rows)
	if l.address != "" {
		var err error
		l.lease, err = kubevirttest.Answer(l.address, l.run(rows[i].Attachment.NetNS, guestBinding.Discover()))
		require.NoError(l, err)
	}
	l.onNode(l.on, "ip netns add guest-"+l.name)
	l.run(rows[i].Attachment.NetNS, guestBinding.Bridge()+guestBinding.Connect(l.guest()))
}

func (l *launcherPod) resume() {
	l.run(l.guest(), kubevirttest.Resume(l.mac, l.address)+l.lease.Apply())
	require.NoError(l, l.Apply(l.ctx, kubevirttest.Instance(l.ns, l.mac, false)))
}
func (l *launcherPod) ip() string { return strings.Split(l.address, "/")[0] }

// killAgent kills the agent of the pod's node. Its successor must describe the guest, and not the bridged link.
func (l *launcherPod) killAgent() {
	agent := l.agentPods()[l.on.Name()]
	before := agent.Status.ContainerStatuses[0]
	l.kill(l.on, containerOf(agent))
	l.eventually("the next agent", func() string {
		now := l.agentPods()[l.on.Name()].Status.ContainerStatuses[0]
		return problemIf(now.RestartCount == before.RestartCount || !now.Ready, fmt.Sprintf("%+v", now))
	})
	l.eventually("the claim of "+l.name, func() string {
		status := l.claimOf(l.name).Status.Devices[0]
		rows := l.allocations(l.on)
		if data := status.NetworkData; data == nil || data.InterfaceName != string(guestBinding) ||
			data.HardwareAddress != l.mac || !slices.Equal(data.IPs, []string{l.address}) ||
			len(rows) != 1 || rows[0].Attachment == nil || rows[0].Attachment.IfName != string(guestBinding) {
			return fmt.Sprintf("%+v, %+v, %+v", data, status.Conditions, rows)
		}
		return ""
	})
}

// pingFromSwitch starts to ping the guest. The result waits for another reply.
func (l *launcherPod) pingFromSwitch() (awaitReply func()) {
	ping, err := l.StartPing(l.TempDir(), l.ip())
	require.NoError(l, err)
	l.stopAtEnd(ping)
	lastReply := regexp.MustCompile(`(?s).*(seq=\d+)|$`)
	return func() {
		l.Helper()
		before := lastReply.FindStringSubmatch(ping.Log())[1]
		l.eventually("a reply from the guest", func() string {
			return problemIf(lastReply.FindStringSubmatch(ping.Log())[1] == before, "there is none after "+before)
		})
	}
}

// waitForUsers waits until the network's addresses are in use on exactly these nodes.
func (e *T) waitForUsers(nodes ...string) {
	e.Helper()
	e.eventually("the users of the address", func() string {
		out := e.mustShell("kubectl get ndaddr -o jsonpath='{.items[*].spec.node} {.items[*].spec.secondUser.node}'")
		return problemIf(!slices.Equal(strings.Fields(out), nodes), fmt.Sprintf("they are on %q, want %v", out, nodes))
	})
}

// TestMigration aborts one migration and completes two, while a third host pings the guest. The last one changes
// the network.
func TestMigration(t *testing.T) {
	e := startVirtualMachines(t, `{namespaceSelector: {}, addressOwner: VirtualMachine,
  subnets: [{cidr: 10.77.9.0/24, ranges: [{from: 10.77.9.10, to: 10.77.9.49}]}],
  routes: [{to: 0.0.0.0/0, via: 10.77.9.1, preferred: true}]}`)
	e.guestNetwork("plain", `{namespaceSelector: {}, addressOwner: VirtualMachine, allowChosenMAC: true}`)
	from, to := e.nodes[0], e.nodes[1]
	source := e.launch("source", "lan", from, false)
	source.bridge()
	source.resume()
	require.Equal(e, "10.77.9.1", source.lease.Router)
	awaitReply := source.pingFromSwitch()
	awaitReply()
	capture, err := e.CaptureUplinks()
	require.NoError(e, err)
	defer capture.Close()
	guestSentOn := func(n *lab.Node) bool {
		return slices.ContainsFunc(capture.Frames(), func(f lab.Frame) bool {
			return f.Node == n.Name() && f.FromNode && f.Src.String() == source.mac
		})
	}
	migrate := func(name string) *launcherPod {
		target := e.launch(name, "lan", to, true)
		require.Equal(e, []string{source.mac, source.address}, []string{target.mac, target.address})
		e.waitForUsers(from.Name(), to.Name())
		return target
	}

	aborted := migrate("aborted")
	aborted.bridge()
	e.deletePods(aborted.name)
	e.waitForUsers(from.Name())
	awaitReply()

	target := migrate("target")
	target.killAgent()
	target.bridge()
	source.killAgent()
	awaitReply()
	e.waitForUsers(from.Name(), to.Name())
	require.True(e, guestSentOn(from))
	require.False(e, guestSentOn(to), "the targets are silent")

	source.switchTo(target)
	e.waitForUsers(to.Name())
	awaitReply()
	require.True(e, guestSentOn(to))
	require.NotContains(e, fmt.Sprint(e.events(target.name)), "AddressNotKept")

	moved := e.launch("moved", "plain", from, true)
	require.Equal(e, source.mac, moved.mac)
	moved.bridge()
	target.switchTo(moved)
	e.waitForUsers()
	awaitReply()
}

// TestMigrationWithoutAddressOwner checks that the guest's address stays taken until the virtual machine stops.
func TestMigrationWithoutAddressOwner(t *testing.T) {
	e := startVirtualMachines(t, `{namespaceSelector: {}, allowChosenMAC: true,
  subnets: [{cidr: 10.77.9.0/24, ranges: [{from: 10.77.9.10, to: 10.77.9.49}]}]}`)
	source := e.launch("source", "lan", e.nodes[0], false)
	source.bridge()
	source.resume()
	target := e.launch("target", "lan", e.nodes[1], true)
	require.NotEqual(e, source.address, target.address)
	target.bridge()
	e.waitForEvent(target.name, "AddressNotKept")

	source.switchTo(target)
	e.eventually("the guest's address", func() string {
		left := e.mustShell("kubectl get ndaddr -l " + kubevirt.LeftLabel + " -o jsonpath='{.items[*].spec.address}'")
		return problemIf(strings.TrimSpace(left) != source.ip(), fmt.Sprintf("%q is left to the guest", left))
	})
	e.deletePods(target.name)
	e.waitForUsers()
}

// TestGuestLease keeps a guest's lease beyond its two minutes, across a crash of the agent.
func TestGuestLease(t *testing.T) {
	e := startVirtualMachines(t, `{namespaceSelector: {}, dhcp: {}}`)
	server, err := e.StartDHCPServer(t.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(server)
	guest := e.launch("guest", "lan", e.node, false)
	guest.bridge()
	guest.resume()
	offers := strings.Count(server.Log(), "DHCPOFFER")
	for renewals, start := 1, time.Now(); time.Since(start) < 150*time.Second; renewals++ {
		e.eventually("a renewal", func() string {
			log := server.Log()
			return problemIf(strings.Count(log, "DHCPACK(br-uplink) "+guest.ip()+" "+guest.mac) <= renewals, "the log is: "+log)
		})
		if renewals == 1 {
			guest.killAgent()
		}
	}
	require.Equal(e, offers, strings.Count(server.Log(), "DHCPOFFER"), "the lease never ended")
	require.True(e, meta.IsStatusConditionTrue(e.claimOf(guest.name).Status.Devices[0].Conditions, "Healthy"))
	guest.pingFromSwitch()()
	e.deletePodsAndWaitForRelease(guest.name)
}
