// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/test/lab"
)

const (
	multusFiles = "test/e2e/testdata/multus/"
	multusCRDs  = "pkg/ndev/testdata/multus-crds.yaml"
	// officeRouter is an address of the second node.
	officeRouter = "10.77.41.1"
)

// TestMultus follows the migration guide in a cluster that has the objects of Multus, but not Multus itself.
func TestMultus(t *testing.T) {
	e := startOnRelease(t, "multusAnnotations.enabled=false")
	e.atEnd(func() {
		e.mustShell(`rm -f converted.yaml final.yaml
kubectl delete --ignore-not-found -f ` + multusFiles + `statefulset.yaml -f ` + multusCRDs)
		e.onNode(e.nodes[1], "ip address delete "+officeRouter+"/24 dev "+sharedParent+" || true")
	})
	e.onNode(e.node, "modprobe bonding max_bonds=0")
	e.onNode(e.nodes[1], "ip link set "+sharedParent+" up && ip address add "+officeRouter+"/24 dev "+sharedParent)
	// The bond's pod stays Pending without a device plugin, but it tells the converter the bond's members.
	e.mustShell(`kubectl create -f ` + multusCRDs + `
kubectl wait --for=condition=Established --timeout=1m crd --all
kubectl create -f ` + multusFiles + `networks.yaml
kubectl create -l converted-with-pod -f ` + multusFiles + `pods.yaml`)

	e.followMigrationGuide()
	e.runSteps([]step{{"Pods", (*T).testAnnotatedPods}})
	e.deletePodsAndWaitForRelease("single", "bonded", "routed")
	e.runSteps([]step{{"Service", (*T).testServiceOnNetwork}})
}

func (e *T) followMigrationGuide() {
	for _, step := range []string{"> converted.yaml", "kubectl apply -f converted.yaml"} {
		e.Log(e.mustShell(e.pageBlock(multusGuide, step)))
	}
	e.Log(e.mustShell("kubectl apply -f final.yaml"))
	for _, n := range e.nodes {
		e.waitDevices(n.Name(), "igb-vfs", 2)
	}
	e.retryShell("kubectl replace --force -f " + multusFiles + "pods.yaml")
}

func (e *T) testAnnotatedPods() {
	e.waitRunning("single", "bonded", "routed")

	address := e.reportedAddress("single", "default/data")
	require.Regexp(e, `^10\.77\.40\.5\d$`, address)
	require.Contains(e, e.mustInPod("single", "ip -4 address show net1"), address+"/24")
	require.Contains(e, e.mustInPod("single", "ip route get "+outsideAddress), "dev net1")
	require.Contains(e, e.mustInPod("single", "ip route get 10.96.0.10"), "dev eth0")

	require.Equal(e, "10.77.40.60", e.reportedAddress("bonded", "default/pair"))
	for _, pf := range []string{lab.Uplink, lab.Uplink2} {
		require.Contains(e, e.onNode(e.node, "ip link show "+pf), "vlan 1040")
	}
	require.Contains(e, e.mustInPod("bonded", "ip route get "+address), "dev bond0")
	e.waitReachable("bonded", address)

	require.Equal(e, "10.77.41.7", e.reportedAddress("routed", "default/office"))
	require.Contains(e, e.mustInPod("routed", "ip link show net1"), "02:00:5e:10:00:29")
	require.Contains(e, e.mustInPod("routed", "ip route get "+outsideAddress), "via "+officeRouter+" dev net1")
	e.waitReachable("routed", officeRouter)
}

// reportedAddress waits until the pod's network-status annotation has an address on a network.
func (e *T) reportedAddress(name, network string) (address string) {
	e.Helper()
	e.eventually("network status of "+name, func() string {
		pod := e.getPod(name)
		var statuses []struct {
			Name string
			IPs  []string
		}
		text := pod.Annotations[multus.NetworkStatusAnnotation]
		err := json.Unmarshal([]byte(text), &statuses)
		for _, status := range statuses {
			if status.Name == network && len(status.IPs) > 0 {
				address = status.IPs[0]
				return ""
			}
		}
		return fmt.Sprintf("%q: %v", text, err)
	})
	return address
}

