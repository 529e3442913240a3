// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/deviceattribute"

	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/otherdriver"
)

// railAddresses holds the IPv4 and the IPv6 address that a pod must get, by node and rail.
type railAddresses map[string][2][]netip.Prefix

// TestRails runs examples/rails.yaml on two nodes whose PFs are cabled to FRR routers. The rails are not connected
// to each other, so a reply proves that both packets took the right rail. Each pod has the name of its node.
func TestRails(t *testing.T) {
	e := startOnRelease(t)

	e.mustShell("kubectl apply -f examples/rails.yaml")
	addresses := e.awaitRailAddresses()
	e.startRails(addresses)
	e.runEach([]step{
		{"traffic", func(e *T) { e.testRailTraffic(addresses) }},
		{"aligned", func(e *T) { e.testAlignedRails(addresses) }},
		{"prefix of the PF", (*T).testPrefixOfPF},
	})
}

func (e *T) testRailTraffic(addresses railAddresses) {
	e.atEnd(func() { e.deletePodsAndWaitForRelease("node1", "node2") })
	e.pod("node1", "node1", "rails")
	e.pod("node2", "node2", "rails")
	e.waitRunning("node1", "node2")
	e.requireRailTraffic(addresses)
	e.deleteAgent(e.node)
	e.requireRailTraffic(addresses)
}

// awaitRailAddresses reads the nodes' prefixes with kubectl, as the administrator of the switches does.
func (e *T) awaitRailAddresses() railAddresses {
	addresses := railAddresses{}
	for _, n := range e.nodes {
		var prefixes []string
		e.eventually("prefixes of "+n.Name(), func() string {
			out := e.mustShell("kubectl get ndprefix --ignore-not-found -o jsonpath='{.status.assigned[*]}' rails." + n.Name())
			prefixes = strings.Fields(out)
			return problemIf(len(prefixes) != 4, "the node has: "+out)
		})
		var own [2][]netip.Prefix
		for i, text := range prefixes {
			prefix := netip.MustParsePrefix(text)
			own[i/2] = append(own[i/2], netip.PrefixFrom(prefix.Addr().Next(), prefix.Bits()))
		}
		addresses[n.Name()] = own
	}
	return addresses
}

func (e *T) startRails(addresses railAddresses) {
	for rail, pf := range []string{lab.Uplink, lab.Uplink2} {
		var ports [2]lab.RailPort
		for i, n := range e.nodes {
			own := addresses[n.Name()][rail]
			ports[i] = lab.RailPort{Node: n, Gateways: []netip.Prefix{own[0].Masked(), own[1].Masked()}}
		}
		e.startRail(pf, ports)
	}
}

// startRail cables a PF of both nodes to routers until the test finishes.
func (e *T) startRail(pf string, ports [2]lab.RailPort) {
	routers, err := e.StartRail(pf, ports)
	require.NoError(e, err)
	e.atEnd(func() {
		if e.Failed() {
			e.Log(routers.Log())
		}
		assert.NoError(e, routers.Stop())
	})
}

func (e *T) requireRailTraffic(addresses railAddresses) {
	e.Log(e.mustInPod("node1", "ip address; ip rule; ip route"))
	for rail, own := range addresses["node1"] {
		for family, address := range own {
			peer := addresses["node2"][rail][family].Addr()
			require.Contains(e, e.mustInPod("node1", fmt.Sprint("ip address show rail", rail)), address.String())
			e.waitReachable("node1", peer.String())
			e.waitReachable("node2", fmt.Sprintf("-I %s %s", peer, address.Addr()))
		}
	}
	e.requireUnreachable("node1", "-I rail0 "+addresses["node2"][1][0].Addr().String())
}

// testPrefixOfPF also checks the rail's own VLAN and interface name.
func (e *T) testPrefixOfPF() {
	e.network("pf", `{namespaceSelector: {}, rails: [{pool: rail0, vlan: 1001, podIfName: roce0}],
  subnets: [{cidr: 10.77.22.0/24, pool: rail0, perNode: {source: Parent}}]}`)
	e.onNode(e.node, "ip address add 10.77.22.5/30 dev "+lab.Uplink)
	e.atEnd(func() { e.onNode(e.node, "ip address del 10.77.22.5/30 dev "+lab.Uplink) })
	e.class("rail0", "rail0")
	e.networkTemplate("pf", "rail0", "pf", `{"network": %q}`)
	e.pod("pf", e.node.Name(), "pf")
	e.waitRunning("pf")
	require.Contains(e, e.mustInPod("pf", "ip address show roce0"), "10.77.22.6/30")
	require.Equal(e, 1001, e.vlanOf(e.node, 0))
	require.Contains(e, e.mustShell("kubectl get ndprefix"), "10.77.22.4/30")
}

