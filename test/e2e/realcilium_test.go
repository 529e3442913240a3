// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

// The tests of this file run the driver's chart beside the real Cilium, which has its own chart.

const (
	ciliumPage    = "Documentation/installation/beside-cilium.md"
	restartCilium = "kubectl -n kube-system rollout restart daemonset/cilium"
)

// setCilium changes values of Cilium's chart, which restarts nothing.
func (e *T) setCilium(values ...string) {
	e.mustShell("helm upgrade cilium " + e.Cilium().OwnChart + " -n kube-system --reuse-values" + setFlags(values))
}

// changeCilium changes values, and restarts Cilium as the manual says.
func (e *T) changeCilium(values ...string) {
	e.setCilium(values...)
	e.mustShell(e.pageBlock(ciliumPage, restartCilium) + ciliumRolledOut)
}

// remedyFor returns the first code span in the last cell of the manual's row for one of Cilium's settings.
func (e *T) remedyFor(setting string) string {
	page, err := os.ReadFile(filepath.Join(repository, ciliumPage))
	require.NoError(e, err)
	row := regexp.MustCompile("(?m)^\\| [^|]*" + regexp.QuoteMeta(setting) + "[^|]*\\|[^|]*\\|[^|`]*`([^`]*)`").FindSubmatch(page)
	require.NotNil(e, row, "%s has no remedy for %s", ciliumPage, setting)
	return string(row[1])
}

// startOn starts a pod of [lanPod] on a node and on networks of "kubectl ndev create".
func (e *T) startOn(pod, node string, networks ...string) {
	var limits []string
	for _, network := range networks {
		limits = append(limits, "networkdriver.cilium.io/"+network+": 1")
	}
	e.mustShell(fmt.Sprintf(lanPod, pod, node, "labels: {app: "+pod+"}",
		"resources: {limits: {"+strings.Join(limits, ", ")+"}},"))
}

// TestVLANsBesideCilium needs the VLAN interfaces of an emulated node.
func TestVLANsBesideCilium(t *testing.T) {
	if os.Getenv(lab.PrimaryNetworkEnv) != lab.Cilium {
		t.Skip("the cluster needs Cilium; run make test-e2e AREA=" + t.Name())
	}
	e := on(t, cluster.Nodes()...)
	e.ns = "default"
	e.inChart = true
	e.importImages(images)
	router, err := e.StartRouter(e.TempDir(), 30)
	require.NoError(e, err)
	e.stopAtEnd(router)
	// Cilium takes the NICs that have an address.
	e.onNode(e.node, fmt.Sprintf("ip address replace 10.77.9.11/24 dev %s; ip address replace 10.78.9.11/24 dev %s\n"+
		"ip link show %[1]s.20 || ip link add %[1]s.20 up link %[1]s type vlan id 20", lab.Uplink, lab.Uplink2))
	if !e.hasRelease() {
		e.installChart()
	}
	e.waitForText(func() string { return e.onNode(e.node, "find /sys/fs/bpf/cilium/devices") },
		lab.Uplink+"/links/cil_from_netdev", lab.Uplink2+"/links/cil_from_netdev")
	e.deleteEvents(e.ns) // An earlier test has had pods.
	e.runSteps([]step{{"DefaultValues", (*T).followCreate}, {"Patterns", (*T).reachCiliumsLimit}})
}

const servingOf = `kubectl get ndnet %s -o jsonpath='{.status.conditions[?(@.type=="Serving")].message}'`

// printedRemedy returns the Helm value and the command that a message names.
func (e *T) printedRemedy(message string) (value, command string) {
	found := regexp.MustCompile(`set Cilium's Helm value (\S+), and then run: (.*)`).FindStringSubmatch(message)
	require.NotNil(e, found, message)
	return found[1], found[2]
}

func (e *T) createVLAN(vlan int, flags string) string {
	if flags == "" {
		flags = fmt.Sprintf("--subnet 10.%d.0.0/24", vlan)
	}
	return e.mustShell(fmt.Sprintf("kubectl ndev create v%d --macvlan %s --vlan %[1]d %[3]s", vlan, lab.Uplink, flags))
}

