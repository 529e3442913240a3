// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"os"
	"path"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/deviceattribute"

	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/otherdriver"
)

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

// TestLongAligned runs examples/aligned.yaml. The first pod gets the GPU that shares a PCIe root with its VF. The
// second pod stays pending, although both drivers still have free devices.
func TestLongAligned(t *testing.T) {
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
	n, gpu := e.node, gpuDriver().Name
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
      - {name: nic, exactly: {deviceClassName: rails}}
      constraints: [{matchAttribute: resource.kubernetes.io/pcieRoot}]
`
