// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

// TestIndependentNetworks takes away what the networks of running pods once depended on, and then reboots their node
// once.
func TestIndependentNetworks(t *testing.T) { chartOnNamespaces(t, 2).runIndependent(false) }

// TestIndependentNetworksWithVFs adds a network whose VFs another one has asked for.
func TestIndependentNetworksWithVFs(t *testing.T) {
	e := startOnRelease(t)
	for _, n := range e.nodes {
		e.removeVFs(n)
	}
	e.runIndependent(true)
}

// survivor is a network whose pods must return, after the older networks of its NIC are deleted.
type survivor struct {
	name, device string
	older        []string
}

func (e *T) runIndependent(withVFs bool) {
	e.needsKubernetes("1.36", "has no extended resources for DRA")
	const altName = "second-name"
	on := func(kind, nic, rest string) string { return fmt.Sprintf("{%s: {ifName: %s}, %s}", kind, nic, rest) }
	// A reboot removes the alternative name, and no udev rule of these nodes adds it again.
	addAltName := func(n *lab.Node) {
		e.onNode(n, "ip link show "+altName+" || ip link property add dev "+lab.Uplink2+" altname "+altName)
	}
	for _, n := range e.nodes {
		addAltName(n)
	}
	e.atEnd(func() {
		for _, n := range e.nodes {
			e.onNode(n, "ip link property del dev "+lab.Uplink2+" altname "+altName+" || true")
		}
	})
	survivors := []survivor{
		// The oldest network names the pool, and the next is a rival that has never worked.
		{"rival", on("macvlan", lab.Uplink, "otherIfNames: [nope0]"),
			[]string{on("macvlan", lab.Uplink, "pool: first"), on("ipvlan", lab.Uplink, "")}},
		// The oldest network names the device. This NIC also gets a written pool.
		{"spelled", on("macvlan", "nope0", "otherIfNames: ["+altName+"]"), []string{on("macvlan", lab.Uplink2, "")}},
	}
	if withVFs {
		survivors = append(survivors, survivor{"vf", on("sriov", lab.Uplink, ""),
			[]string{"{sriov: {ifName: " + lab.Uplink + ", vfCount: 4}}"}})
	}
	apply := func(name, device string, subnet int) {
		e.mustShell(applying(fmt.Sprintf(`apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: %s}
spec: {device: %s, deviceClass: {podIfName: own}, namespaceSelector: {}, subnets: [{cidr: 10.93.%d.0/24}]}
`, name, device, subnet)))
	}
	var pods []string
	start := func(network, name string, n *lab.Node) {
		pods = append(pods, name)
		e.limitPod(name, network+": 1", "nodeSelector: {kubernetes.io/hostname: "+n.Name()+"}", "")
	}
	for i, s := range survivors {
		for j, device := range s.older { // Within one second, the order of the names is that of age.
			apply(fmt.Sprintf("a%d-%s", j, s.name), device, 100+10*i+j)
		}
		apply(s.name, s.device, i)
	}
	for _, s := range survivors {
		e.mustShell("kubectl wait --timeout=4m --for=jsonpath='{.status.servingNodes}'=2 ndnet/" + s.name +
			"\nkubectl wait --timeout=1m --for=condition=ClassReady ndnet/" + s.name)
		start(s.name, s.name+"-peer", e.nodes[0])
		start(s.name, s.name, e.nodes[1])
	}
	ping := func(pod string, subnet int) {
		var address string
		e.eventually("the address of "+pod, func() string {
			out, _ := e.inPod(pod, "ip -4 -o address show own")
			_, rest, found := strings.Cut(out, fmt.Sprintf("inet 10.93.%d.", subnet))
			host, _, _ := strings.Cut(rest, "/")
			address = fmt.Sprintf("10.93.%d.%s", subnet, host)
			return problemIf(!found, out)
		})
		e.waitReachable(survivors[subnet].name+"-peer", address)
	}
	e.waitRunning(pods...)
	held := e.mustShell(`kubectl get resourceclaims -o jsonpath='{range ..results[*]}{.pool}/{.device} {end}'`)
	require.Contains(e, held, "/first/macvlan-"+lab.Uplink)
	require.Contains(e, held, "/macvlan-"+lab.Uplink2+"/macvlan-"+lab.Uplink2)

	for _, s := range survivors {
		e.mustShell("kubectl delete ndnet a0-" + s.name)
	}
	e.mustShell(applying(`apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverClusterConfig
metadata: {name: written}
spec: {spec: {pools: [{name: written, filter: {deviceManagers: [macvlan], parentIfNames: [` + lab.Uplink2 + `]}}]}}
`))
	for _, n := range e.nodes {
		e.waitForOutput("kubectl get ndnc "+n.Name()+" -o jsonpath='{.status.wishes}'", `"pool":"written"`, "which excludes ipvlan")
	}
	start("spelled", "later", e.nodes[1])
	e.waitRunning("later")

	e.rebootWithChart(e.nodes[1])
	addAltName(e.nodes[1])
	for i, s := range survivors {
		ping(s.name, i)
	}
	ping("later", 1)
	e.waitForOutput(`kubectl get ndnet rival spelled -o jsonpath='{range .items[*]}{.status.servingNodes} {end}'`, "2 2")

	e.deletePods(pods...)
	e.mustShell("kubectl delete ndnet,ndcc --all")
	e.waitNoNetworks()
}
