// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

// waitForFile waits until the pod's container has written the file, and returns its content. A running container may
// not have got that far yet. The container must rename the file into place when it is complete.
func (e *T) waitForFile(pod, file string) string {
	e.Helper()
	e.waitInPod(pod, "test -e "+file)
	return e.mustInPod(pod, "cat "+file)
}

// waitForClaimIPs waits until the status of the pod's claim lists the addresses.
func (e *T) waitForClaimIPs(pod string, ips ...string) {
	e.Helper()
	e.eventually("claim of pod "+pod, func() string {
		status := e.claimOf(pod).Status.Devices
		return problemIf(!slices.ContainsFunc(status, func(d resourceapi.AllocatedDeviceStatus) bool {
			return d.NetworkData != nil && sets.New(d.NetworkData.IPs...).HasAll(ips...)
		}), fmt.Sprintf("want %v in %+v", ips, status))
	})
}

// TestInlineAddresses checks inline IP configuration: a claim without a network sets the addresses and routes of its
// interface. They exist when the pod's first container starts, and they carry traffic. The same holds when the sandbox
// is recreated after an agent restart.
func TestInlineAddresses(t *testing.T) {
	e := daemonsOnNamespaces(t, 1)
	n := e.node
	e.publishParents()
	const inline = `{ "podIfName": "net1", "addresses": ["10.78.21.%[1]d/24", "2001:db8:78:21::%[1]d/64"], "routes": [
		{"to": "10.98.0.0/16", "via": "10.78.21.254"}, {"to": "2001:db8:98::/48", "via": "fe80::1", "metric": 7}]}`
	e.template("one", e.one("lan"), config(fmt.Sprintf(inline, 1)))
	e.template("two", e.one("lan"), config(fmt.Sprintf(inline, 2)))
	e.template("clash", e.one("lan"), config(`{"podIfName": "net1", "addresses": ["10.78.23.1/24"], "routes": [{"to": "0.0.0.0/0", "via": "10.78.23.254"}]}`))
	for _, pod := range []string{"one", "two"} {
		e.customPod(pod, n.Name(), pod, func(pod *corev1.Pod) {
			pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
			pod.Spec.Containers[0].Command = []string{"sh", "-c", "(ip -o addr; ip route; ip -6 route) > /tmp/part; mv /tmp/part /tmp/start; exec sleep 1000000"}
		})
	}
	e.waitRunning("one", "two")
	// had checks the addresses and routes that the container's first command saw.
	had := func(pod string, all ...string) {
		e.Helper()
		seen := strings.Join(strings.Fields(e.waitForFile(pod, "/tmp/start")), " ")
		for _, want := range all {
			require.Contains(e, seen, want)
		}
	}
	ofOne := []string{"net1 inet 10.78.21.1/24", "net1 inet6 2001:db8:78:21::1/64", "10.98.0.0/16 via 10.78.21.254 dev net1",
		"2001:db8:98::/48 via fe80::1 dev net1 metric 7"}
	had("one", ofOne...)

	e.waitReachable("one", "10.78.21.2")
	e.waitReachable("two", "2001:db8:78:21::1")
	require.Equal(e, "0", e.mustInPod("one", "cat /proc/sys/net/ipv6/conf/net1/accept_ra"))
	e.waitForClaimIPs("one", "10.78.21.1/24", "2001:db8:78:21::1/64")

	// Restart the agent, then kill a sandbox.
	e.killAgent(n)
	e.startAgent(n)
	e.replaceSandbox("one")
	had("one", ofOne...)
	e.waitReachable("two", "10.78.21.1")

	// The agent refuses a route that the pod network already provides. The event names the route.
	e.pod("clash", n.Name(), "clash")
	e.waitForEvent("clash", "route to 0.0.0.0/0: the pod has one already")
}

