// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/docs"
	"github.com/cilium/networkdriver/test/lab"
)

func (e *T) waitNoNetworks() {
	e.eventually("the objects of networks", func() string {
		return strings.TrimSpace(e.mustShell("kubectl get ndcc,ndnc,ndnet,deviceclasses,resourceclaimtemplates -o name"))
	})
}

// readmeBlock returns the first block of the README that contains the text.
func (e *T) readmeBlock(text string) string { return e.pageBlock("README.md", text) }

func (e *T) pageBlock(page, text string) string {
	return e.blockWith(e.blocksOf(page, func(docs.Block) bool { return true }), text).Text
}

// leaseOf returns a pod's address from the range of the LAN's DHCP server.
func (e *T) leaseOf(pod string) string {
	leased := regexp.MustCompile(`10\.88\.0\.1\d\d`).FindString(e.mustInPod(pod, "ip -4 address show lan"))
	require.NotEmpty(e, leased)
	return leased
}

// TestLAN follows a new user through the README's example, on the NIC that has the node's own address.
func TestLAN(t *testing.T) {
	e := imagesOnNamespaces(t, 2, lab.NodeOptions{})
	e.mustShell(installScript)
	server, err := e.StartLANServer(e.TempDir())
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
	pod := e.getPod("app")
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
	e.waitNoNetworks()
}

// The router reserves reservedAddress for reservedMAC.
const staticAddress, reservedAddress, reservedMAC = "10.88.0.53", "10.88.0.54", "02:00:5e:10:00:54"

// fixedSite has the Deployments static and reserved, each with one annotation.
type fixedSite struct {
	*T
	router *lab.Server
}

// TestFixedAddresses follows two workloads with fixed addresses on nodes whose NICs have different names.
func TestFixedAddresses(t *testing.T) {
	e := imagesOnNamespaces(t, 2, lab.NodeOptions{})
	e.onNode(e.nodes[1], "ip link set mgmt0 name enp3s0")

	e.mustShell(installScript)

	router, err := e.StartLANServer(e.TempDir(), "--dhcp-host="+reservedMAC+","+reservedAddress)
	require.NoError(e, err)
	e.stopAtEnd(router)
	on := func(run func(fixedSite)) func(*T) { return func(e *T) { run(fixedSite{e, router}) } }
	e.runSteps([]step{
		{"README", on(fixedSite.runREADME)},
		{"Deploy", on(fixedSite.deploy)},
		{"Selector", on(fixedSite.addNetworkToOneNode)},
		{"RollingUpdate", on(fixedSite.rollToOtherNode)},
		{"Update", on(fixedSite.update)},
		{"Drain", on(fixedSite.drain)},
		{"Reboot", on(fixedSite.reboot)},
		{"OtherHost", on(fixedSite.spareOtherHosts)},
	})
}

func applying(manifest string) string { return "kubectl apply -f - <<'END'\n" + manifest + "END" }

func (e fixedSite) runREADME() {
	out := e.mustShell(e.readmeBlock("ndev create lan"))
	e.Log(out)
	require.Contains(e, out, "ready on 2 of 2 nodes")
	manifest := e.readmeBlock("kind: Pod")
	out, err := e.Shell(e.ctx, repository, applying(manifest+"  nodeName: node1\n"), nil)
	require.Error(e, err)
	require.Contains(e, out, "nodeSelector")
	for _, n := range e.nodes {
		e.scheduleOnlyOn(n.Name())
		e.mustShell(applying(manifest))
		e.waitRunning("app")
		e.pingFromLAN(e.leaseOf("app"))
		e.mustShell("kubectl delete pod app --grace-period=1")
	}
}

func (e *T) scheduleOnlyOn(node string) {
	e.mustShell("kubectl cordon node1 node2; kubectl uncordon " + node)
}

// pingFromLAN pings as a host that keeps its neighbor entries, so that it depends on a new pod's announcements.
func (e fixedSite) pingFromLAN(address string) {
	ping, err := e.StartLANPing(e.TempDir(), address)
	require.NoError(e, err)
	defer func() { require.NoError(e, ping.Stop()) }()
	e.waitForText(ping.Log, "bytes from "+address)
}

// deployment returns a Deployment that keeps its address as that of the LAN guide does.
func (e fixedSite) deployment(name, strategy string) string {
	network := "fixed"
	annotation := "address: " + staticAddress
	if name == "reserved" {
		network = "lan"
		annotation = "mac: " + strconv.Quote(reservedMAC)
	}
	return fmt.Sprintf(`apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  strategy: {type: %[2]s}
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata:
      labels: {app: %[1]s}
      annotations: {%[3]s.networkdriver.cilium.io/%[4]s}
    spec:
      hostname: %[1]s
      terminationGracePeriodSeconds: 1
      containers:
      - name: %[1]s
        image: docker.io/library/busybox:1.37
        command: [sleep, "1000000"]
        resources: {limits: {networkdriver.cilium.io/%[3]s: 1}}
`, name, strategy, network, annotation)
}