func (e *T) followCreate() {
	printed := e.createVLAN(30, "--subnet 10.1.0.0/24 --gateway "+lab.VLANRouterAddress)
	require.Contains(e, printed, "node1: blocked: Cilium drops the network's VLAN on "+lab.Uplink)
	e.waitForOutput(fmt.Sprintf(servingOf, "v30"), "0 of 1 nodes", "Cilium drops")
	e.waitDevices(e.node.Name(), "macvlan-"+lab.Uplink, 1)
	e.requireRefusal("kubectl ndev connectivity v30", "Cilium drops")
	require.Empty(e, e.mustShell("kubectl get events --field-selector involvedObject.kind=Pod -o name"), "no pod has started")

	value, command := e.printedRemedy(printed)
	require.Equal(e, e.remedyFor("bpf.vlanBypass"), value)
	e.setCilium(value)
	e.setValues("agent.ciliumVLANBypass=true")
	e.startOn("tagged", "node1", "v30")
	e.waitRunning("tagged")
	e.waitForEvent("tagged", "DeviceUnhealthy", "Cilium drops VLAN 30")
	_, passes := e.inPod("tagged", "ping -c 2 -W 1 "+lab.VLANRouterAddress)
	require.False(e, passes, "Cilium's chart restarts no agent")

	e.mustShell(command + ciliumRolledOut)
	e.waitReachable("tagged", lab.VLANRouterAddress)
	e.waitForOutput(fmt.Sprintf(servingOf, "v30"), "1 of 1 nodes")
	e.waitForEvent("tagged", "DeviceHealthy")
}

func (e *T) reachCiliumsLimit() {
	e.mustShell(applying(`{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverClusterConfig, metadata: {name: nics},
  spec: {spec: {deviceManagerConfigs: {netdev: {enabled: true}},
  pools: [{name: nics, filter: {ifNames: [` + lab.Uplink2 + `]}}]}}}
`))
	e.waitForOutput("kubectl get ndnc -o jsonpath='{..skippedDevices}'", "one of Cilium's devices", restartCilium)
	e.setCilium("bpf.vlanBypass={20}", "devices={mgmt0,"+lab.Uplink+","+lab.Uplink+".3+}")
	e.setValues("agent.ciliumVLANBypass=false") // The value would silence the guesses.
	e.mustShell(e.pageBlock(ciliumPage, restartCilium) + ciliumRolledOut)
	e.waitDevices(e.node.Name(), "nics", 1)

	// The node's own interface for VLAN 20 and four that match the pattern fill Cilium's list.
	const vlans, twenty = "kubectl get ndnc -o jsonpath='{..problems..vlans}'", `{"from":20,"to":20}`
	e.waitForOutput(vlans, `{"from":1,"to":2}`, `{"from":21,"to":29}`, twenty)
	// The new agent guesses about VLAN 20 until it has seen Cilium start after that interface.
	e.mustShell(restartCilium + ciliumRolledOut)
	e.eventually("the end of the guess about VLAN 20", func() string {
		reported := e.mustShell(vlans)
		return problemIf(strings.Contains(reported, twenty) || !strings.Contains(reported, `{"from":21,"to":29}`), reported)
	})
	require.Regexp(e, `ready: \S+ works\n`, e.createVLAN(20, ""), "the interface is older than the restart")
	for _, vlan := range []int{31, 32, 33} { // Cilium 1.18 would not take their interfaces.
		require.Regexp(e, `ready: \S+ works.*may drop.*this is a guess`, e.createVLAN(vlan, ""))
	}
	e.startOn("five", "node1", "v20", "v31", "v32", "v33")
	e.waitRunning("five")
	e.waitReachable("tagged", lab.VLANRouterAddress)
	e.waitForOutput("kubectl get ndnc -o jsonpath='{..problems..reason}'", "VLANLimit")
	printed := e.createVLAN(34, "")
	require.Contains(e, printed, "would stop Cilium")
	e.startOn("sixth", "node1", "v34")
	e.waitForEvent("sixth", "would stop Cilium", "bpf.vlanBypass={0}")
	require.NotContains(e, e.onNode(e.node, "ip link"), lab.Uplink+".34")
	require.NotContains(e, strings.Join(e.events("five"), "\n"), "Cilium drops")
	require.NotContains(e, e.mustShell("kubectl -n kube-system logs daemonset/cilium -c cilium-agent"), "VLAN list is too big")

	value, command := e.printedRemedy(printed)
	e.setCilium(value)
	e.mustShell(command + ciliumRolledOut)
	e.mustShell("kubectl wait pod/sixth --for=condition=Ready --timeout=10m") // Cilium loads a program for each VLAN.
	e.eventually("the end of all verdicts", func() string {
		reasons := e.mustShell("kubectl get resourceclaims,ndnc -o jsonpath='{..reason}'")
		return problemIf(strings.Contains(reasons, "VLAN"), reasons)
	})
}

// TestRoutesBesideCilium has a tunnel, kube-proxy replacement and both IP families.
func TestRoutesBesideCilium(t *testing.T) {
	e := imagesOnNamespaces(t, 2, lab.NodeOptions{PrimaryNetwork: lab.Cilium, CiliumValues: "l2announcements: {enabled: true}"})
	e.installChart("multusAnnotations.enabled=true")
	e.runEach([]step{
		{"DefaultRoutes", (*T).keepDefaultRoutes},
		{"LoadBalancer", (*T).shareLANWithLoadBalancer},
		{"HostFirewall", (*T).passHostFirewall},
	})
}