// TestStaticAddresses checks that a claim gets the static IP that it requests from its network. A second claim for the
// same address waits, gets an event that names the holder, and receives the address when the holder is deleted.
func TestStaticAddresses(t *testing.T) {
	e := daemonsOnNamespaces(t, 1)
	n := e.node
	networkOnly := parentPool("lan", lab.Uplink, lab.Uplink2)
	networkOnly.Claims = v2alpha1.ClaimsNetworkOnly
	e.publishParents(networkOnly)
	e.network("static", `{namespaceSelector: {}, pools: [lan], subnets: [{cidr: 10.78.24.0/24, gateway: 10.78.24.1}, {cidr: '2001:db8:78:24::/64'}]}`)

	e.networkTemplate("first", "lan", "static", `{"network": %q, "podIfName": "net1", "addresses": ["10.78.24.10"]}`)
	e.networkTemplate("peer", "lan", "static", `{"network": %q, "podIfName": "net1", "addresses": ["2001:db8:78:24::20", "10.78.24.20"]}`)
	e.pod("first", n.Name(), "first")
	e.pod("peer", n.Name(), "peer")
	e.waitRunning("first", "peer")
	all := e.addressesOf("static")
	require.Len(e, all["first"], 2, "IPAM must allocate the address of the other family: %v", all)
	require.Equal(e, "10.78.24.10", all["first"][0])
	require.Equal(e, []string{"10.78.24.20", "2001:db8:78:24::20"}, all["peer"])
	e.waitReachable("first", "10.78.24.20")
	e.waitReachable("first", "2001:db8:78:24::20")
	e.waitForClaimIPs("first", "10.78.24.10/24", all["first"][1]+"/64")

	e.pod("second", n.Name(), "first")

	e.waitForEvent("second", "address 10.78.24.10 is taken by pod "+e.ns+"/first (claim first-", ") on node "+n.Name())
	e.deletePods("first")
	e.waitRunning("second")
	require.Equal(e, "10.78.24.10", e.addressesOf("static")["second"][0])
	e.waitReachable("peer", "10.78.24.10")
	e.deletePods("second", "peer")
	e.waitNoAllocations(n)
	e.waitNoAddresses("static")
}

// TestSharedSubnet checks two networks with separate ranges of one subnet, in which the node has addresses too. A pod
// gets the only address that is left, or a static IP outside the ranges, and the kernel has its on-link routes.
func TestSharedSubnet(t *testing.T) {
	e := daemonsOnNamespaces(t, 1)
	n := e.node
	e.publishParents()
	e.onNode(n, "for i in $(seq 2 29); do ip address add 10.78.60.$i/32 dev lo; done")

	e.network("first", `{namespaceSelector: {}, subnets: [
		{cidr: 10.78.60.0/24, ranges: [{from: 10.78.60.2, to: 10.78.60.30}]},
		{cidr: 'FD75:0:0:1::/64', gateway: 'FE80::1'}],
		routes: [{to: 'fd80::/16'}, {to: 224.0.0.0/4}, {to: 198.51.100.0/24, via: 169.254.7.1}]}`)
	e.network("second", `{namespaceSelector: {}, subnets: [
		{cidr: 10.78.60.0/24, exclude: [10.78.60.1-10.78.60.39, 10.78.60.41-10.78.60.254]}]}`)
	e.networkTemplate("dynamic", "lan", "first", `{"network": %q, "podIfName": "net1"}`)
	e.networkTemplate("static", "lan", "first", `{"network": %q, "podIfName": "net1", "addresses": ["10.78.60.200"]}`)
	e.networkTemplate("other", "lan", "second", `{"network": %q, "podIfName": "net1"}`)
	for _, pod := range []string{"dynamic", "static", "other"} {
		e.pod(pod, n.Name(), pod)
	}
	e.waitRunning("dynamic", "static", "other")
	e.waitForClaimIPs("dynamic", "10.78.60.30/24")
	e.waitForClaimIPs("static", "10.78.60.200/24")
	e.waitForClaimIPs("other", "10.78.60.40/24")
	routes := e.mustInPod("dynamic", "ip route; ip -6 route")
	for _, want := range []string{
		"fd80::/16 via fe80::1 dev net1", "224.0.0.0/4 dev net1", "198.51.100.0/24 via 169.254.7.1 dev net1",
	} {
		require.Contains(e, routes, want)
	}
}

// statefulSet creates a StatefulSet with one replica and a claim from the template.
func (e *T) statefulSet(name, template string) {
	e.Helper()
	pod := e.podObject("", "")
	pod.Labels = map[string]string{"app": name}
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "net", ResourceClaimTemplateName: &template}}
	pod.Spec.Containers[0].Resources.Claims = []corev1.ResourceClaim{{Name: "net"}}
	_, err := e.Client.AppsV1().StatefulSets(e.ns).Create(e.ctx, &appsv1.StatefulSet{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: appsv1.StatefulSetSpec{
			Replicas: ptr.To[int32](1), Selector: &metav1.LabelSelector{MatchLabels: pod.Labels},
			Template: corev1.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec},
		},
	}, metav1.CreateOptions{})
	require.NoError(e, err)

}

// movePod deletes the StatefulSet's pod and waits until its replacement is scheduled to the given node.
func (e *T) movePod(pod string, to *lab.Node, options metav1.DeleteOptions) {
	e.Helper()
	require.NoError(e, e.Client.CoreV1().Pods(e.ns).Delete(e.ctx, pod, options))
	e.eventually("the next pod "+pod, func() string {
		next, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, pod, metav1.GetOptions{})
		return problemIf(err != nil || next.Spec.NodeName != to.Name(), fmt.Sprintf("is not on %s: %v", to.Name(), err))
	})
}

