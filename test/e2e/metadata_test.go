// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/dynamic-resource-allocation/api/metadata/v1beta1"

	"github.com/cilium/networkdriver/test/lab"
)

// attributesDir is the directory in which containers find the metadata files of their devices.
const attributesDir = "/var/run/kubernetes.io/dra-device-attributes/"

// copiesMetadata makes the pod's container save a copy of its device metadata file when it starts.
func copiesMetadata(path string) func(*corev1.Pod) {
	return func(pod *corev1.Pod) {
		pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
		pod.Spec.Containers[0].Command = []string{"sh", "-c", "cat " + path + " > /tmp/part; mv /tmp/part /tmp/read; exec sleep 1000000"}
	}
}

// metadataAtStart returns the device metadata that the pod's container read when it started.
func (e *T) metadataAtStart(pod string) *v1beta1.DeviceMetadata {
	e.Helper()
	m := &v1beta1.DeviceMetadata{}
	out := e.waitForFile(pod, "/tmp/read")
	require.NoError(e, json.Unmarshal([]byte(out), m), out)
	require.Equal(e, v1beta1.SchemeGroupVersion.String(), m.APIVersion)
	return m
}

// requireMetadata checks that the metadata that the pod read matches the ResourceSlice and the claim status of its only
// device, and has the given MTU and VLAN.
func (e *T) requireMetadata(pod string, claim *resourceapi.ResourceClaim, offered map[string]resourceapi.Device, mtu, vlan int64) {
	e.Helper()
	m := e.metadataAtStart(pod)
	require.Equal(e, claim.UID, m.UID)
	require.Len(e, m.Requests, 1)
	require.Len(e, m.Requests[0].Devices, 1)
	read := m.Requests[0].Devices[0]
	result := claim.Status.Allocation.Devices.Results[0]
	require.Equal(e, result.Request, m.Requests[0].Name)
	require.Equal(e, []string{result.Driver, result.Pool, result.Device}, []string{read.Driver, read.Pool, read.Name})

	want := map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"podMTU": {IntValue: &mtu}, "vlan": {IntValue: &vlan}}
	for name, value := range offered[result.Device].Attributes {
		want[name] = value
	}
	require.Equal(e, want, read.Attributes)
	require.Len(e, claim.Status.Devices, 1)
	require.NotEmpty(e, read.NetworkData.IPs)
	require.Equal(e, claim.Status.Devices[0].NetworkData, read.NetworkData)
}

// waitNoMetadata waits until no metadata file and no metadata CDI spec remains on the node.
func (e *T) waitNoMetadata(n *lab.Node) {
	e.Helper()
	e.eventually("metadata on "+n.Name(), func() string {
		return e.onNode(n, fmt.Sprintf("ls -d /var/lib/kubelet/plugins/%[1]s/dra-device-metadata/*/ /var/run/cdi/%[1]s_metadata_* 2>/dev/null || true", driverName))
	})
}

// TestMetadata reads the device metadata file as the container's first command. The file must match the ResourceSlice
// and the claim status on the first start, in a recreated sandbox (also if the agent was down), and after a container
// restart. The VF keeps its VLAN, name and MAC address throughout, and the file is removed with the pod. A second pod
// requests an extended resource instead of a claim.
func TestMetadata(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	idle := e.hostState(n)
	e.configure(n.Name(), sriovPools(vfPool("first", 0), vfPool("second", 1)))
	offered := devices(e.waitDevices(n.Name(), "first", 1))
	e.class("first", "first")
	e.network("lan", `{namespaceSelector: {}, vlan: 1001, mtu: 1400, subnets: [{cidr: 10.78.1.0/24}]}`)
	e.networkTemplate("lan", "first", "lan", `{"network": %q, "podIfName": "sriov0"}`)
	e.customPod("a", n.Name(), "lan", copiesMetadata(attributesDir+"resourceclaimtemplates/net/net/"+driverName+"-metadata.json"))
	pods := []string{"a"}
	if e.HasCDI() && e.hasKubernetes("1.36.0") {
		pods = append(pods, e.extendedResourcePod())
	}
	var generation int64
	check := func() {
		for vf, pod := range pods {
			e.waitRunningWithInterface(pod, "sriov0")
			require.Contains(e, e.mustInPod(pod, "ip link show sriov0"), idle.Links[vfName(vf)].MAC)
			require.Equal(e, 1001, e.vlanOf(n, vf))
			require.Len(e, e.allocationsOf(pod), 1)
		}
		if e.HasCDI() {
			e.waitForClaimIPs("a", e.addressesOf("lan")["a"][0]+"/24")
			e.requireMetadata("a", e.claimOf("a"), offered, 1400, 1001)
			generation = cmp.Or(generation, e.metadataAtStart("a").Generation)
			require.Equal(e, generation, e.metadataAtStart("a").Generation, "the content has stayed the same")
		}
		if len(pods) > 1 {
			e.requireExtendedMetadata(pods[1])
		}
	}
	check()

	netns := e.allocationsOf("a")[0].Attachment.NetNS
	e.replaceSandbox("a")
	require.NotEqual(e, netns, e.allocationsOf("a")[0].Attachment.NetNS)
	check()

	sandboxes := map[string]string{}
	for _, pod := range pods {
		sandboxes[pod] = e.sandboxOf(pod)
	}
	e.killAgent(n)
	for _, id := range sandboxes {
		e.kill(n, id)
	}
	e.startAgent(n)
	for pod, old := range sandboxes {
		e.waitNextSandbox(pod, old)
	}
	check()

	container := containerOf(e.getPod("a"))
	e.kill(n, container)
	e.waitNextContainer("a", container)
	check()

	e.deletePods(pods...)
	e.waitNoMetadata(n)
}

// extendedResourcePod creates a pod that gets the VF of the pool "second" with the parameters of a DeviceClass.
func (e *T) extendedResourcePod() (name string) {
	limit := "e2e.example.com/" + e.node.Name() + "-vf"
	e.class("second", "second", `{"vlan": 1001, "podIfName": "sriov0"}`)
	e.mustShell(fmt.Sprintf(`kubectl patch deviceclass %s -p '{"spec": {"extendedResourceName": %q}}'`, e.className("second"), limit))
	pod := e.podObject("limited", e.node.Name())
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceName(limit): resource.MustParse("1")}
	// The claim's name is generated, but the pod has only one claim, so a wildcard finds it.
	copiesMetadata(attributesDir + "resourceclaims/*/container-0-request-0/" + driverName + "-metadata.json")(pod)
	e.createPod(pod)
	return pod.Name
}

func (e *T) requireExtendedMetadata(pod string) {
	status := e.getPod(pod).Status.ExtendedResourceClaimStatus
	require.NotNil(e, status)
	claim := e.waitForNetworkData(status.ResourceClaimName)
	read := e.metadataAtStart(pod)
	require.True(e, strings.HasPrefix(claim.Name, pod+"-extended-resources-"), claim.Name)
	require.Equal(e, claim.UID, read.UID)
	require.Equal(e, claim.Status.Devices[0].NetworkData, read.Requests[0].Devices[0].NetworkData)
	require.Equal(e, int64(1001), *read.Requests[0].Devices[0].Attributes["vlan"].IntValue)
}
