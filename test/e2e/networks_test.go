// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

var networkResource = v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.NetworkResource)

// networkName prefixes the name of a network with the node's name, so that parallel tests do not collide.
func (e *T) networkName(name string) string { return e.node.Name() + "-" + name }

// network creates a network and deletes it when the test finishes.
func (e *T) network(name, spec string) {
	e.Helper()
	require.NoError(e, e.Apply(e.ctx, fmt.Appendf(nil, "apiVersion: %s\nkind: %s\nmetadata: {name: %s}\nspec: %s",
		v2alpha1.SchemeGroupVersion, v2alpha1.NetworkKind, e.networkName(name), strings.Join(strings.Fields(spec), " "))))
	e.atEnd(func() { e.deleteNetwork(name) })
}

func (e *T) deleteNetwork(name string) {
	e.Helper()
	_ = e.Dynamic.Resource(networkResource).Delete(e.ctx, e.networkName(name), metav1.DeleteOptions{})
}

// networkTemplate creates a claim template for one device of a class. In parameters, %q stands for the network's name.
func (e *T) networkTemplate(name, class, network, parameters string) {
	e.Helper()
	e.template(name, e.one(class), config(fmt.Sprintf(parameters, e.networkName(network))))
}

// TestNetworks joins pods to networks by name. The pods get the network's VLAN, priority, MTU and VF settings, and
// reach only pods in the same network. They keep their settings when the agent is killed and the network is deleted.
// Afterwards the settings of each VF are restored.
func TestNetworks(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.configure(n.Name(), sriovSpec())
	before := e.hostState(n).VFs
	e.mustShell("kubectl label --overwrite namespace " + e.ns + " e2e.example.com/tenant=" + n.Name())
	offered := devices(e.waitDevices(n.Name(), "sriov-pool", vfCount))
	e.class("vf", "sriov-pool")
	e.refuseVFSettings(before)
	e.network("storage", fmt.Sprintf(`{namespaceSelector: {matchLabels: {e2e.example.com/tenant: %s}}, pools: [sriov-pool], vlan: 1001, vlanPriority: 3,
		mtu: 1400, vf: {trust: true, spoofCheck: false, maxTxRate: 100}}`, n.Name()))
	e.network("backup", `{namespaceSelector: {}, vlan: 1002}`)
	e.networkTemplate("storage", "vf", "storage", `{"network": %q, "podIfName": "sriov0"}`)
	e.networkTemplate("backup", "vf", "backup", `{"network": %q, "podIfName": "sriov0"}`)
	pods := map[string]string{"a": "storage", "b": "storage", "c": "backup", "d": "backup"}
	for pod, network := range pods {
		e.pod(pod, n.Name(), network)
	}
	e.waitRunning("a", "b", "c", "d")
	for i, pod := range []string{"a", "b", "c", "d"} {
		e.addAddress(pod, fmt.Sprintf("10.77.1.%d", i+1))
	}
	e.waitReachable("a", "10.77.1.2")
	e.waitReachable("c", "10.77.1.4")
	e.requireUnreachable("a", "10.77.1.3")
	require.Equal(e, "1400", e.mustInPod("a", "cat /sys/class/net/sriov0/mtu"))
	require.Equal(e, "1500", e.mustInPod("c", "cat /sys/class/net/sriov0/mtu"))

	requireRecord := func(pod string, change func(*hostVF)) {
		e.Helper()
		vf := e.vfOf(pod, offered)
		want := before[vf]
		change(&want)
		require.Equal(e, want, e.hostState(n).VFs[vf], "VF of pod %s", pod)
	}
	inStorage := func(r *hostVF) {
		r.VLAN = 1001
		r.VLANQoS = 3
		r.Trust = true
		r.SpoofCheck = false
		r.MaxTxRate = 100
	}
	requireRecord("a", inStorage)
	requireRecord("c", func(r *hostVF) { r.VLAN = 1002 })

	vf := e.vfOf("a", offered)

	// Delete the network, kill the agent, and turn the VF's trust off while the agent is down.
	e.deleteNetwork("storage")
	e.killAgent(n)
	e.onNode(n, fmt.Sprintf("ip link set %s vf %d trust off", lab.Uplink, vf))
	e.startAgent(n)
	e.eventually("the VF's trust setting", func() string {
		return problemIf(!e.hostState(n).VFs[vf].Trust, "is not restored")
	})
	e.waitReachable("a", "10.77.1.2")
	requireRecord("a", inStorage)
	e.pod("late", n.Name(), "storage")
	e.deletePods("c", "d")
	e.waitForEvent("late", "network "+e.networkName("storage"), "there is no CiliumNetworkDriverNetwork of this name")
	e.deletePods("late")

	e.killAgent(n)
	e.startAgent(n)
	e.deletePods("a", "b")
	e.waitNoAllocations(n)
	require.Equal(e, before, e.hostState(n).VFs)
}