// addressNodes returns the state and the node of each address of the network.
func (e *T) addressNodes(network string) map[string]string {
	found := map[string]string{}
	for _, address := range e.addressObjects(network) {
		found[address.Spec.Address] = address.Spec.State + " " + address.Spec.Node
	}
	return found
}

// TestNetworkReuse moves a StatefulSet's pod to the other node. The pod keeps its addresses, and its peer reaches it
// immediately. Then that node is disconnected and the pod is force-deleted. The replacement waits with an event that
// names the node and the claim, so no address is used twice. The addresses move to the replacement when the node is
// tainted out-of-service.
func TestNetworkReuse(t *testing.T) {
	e := daemonsOnNamespaces(t, 2)
	e.publishParents(parentPool("lan", lab.Uplink))
	one, two := e.Nodes()[0], e.Nodes()[1]
	require.NoError(e, e.StartOperator(e.ctx, one, "--network-driver-address-grace-period=5s"))

	e.network("db", `{namespaceSelector: {},  subnets: [{cidr: 10.78.13.0/24}, {cidr: '2001:db8:7813::/64'}], addressReuse: {mode: PodName}}`)
	e.networkTemplate("db", "lan", "db", `{"network": %q, "podIfName": "net1"}`)

	e.pod("peer", one.Name(), "db")
	e.waitRunning("peer")
	e.scheduleOnlyOn(one.Name())
	e.statefulSet("db", "db")
	e.waitRunning("db-0")
	addrs := e.addressesOf("db")["db-0"]
	require.Len(e, addrs, 2, "%v", addrs)
	e.waitReachable("peer", addrs[0])
	e.waitReachable("peer", addrs[1])
	// differ returns an empty string if the peer's addresses are in use on the first node, and the addresses of
	// db-0 have the given state on n. Otherwise it returns the difference.
	differ := func(state string, n *lab.Node) string {
		want := map[string]string{addrs[0]: state + " " + n.Name(), addrs[1]: state + " " + n.Name()}
		for _, addr := range e.addressesOf("db")["peer"] {
			want[addr] = "InUse " + one.Name()
		}
		return cmp.Diff(want, e.addressNodes("db"))
	}
	require.Empty(e, differ("InUse", one))

	// Move the pod to the second node. It keeps its MAC address, so the peer's neighbor table stays valid.
	const readMAC = "cat /sys/class/net/net1/address"
	mac := e.mustInPod("db-0", readMAC)
	e.scheduleOnlyOn(two.Name())
	e.movePod("db-0", two, metav1.DeleteOptions{})
	e.waitRunning("db-0")
	running := time.Now()
	require.Equal(e, mac, e.mustInPod("db-0", readMAC))
	e.waitReachable("peer", addrs[0])
	e.Logf("the peer reached the pod %s after the pod was Running", time.Since(running).Round(time.Millisecond))
	e.waitReachable("peer", addrs[1])
	require.Empty(e, differ("InUse", two))

	// Disconnect the pod's node.
	reconnect := e.disconnectFromAPI(two)
	require.NoError(e, two.SetCarrier(e.ctx, lab.Uplink, false))

	former := e.claimOf("db-0").Name
	e.scheduleOnlyOn(one.Name())
	e.movePod("db-0", one, metav1.DeleteOptions{GracePeriodSeconds: ptr.To[int64](0)})
	e.waitForEvent("db-0", "WaitsForAddress", "address "+addrs[0]+" is reserved for the pod and is not released yet", "node "+two.Name(), "claim "+e.ns+"/"+former)
	require.Empty(e, differ("InUse", two))

	// Mark the node as out of service. The addresses move to the replacement pod.
	taint := "kubectl taint node " + two.Name() + " " + corev1.TaintNodeOutOfService + "=nodeshutdown:NoExecute"
	e.mustShell(taint)
	e.waitRunning("db-0")
	require.Empty(e, differ("InUse", one))
	e.waitReachable("peer", addrs[0])

	// Reconnect the node. Its agent releases the device, but not the addresses that have moved.
	reconnect()
	require.NoError(e, two.SetCarrier(e.ctx, lab.Uplink, true))
	e.mustShell(taint + "-")
	e.waitNoAllocations(two)
	require.Empty(e, differ("InUse", one))
	e.waitReachable("peer", addrs[0])

	// Retained addresses outlive their network, which a restore may bring back.
	e.mustShell("kubectl delete statefulset db")
	e.eventually("addresses of db-0", func() string { return differ("Released", one) })
	e.deletePods("peer")
	e.waitNoAllocations(one)
	e.deleteNetwork("db")
	require.Contains(e, e.mustShell("kubectl get ndaddr -o json"), addrs[0])
}