func (e *T) keepDefaultRoutes() {
	const file = "test/e2e/testdata/default-routes.yaml"
	e.mustShell("kubectl ndev convert -f " + file + " | kubectl apply -f -")
	e.retryShell("sed -n '/^# The pods/,$p' " + file + " | kubectl apply -f -")
	pods := []string{"beside", "instead"}
	e.waitRunning(pods...)
	ip := func(pod, commands string) string {
		return e.onNode(e.node, "printf '"+commands+"' | nsenter -n -t "+pidOf(containerOf(e.getPod(pod)))+" ip -batch -")
	}
	interfaces := func(pod string) []string {
		return regexp.MustCompile(`dev \S+`).FindAllString(ip(pod,
			`route get 198.51.100.1\nroute get 2001:db8:1::1\nroute get 2001:db8:2::2\nroute get 2001:db8:3::3\n`), -1)
	}
	before := map[string][]string{}
	for _, pod := range pods {
		before[pod] = interfaces(pod)
		require.Equal(e, "dev net1", before[pod][0])
	}
	e.mustShell(restartCilium + ciliumRolledOut)
	for _, mtu := range []int{1500, 1600, 1500} {
		e.onNode(e.node, fmt.Sprint("ip link set mgmt0 mtu ", mtu))
		for _, pod := range pods {
			e.eventually("the MTU of the routes through eth0", func() string {
				routes := ip(pod, `route show table all\n`)
				found := regexp.MustCompile(`dev eth0 .*mtu (\d+)`).FindAllStringSubmatch(routes, -1)
				for _, route := range found {
					if route[1] != fmt.Sprint(mtu-50) {
						return routes
					}
				}
				return problemIf(found == nil, routes)
			})
			require.Equal(e, before[pod], interfaces(pod))
		}
		e.waitOutput(e.ciliumAgent, "sh -c 'cilium-dbg status --verbose | grep endpoint-mtu-updater'", "Endpoint MTU updated")
	}
	require.NotContains(e, e.mustShell("kubectl get resourceclaims -o jsonpath='{..conditions..reason}'"), "RouteLost")
	e.deletePods(pods...)
}

func (e *T) shareLANWithLoadBalancer() {
	e.startOn("web", "node1")
	e.mustShell(`kubectl apply -f - <<'END'
{apiVersion: cilium.io/v2, kind: CiliumLoadBalancerIPPool, metadata: {name: lan},
  spec: {blocks: [{start: ` + balancer + `, stop: ` + balancer + `}]}}
---
{apiVersion: cilium.io/v2alpha1, kind: CiliumL2AnnouncementPolicy, metadata: {name: lan},
  spec: {loadBalancerIPs: true, nodeSelector: {matchLabels: {kubernetes.io/hostname: node1}}}}
END
kubectl expose pod web --port 80 --type LoadBalancer
kubectl wait service/web --for=jsonpath={.status.loadBalancer.ingress[0].ip}=` + balancer)
	e.changeCilium("socketLB.hostNamespaceOnly=true")
	e.waitForText(func() string { return e.onNode(e.nodes[1], "ping -c 1 -W 1 "+balancer+"; ip neighbor") }, balancer+" dev mgmt0 lladdr")
	require.Contains(e, e.mustShell("kubectl ndev create lan --macvlan mgmt0 --subnet 10.88.0.0/24 --range "+
		balancer+"-10.88.0.241"), balancer)
	reaches := func() bool {
		out, _ := e.inContainer(e.getPod("client"), httpGet(balancer, 80, "/"))
		return strings.HasSuffix(out, "served")
	}
	e.startOn("client", "node1", "lan")
	e.waitRunning("client")
	require.Contains(e, e.mustInPod("client", "ip address show lan"), "10.88.0.241/")
	e.eventually("the LoadBalancer address", func() string { return problemIf(!reaches(), "no answer") })
	e.deletePods("client", "web")
}

func (e *T) passHostFirewall() {
	e.changeCilium("hostFirewall.enabled=true", "ipv6.enabled=false")
	e.mustShell("kubectl ndev create matter --macvlan mgmt0 --subnet fd88::/64 --range fd88::10-fd88::11\n" +
		"kubectl ndev create apart --macvlan " + lab.Uplink2 + " --subnet fd89::/64 --range fd89::10-fd89::11")
	e.startOn("hub", "node1", "matter", "apart")
	e.startOn("lamp", "node2", "matter", "apart")
	e.waitRunning("hub", "lamp")
	ping := func(prefix string) string {
		return "ping -c 1 -W 2 " + prefix + "::10 && ping -c 1 -W 2 " + prefix + "::11"
	}
	e.waitInPod("hub", ping("fd89"))
	e.waitInPod("hub", "! { "+ping("fd88")+"; }") // Cilium is Ready before it has replaced its programs.
	e.changeCilium("ipv6.enabled=true")           // The nodes still have their pod CIDRs of IPv6.
	e.waitInPod("hub", ping("fd88"))
}