// onlyPod waits until the Deployment has one pod on the node.
func (e fixedSite) onlyPod(deployment, node string) (name string) {
	e.eventually("the pod of "+deployment+" on "+node, func() string {
		pods, err := e.Client.CoreV1().Pods(e.ns).List(e.ctx,
			metav1.ListOptions{LabelSelector: "app=" + deployment, FieldSelector: "spec.nodeName=" + node})
		require.NoError(e, err)
		if len(pods.Items) != 1 {
			return fmt.Sprint("there are ", len(pods.Items))
		}
		name = pods.Items[0].Name
		return ""
	})
	return name
}

func (e fixedSite) requireReachableOn(node string) {
	for name, address := range map[string]string{"static": staticAddress, "reserved": reservedAddress} {
		e.mustShell("kubectl rollout status --timeout=4m deployment/" + name)
		pod := e.onlyPod(name, node)
		e.waitRunning(pod)
		e.waitForOutputOf(pod, "ip -4 address", address+"/24")
		e.pingFromLAN(address)
	}
	require.Contains(e, e.router.Log(), "DHCPACK(br-mgmt) "+reservedAddress)
	require.NotContains(e, e.router.Log(), "DHCPRELEASE(br-mgmt) "+reservedAddress)
}

func (e fixedSite) deploy() {
	e.Log(e.mustShell("kubectl ndev set lan --allow-mac"))
	e.Log(e.mustShell("kubectl ndev create fixed --subnet 10.88.0.0/24 --range 10.88.0.200-10.88.0.209"))
	e.Log(e.mustShell("kubectl ndev set fixed --static-range 10.88.0.50-" + staticAddress))
	for _, name := range []string{"static", "reserved"} {
		require.Regexp(e, "Warning: .*Recreate", e.mustShell(applying(e.deployment(name, "RollingUpdate"))))
	}
	e.requireReachableOn("node2")
	require.Contains(e, e.router.Log(), "DHCPRELEASE(br-mgmt)", "the README's pods have released their leases")
	pod := e.onlyPod("static", "node2")
	e.mustShell("kubectl annotate --overwrite pod " + pod + " fixed.networkdriver.cilium.io/address=10.88.0.52")
	e.waitForEvent(pod, "AnnotationNotApplied")
}

func (e fixedSite) addNetworkToOneNode() {
	e.Log(e.mustShell("kubectl ndev create fast --macvlan ens1f0 --selector kubernetes.io/hostname=node2"))
	const withoutOwnLinks = " -o json | jq 'del(.status.interfaces)'"
	require.NotContains(e, e.mustShell("kubectl get ndnc node1"+withoutOwnLinks), lab.Uplink)
	require.Contains(e, e.mustShell("kubectl get ndnc node2"+withoutOwnLinks), lab.Uplink)
	e.mustShell("kubectl ndev delete fast")
	e.requireReachableOn("node2")
}

func (e fixedSite) rollToOtherNode() {
	e.scheduleOnlyOn("node1")
	old := e.onlyPod("reserved", "node2")
	e.mustShell("kubectl rollout restart deployment static reserved")
	waiting := e.onlyPod("static", "node1")
	e.waitForEvent(waiting, "give the Deployment the strategy Recreate")
	e.Log(e.events(waiting))
	e.waitPodsGone(old)
	answer, _ := e.inPod(e.onlyPod("reserved", "node1"),
		"busybox nslookup reserved."+lab.LANDomain+" "+lab.LANServerAddress)
	require.Contains(e, answer, reservedAddress)
	for _, name := range []string{"static", "reserved"} {
		require.NotContains(e, e.mustShell(applying(e.deployment(name, "Recreate"))), "Warning")
	}
	e.requireReachableOn("node1")
}

func (e fixedSite) update() {
	e.mustShell("kubectl rollout restart deployment static reserved")
	e.requireReachableOn("node1")
}

func (e fixedSite) drain() {
	e.mustShell("kubectl uncordon node2; kubectl drain node1 --pod-selector 'app in (static,reserved)' --timeout=3m")
	e.requireReachableOn("node2")
}

// reboot also gives the node's NIC its first name again.
func (e fixedSite) reboot() {
	e.rebootWithChart(e.nodes[1])
	e.pingFromLAN(staticAddress)
	e.pingFromLAN(reservedAddress)
	e.requireReachableOn("node2")
}

// spareOtherHosts uses a subnet whose only addresses are those of the API server and the router.
func (e fixedSite) spareOtherHosts() {
	require.Contains(e, e.mustShell("kubectl ndev create small --subnet 10.88.0.0/30"), "Warning: ")
	e.mustShell(applying(strings.ReplaceAll(e.readmeBlock("kind: Pod"), "io/lan", "io/small")))
	e.waitForEvent("app", "cannot get another address")
	require.False(e, e.isRunning("app"))
}