var addressResource = v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.AddressResource)

// addressObjects returns the addresses of one of the test's networks.
func (e *T) addressObjects(network string) []v2alpha1.CiliumNetworkDriverAddress {
	e.Helper()
	return e.addressesLabelled(v2alpha1.LabelNetwork + "=" + e.networkName(network))
}

func (e *T) addressesLabelled(selector string) []v2alpha1.CiliumNetworkDriverAddress {
	e.Helper()
	list, err := e.Dynamic.Resource(addressResource).List(e.ctx, metav1.ListOptions{LabelSelector: selector})
	require.NoError(e, err)
	var typed v2alpha1.CiliumNetworkDriverAddressList
	require.NoError(e, runtime.DefaultUnstructuredConverter.FromUnstructured(list.UnstructuredContent(), &typed))
	return typed.Items
}

// addressesOf returns the allocated addresses of one of the test's networks, by pod name. Each pod's IPv4 address comes
// first.
func (e *T) addressesOf(network string) map[string][]string {
	found := map[string][]string{}
	for _, address := range e.addressObjects(network) {
		pod := address.Spec.Pod.Name
		found[pod] = append(found[pod], address.Spec.Address)
		slices.SortFunc(found[pod], func(a, b string) int { return len(a) - len(b) })
	}
	return found
}

// waitNoAddresses waits until a network has no address objects. The agent deletes them after it has released the device.
func (e *T) waitNoAddresses(network string) {
	e.Helper()
	e.eventually("addresses of network "+network, func() string {
		left := e.addressesOf(network)
		return problemIf(len(left) > 0, fmt.Sprint("not released: ", left))
	})
}

// scriptPod creates a pod with a claim from the template. The pod's container runs the script first.
func (e *T) scriptPod(name, node, template, script string) {
	e.Helper()
	e.customPod(name, node, template, func(pod *corev1.Pod) {
		pod.Spec.Containers[0].Command = []string{"sh", "-c", script + "\nexec sleep 1000000"}
	})
}

// TestNetworkAddresses checks that pods on two nodes reach each other on their IPv4 and IPv6 addresses from IPAM,
// starting with the container's first command. Each address exists as an API object for as long as a device holds it,
// even while the agent is down.
func TestNetworkAddresses(t *testing.T) {
	e := daemonsOnNamespaces(t, 2)
	e.publishParents()
	e.network("lan", `{namespaceSelector: {},  subnets: [{cidr: 10.78.11.0/24, gateway: 10.78.11.1}, {cidr: '2001:db8:78::/64'}],
		routes: [{to: 10.99.0.0/16}]}`)
	e.networkTemplate("lan", "lan", "lan", `{"network": %q, "podIfName": "net1"}`)
	one, two := e.Nodes()[0], e.Nodes()[1]
	const first = "ip route > /tmp/routes; ip -o addr show dev net1 > /tmp/part; mv /tmp/part /tmp/first"
	e.scriptPod("a", one.Name(), "lan", first)
	e.waitRunning("a")
	addrs := e.addressesOf("lan")["a"]
	require.Len(e, addrs, 2, "%v", addrs)
	e.scriptPod("b", two.Name(), "lan", fmt.Sprintf("ping -c 1 -W 5 %s > /tmp/ping4 2>&1; ping -c 1 -W 5 %s > /tmp/ping6 2>&1", addrs[0], addrs[1]))
	e.waitRunning("b")
	seen := e.waitForFile("a", "/tmp/first")
	require.Contains(e, seen, addrs[0]+"/24")
	require.Contains(e, seen, addrs[1]+"/64")
	require.NotRegexp(e, regexp.QuoteMeta(addrs[1])+"/64 .*tentative", seen)
	require.Contains(e, e.mustInPod("a", "cat /tmp/routes"), "10.99.0.0/16 via 10.78.11.1 dev net1")
	require.Equal(e, "0", e.mustInPod("a", "cat /proc/sys/net/ipv6/conf/net1/accept_ra"))
	for _, file := range []string{"/tmp/ping4", "/tmp/ping6"} {
		e.waitForOutputOf("b", "cat "+file, " 0% packet loss")
	}
	e.waitForClaimIPs("a", addrs[0]+"/24", addrs[1]+"/64")

	// Delete the pod while the agent is down. Its addresses must stay allocated until the agent has released the
	// device.
	e.killAgent(one)
	e.deletePods("a")
	require.Equal(e, addrs, e.addressesOf("lan")["a"])
	e.startAgent(one)
	e.eventually("addresses of pod a", func() string {
		left := e.addressesOf("lan")["a"]
		return problemIf(len(left) > 0, fmt.Sprintf("are not released: %v", left))
	})
	e.deletePods("b")
	for _, n := range e.Nodes() {
		e.waitNoAllocations(n)
	}
	e.waitNoAddresses("lan")
}