// gpuDriverEnv makes the test binary run as gpuDriver. Its value is the name of the node.
const gpuDriverEnv = "NETWORKDRIVER_E2E_GPU_DRIVER"

// gpuDriver returns a DRA driver with two devices. The second shares a PCIe root complex with the lab's NICs, and the
// first only with a second PF that has its own root.
func gpuDriver() otherdriver.Driver {
	at := func(name, root string) resourceapi.Device {
		return resourceapi.Device{Name: name, Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
			deviceattribute.StandardDeviceAttributePCIeRoot: {StringValue: &root},
		}}
	}
	return otherdriver.Driver{Name: "gpu.example.com", Devices: []resourceapi.Device{at("far", "pci0000:80"), at("near", "pci0000:00")}}
}

// TestAligned runs examples/aligned.yaml. The first pod gets the GPU that shares a PCIe root with its VF. The
// second pod stays pending, although both drivers still have free devices.
func TestAligned(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	e.startGPUDriver()
	e.atEnd(func() {
		e.deletePods("second", "first")
		e.waitNoAllocations(n)
		e.mustShell("kubectl delete -f examples/deviceclasses.yaml")
	})
	e.mustShell("kubectl apply -n " + e.ns + " -f examples/deviceclasses.yaml -f examples/aligned.yaml")
	e.configure(n.Name(), sriovSpec())
	offered := devices(e.waitDevices(n.Name(), "sriov-pool", vfCount))

	e.pod("first", n.Name(), "gpu-and-nic")
	e.waitRunning("first")
	require.Equal(e, "near", e.claimOf("first").Status.Allocation.Devices.Results[0].Device)
	require.Empty(e, e.interfaceProblem("first", "rail0"))
	require.Equal(e, 1001, e.vlanOf(n, e.vfOf("first", offered)))
	e.pod("second", n.Name(), "gpu-and-nic")
	e.waitForEvent("second", "cannot allocate all claims")
}

// startGPUDriver runs gpuDriver on the test's node, with a DeviceClass of the same name.
func (e *T) startGPUDriver() {
	n := e.node
	gpu := gpuDriver().Name
	program, err := os.Executable()
	require.NoError(e, err)
	require.NoError(e, e.ShareProgram(program, gpu))
	require.NoError(e, n.StartDaemon(e.ctx, lab.Daemon{Name: gpu, Args: []string{path.Join(lab.ShareDir, gpu)}, Env: []string{gpuDriverEnv + "=" + n.Name()}}))
	e.atEnd(func() {
		_, err := n.Kill(e.ctx, gpu)
		require.NoError(e, err)
		e.onNode(n, "rm -rf /var/lib/kubelet/plugins*/"+gpu+"*")
		e.mustShell("kubectl delete deviceclass " + gpu + "; kubectl delete resourceslices --field-selector spec.driver=" + gpu)
	})
	require.NoError(e, e.Apply(e.ctx, []byte(`apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: `+gpu+`}
spec: {selectors: [{cel: {expression: 'device.driver == "`+gpu+`"'}}]}`)))
}

// testAlignedRails gives each of two pods a certain GPU. Their claims name the same class and network for the NIC.
func (e *T) testAlignedRails(addresses railAddresses) {
	e.startGPUDriver()
	e.atEnd(func() { e.deletePodsAndWaitForRelease("gpu0", "gpu1") })
	// The second rail comes first, so that the scheduler has to pass over the first free NIC.
	for _, rail := range []int{1, 0} {
		pod := fmt.Sprint("gpu", rail)
		require.NoError(e, e.Apply(e.ctx, fmt.Appendf(nil, alignedTemplate, pod, []string{"00", "80"}[rail])))
		e.pod(pod, "", pod)
		e.waitRunning(pod)
		address := addresses[e.node.Name()][rail][0]
		require.Contains(e, e.mustInPod(pod, fmt.Sprint("ip address show rail", rail)), address.String())
		e.waitReachable(pod, address.Addr().Prev().String())
	}
}

const alignedTemplate = `apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: %s, namespace: default}
spec:
  spec:
    devices:
      requests:
      - name: gpu
        exactly:
          deviceClassName: gpu.example.com
          selectors: [{cel: {expression: 'device.attributes["resource.kubernetes.io"].pcieRoot == "pci0000:%s"'}}]
      - {name: nic, exactly: {deviceClassName: rails.networkdriver.cilium.io}}
      constraints: [{matchAttribute: resource.kubernetes.io/pcieRoot}]
`