// testServiceOnNetwork checks that CoreDNS gives one pod of a StatefulSet the other's address on the second network,
// while that address is reachable.
func (e *T) testServiceOnNetwork() {
	const name = "db-1.db.default.svc.cluster.local"
	dns, err := e.StartDNS(e.ctx, e.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(dns)
	awaitPing := func(text string) {
		e.waitForOutputOf("db-0", "ping -c 1 -W 2 "+name, text)
	}

	e.mustShell("kubectl create -f " + multusFiles + "statefulset.yaml")
	address := e.waitReadyEndpoints("db-0", "db-1")["db-1"]
	require.Equal(e, e.reportedAddress("db-1", "default/data"), address)
	node := e.podNode("db-1")
	require.NotEqual(e, e.podNode("db-0").Name(), node.Name())
	awaitPing("bytes from " + address + ":")

	setCarrier := func(up bool) {
		for _, pf := range []string{lab.Uplink, lab.Uplink2} {
			require.NoError(e, node.SetCarrier(e.ctx, pf, up))
		}
	}
	e.atEnd(func() { setCarrier(true) })
	setCarrier(false)
	e.waitReadyEndpoints("db-0")
	awaitPing("bad address")
	setCarrier(true)
	awaitPing("bytes from " + address + ":")
}

// waitReadyEndpoints waits until exactly these hosts of the Service db are ready, and returns their addresses.
func (e *T) waitReadyEndpoints(hosts ...string) (addresses map[string]string) {
	e.Helper()
	e.eventually(fmt.Sprint("the endpoints ", hosts), func() string {
		list, err := e.Client.DiscoveryV1().EndpointSlices(e.ns).List(e.ctx,
			metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=db"})
		require.NoError(e, err)
		addresses = map[string]string{}
		for _, slice := range list.Items {
			for _, endpoint := range slice.Endpoints {
				if ptr.Deref(endpoint.Conditions.Ready, true) {
					addresses[ptr.Deref(endpoint.Hostname, "")] = endpoint.Addresses[0]
				}
			}
		}
		if !slices.Equal(slices.Sorted(maps.Keys(addresses)), hosts) {
			return fmt.Sprintf("the ready ones are %v; events: %v", addresses, e.events(hosts[len(hosts)-1]))
		}
		return ""
	})
	return addresses
}

// TestMigratedPods checks details that pods of Multus depend on.
func TestMigratedPods(t *testing.T) {
	const (
		pods    = " -f " + multusFiles + "migrated-pods.yaml"
		convert = "kubectl ndev convert -f " + multusFiles + "migrated-networks.yaml" + pods
	)
	e := startOnRelease(t, "multusAnnotations.enabled=true")
	e.atEnd(func() { e.onNode(e.node, "ip link del lan0; ip link del lan1; ip netns del router") })
	// The router answers for the outside address only through a route, not through ARP.
	e.onNode(e.node, `set -e; ip netns add router
for i in 0 1; do ip link add lan$i up type veth peer port$i netns router; ip -n router link set port$i up; done
ip link add vlan20 up link lan0 type vlan id 20
ip netns exec router sh -ec 'ip link add tagged up link port0 type vlan id 20; ip address add 10.220.0.1/24 dev tagged
ip address add 10.228.0.1/24 dev port0; ip address add 10.226.0.254/24 dev port0
ip address add `+outsideAddress+` dev port1; echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore'
ip link set `+lab.Uplink+` up`)

	e.mustShell(convert + " | kubectl apply -f -")
	e.waitDevices(e.node.Name(), "macvlan-lan0", 1)

	warnings := e.retryShell("kubectl apply" + pods)
	require.Equal(e, 3, strings.Count(warnings, `the key "gateway" has no effect`), warnings)
	e.waitRunning("upf", "routed", "native")

	for _, c := range []struct{ name, pod, script, want string }{
		{"DeadGatewayKey", "upf", "ip route get " + outsideAddress, "dev eth0"},
		{"BoundWithSBR", "upf", "ping -c 2 -I net4 " + outsideAddress, "bytes from"},
		{"BoundWithPolicyRouting", "native", "ping -c 2 -I net1 " + outsideAddress, "bytes from"},
		{"VLANParent", "routed", "ping -c 2 10.220.0.1", "bytes from"},
		{"Sysctls", "routed", "cat /proc/sys/net/ipv6/conf/net[12]/accept_ra", `^1\n2\s*$`},
		{"EqualRoutes", "routed", "ip route | grep ^172.20", `dev net2.*\n.*dev net1`},
		{"OnlyDefaultRoute", "routed", "ip route | grep ^default", `^default via 10.226.0.254 dev net1\s*$`},
		{"OutsideTraffic", "routed", "ping -c 2 " + outsideAddress, "bytes from"},
		{"ClusterTraffic", "routed", "ip route get 10.96.0.10", "dev eth0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			out, _ := e.inPod(c.pod, c.script)
			require.Regexp(t, c.want, out)
		})
	}
	require.NotContains(e, strings.Join(append(e.events("upf"), e.events("routed")...), "\n"), "not found")
	e.mustShell("kubectl delete" + pods + "\n" + convert + " | kubectl delete --cascade=foreground -f -")
}