// TestNetworkFull checks that a pod waits, with an event, while its network has no free address, and starts when an
// address is released. It also checks that a pod with two devices in one subnet replies through the device that
// received the request.
func TestNetworkFull(t *testing.T) {
	e := daemonsOnNamespaces(t, 1)
	n := e.node
	e.publishParents()
	e.network("small", `{namespaceSelector: {},  subnets: [{cidr: 10.78.12.0/24, ranges: [{from: 10.78.12.5, to: 10.78.12.7}]}], policyRouting: {}}`)
	e.networkTemplate("small", "lan", "small", `{"network": %q, "podIfName": "net1"}`)
	pair := e.request("net", "lan")
	pair.Exactly.Count = 2
	e.template("pair", []resourceapi.DeviceRequest{pair}, config(fmt.Sprintf(`{"network": %q}`, e.networkName("small"))))
	e.pod("pair", n.Name(), "pair")
	e.waitRunning("pair")
	e.pod("peer", n.Name(), "small")
	e.waitRunning("peer")
	all := e.addressesOf("small")
	require.Len(e, all["pair"], 2, "%v", all)
	require.Len(e, all["peer"], 1, "%v", all)

	// The peer pings both addresses, and each reply must leave through the interface that has the address.
	for _, ip := range all["pair"] {
		e.waitReachable("peer", ip)
		name := e.mustInPod("pair", fmt.Sprintf("ip -o addr show to %s/32 | cut -d' ' -f2", ip))
		require.Contains(e, e.mustInPod("pair", fmt.Sprintf("ip route get %s from %s", all["peer"][0], ip)), "dev "+name)
	}

	e.pod("waits", n.Name(), "small")
	e.waitForEvent("waits", "WaitsForAddress", "network "+e.networkName("small")+": no address is left in 10.78.12.0/24")
	e.deletePods("peer")
	e.waitRunning("waits")
	require.Equal(e, all["peer"], e.addressesOf("small")["waits"])
	e.deletePods("pair", "waits")
	e.waitNoAllocations(n)
	e.waitNoAddresses("small")
}

