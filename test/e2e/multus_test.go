// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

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

	"github.com/cilium/networkdriver/internal/multus"
	"github.com/cilium/networkdriver/test/docs"
	"github.com/cilium/networkdriver/test/lab"
)

const (
	multusFiles = "test/e2e/testdata/multus/"
	multusCRDs  = "pkg/ndev/testdata/multus-crds.yaml"
	// officeRouter is an address of the second node.
	officeRouter = "10.77.41.1"
)

// TestLongMultus follows the migration guide in a cluster that has the objects of Multus, but not Multus itself.
func TestLongMultus(t *testing.T) {
	e := startWithoutDriver(t)
	e.atEnd(func() {
		e.mustShell(`rm -f converted.yaml
kubectl delete --ignore-not-found -f ` + multusFiles + `statefulset.yaml -f ` + multusCRDs + `
kubectl delete pods --all --timeout=2m
kubectl wait ndnc --all --for=jsonpath='{.status.allocatedDevices}'=0 --timeout=1m || true
kubectl delete ndcc --all`)
		for _, n := range e.nodes {
			e.waitDevices(n.Name(), "igb-vfs", 0)
			e.removeVFs(n)
			e.onNode(n, "echo 0 > /sys/class/net/"+lab.Uplink2+"/device/sriov_numvfs")
		}
		e.onNode(e.nodes[1], "ip address delete "+officeRouter+"/24 dev "+sharedParent+" || true")
	})
	e.onNode(e.node, "modprobe bonding max_bonds=0")
	e.onNode(e.nodes[1], "ip link set "+sharedParent+" up && ip address add "+officeRouter+"/24 dev "+sharedParent)
	// The bond's pod stays Pending without a device plugin, but it tells the converter the bond's members.
	e.mustShell(`helm install network-driver ./install/helm/cilium-network-driver -n kube-system \
  --set networkDriver.enabled=true --set 'clusterCIDRs={10.88.0.0/24,10.244.0.0/16,10.96.0.0/12}'
kubectl create -f ` + multusCRDs + `
kubectl wait --for=condition=Established --timeout=1m crd --all
kubectl create -f ` + multusFiles + `networks.yaml
kubectl create -l converted-with-pod -f ` + multusFiles + `pods.yaml` + rolledOut)

	e.followMigrationGuide()
	e.runSteps([]step{{"Pods", (*T).testAnnotatedPods}})
	e.deletePodsAndWaitForRelease("single", "bonded", "routed")
	e.runSteps([]step{{"Service", (*T).testServiceOnNetwork}})
}

func (e *T) followMigrationGuide() {
	blocks, err := docs.Blocks(repository)
	require.NoError(e, err)
	for _, b := range blocks {
		if b.File == "Documentation/multus.md" && b.Lang == docs.Shell {
			e.Logf("%s:\n%s", b, e.mustShell(b.Text))
		}
	}
	for _, n := range e.nodes {
		e.waitDevices(n.Name(), "igb-vfs", 2)
	}
	e.eventually("the webhook", func() string {
		out, err := e.Shell(e.ctx, repository, "kubectl replace --force -f "+multusFiles+"pods.yaml", nil)
		if err != nil {
			return out
		}
		return ""
	})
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
		pod, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, name, metav1.GetOptions{})
		require.NoError(e, err)
		var statuses []struct {
			Name string
			IPs  []string
		}
		text := pod.Annotations[multus.NetworkStatusAnnotation]
		err = json.Unmarshal([]byte(text), &statuses)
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
	dns, err := cluster.StartDNS(e.ctx, e.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(dns)
	awaitPing := func(text string) {
		e.eventually("the ping of "+name, func() string {
			if out, _ := e.inPod("db-0", "ping -c 1 -W 2 "+name+" 2>&1"); !strings.Contains(out, text) {
				return fmt.Sprintf("%q lacks %q", out, text)
			}
			return ""
		})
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