// TestJumboFrames runs the manual's storage network on two nodes whose PFs have an MTU of 9000. IPv4 and IPv6 pings of
// 8,900 bytes reach each of a pod's two NICs in a single frame, and the same NIC replies.
func TestJumboFrames(t *testing.T) {
	e := startOnAllNodes(t)
	e.ensureVFs()
	e.checkRestoredAtEnd()
	for _, n := range e.Nodes() {
		e.onNode(n, "ip link set "+lab.Uplink+" mtu 9000")
		e.atEnd(func() { e.onNode(n, "ip link set "+lab.Uplink+" mtu 1500") })
		e.configure(n.Name(), sriovSpec())
		e.waitDevices(n.Name(), "sriov-pool", vfCount)
	}
	e.class("vf", "sriov-pool")
	const vlan = 1100
	e.network("storage", fmt.Sprintf(`{namespaceSelector: {}, pools: [sriov-pool], vlan: %d, mtu: 9000, policyRouting: {},
		allowChosenMAC: true, subnets: [{cidr: 10.79.0.0/24, gateway: 10.79.0.1}, {cidr: '2001:db8:79::/64'}],
		routes: [{to: 10.79.128.0/17}], interface: {arpIgnore: 1, arpAnnounce: 2}}`, vlan))
	parameters := func(name string) string {
		return fmt.Sprintf(`{"network": %q, "podIfName": %q}`, e.networkName("storage"), name)
	}
	// The change of the MTU has reset the PF. Its idle VFs then refuse a MAC address until they are reset too.
	const targetMAC = "02:00:5e:10:00:09"
	e.template("target", e.one("vf"), config(parameters("stor0")), config(`{"mac": "`+targetMAC+`"}`))
	e.template("paths", []resourceapi.DeviceRequest{e.request("left", "vf"), e.request("right", "vf")},
		config(parameters("stor0"), "left"), config(parameters("stor1"), "right"))
	e.pod("target", e.Nodes()[0].Name(), "target")
	e.pod("client", e.Nodes()[1].Name(), "paths")
	e.waitRunning("target", "client")
	require.Equal(e, targetMAC, e.mustInPod("target", "cat /sys/class/net/stor0/address"))
	capture, err := e.CaptureUplinks()
	require.NoError(e, err)
	defer capture.Close()

	const payload, ipv4, ipv6 = 8900, 0x0800, 0x86dd
	for _, name := range []string{"stor0", "stor1"} {
		require.Equal(e, "9000", e.mustInPod("client", "cat /sys/class/net/"+name+"/mtu"))
		mac := e.mustInPod("client", "cat /sys/class/net/"+name+"/address")
		addrs := strings.Fields(e.mustInPod("client", "ip -o addr show dev "+name+" scope global | sed 's/.* inet6* //; s,/.*,,'"))
		require.Len(e, addrs, 2, "%v", addrs)
		for _, addr := range addrs {
			e.waitReachable("target", fmt.Sprintf("-s %d %s", payload, addr))
		}
		for etherType, header := range map[uint16]int{ipv4: 20 + 8, ipv6: 40 + 8} {
			for _, fromClient := range []bool{false, true} {
				ctx, cancel := context.WithTimeout(e.ctx, patience)
				_, err := capture.WaitFor(ctx, func(f lab.Frame) bool {
					from := f.Dst
					if fromClient {
						from = f.Src
					}
					// ping sets the Don't Fragment bit, but the kernel's reply does not.
					return from.String() == mac && f.EtherType == etherType && f.VLAN == vlan && len(f.Payload) == header+payload &&
						(etherType == ipv6 || fromClient || f.Payload[6]&0x40 != 0)
				})
				cancel()
				require.NoError(e, err, "no frame of %d bytes with EtherType %#x for %s (sent by the client: %t)", header+payload, etherType, name, fromClient)
			}
		}
	}
	e.deletePods("target", "client")
	for _, n := range e.Nodes() {
		e.waitNoAllocations(n)
	}
}

// refuseVFSettings checks that the agent changes no VF for a network whose settings the PF does not support.
func (e *T) refuseVFSettings(before []hostVF) {
	e.network("rates", `{namespaceSelector: {}, vlan: 1004, vf: {trust: true, minTxRate: 10}}`)
	e.network("wide", `{namespaceSelector: {}, mtu: 9000}`)
	for network, words := range map[string][]string{
		"wide":  {"mtu: 9000 is more than the MTU of its PF " + lab.Uplink + ", 1500"},
		"rates": {"set minTxRate 10 Mbit/s", "on PF " + lab.Uplink},
	} {
		e.networkTemplate(network, "vf", network, `{"network": %q}`)
		e.pod(network, e.node.Name(), network)
		e.waitForEvent(network, words...)
		require.Equal(e, before, e.hostState(e.node).VFs, network)
		e.deletePods(network)
	}
}
