// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// TestExtendedResource checks a pod that requests an extended resource instead of a claim. The pod gets a VF with the
// VLAN and interface name from the DeviceClass, also after its sandbox is killed while the agent is down. The device
// metadata file matches, and nothing remains afterwards.
func TestExtendedResource(t *testing.T) {
	e := startSRIOV(t)
	n := e.node
	before := e.hostState(n)
	e.configure(n.Name(), sriovPools(vfPool("first", 0)))
	e.waitDevices(n.Name(), "first", 1)
	name := "e2e.example.com/" + n.Name() + "-vf"
	_, err := e.Client.ResourceV1().DeviceClasses().Create(e.ctx, &resourceapi.DeviceClass{
		ObjectMeta: metav1.ObjectMeta{Name: e.className("vf")},
		Spec: resourceapi.DeviceClassSpec{
			ExtendedResourceName: &name,
			Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{
				Expression: fmt.Sprintf(`device.driver == %q && device.attributes[%q].pool == "first"`, driverName, driverName),
			}}},
			Config: []resourceapi.DeviceClassConfiguration{{DeviceConfiguration: opaque(`{"vlan": 1001, "podIfName": "sriov0"}`)}},
		},
	}, metav1.CreateOptions{})
	require.NoError(e, err)

	pod := e.podObject("a", n.Name())
	pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceName(name): resource.MustParse("1")}
	// The claim's name is generated, but the pod has only one claim, so a wildcard finds it.
	copiesMetadata(attributesDir + "resourceclaims/*/container-0-request-0/" + driverName + "-metadata.json")(pod)
	_, err = e.Client.CoreV1().Pods(e.ns).Create(e.ctx, pod, metav1.CreateOptions{})
	require.NoError(e, err)
	e.waitRunning("a")

	check := func() {
		t.Helper()
		require.Empty(e, e.interfaceProblem("a", "sriov0"))
		require.Equal(e, 1001, e.vlanOf(n, 0))
		object, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, "a", metav1.GetOptions{})
		require.NoError(e, err)
		require.NotNil(e, object.Status.ExtendedResourceClaimStatus)
		claim := e.waitForNetworkData(object.Status.ExtendedResourceClaimStatus.ResourceClaimName)
		require.True(e, strings.HasPrefix(claim.Name, "a-extended-resources-"), claim.Name)
		m := e.metadataAtStart("a")
		require.Equal(e, claim.UID, m.UID)
		require.Equal(e, claim.Status.Devices[0].NetworkData, m.Requests[0].Devices[0].NetworkData)
		require.Equal(e, int64(1001), *m.Requests[0].Devices[0].Attributes["vlan"].IntValue)
		require.Len(e, e.allocationsOf("a"), 1)
	}
	check()

	// The agent recovers the claim after a restart, and attaches the VF to the pod's next sandbox.
	old := e.sandboxOf("a")
	e.killAgent(n)
	e.onNode(n, "ctr -n k8s.io tasks kill -s SIGKILL "+old)
	e.startAgent(n)
	e.eventually("another sandbox", func() string {
		rows := e.allocationsOf("a")
		if len(rows) != 1 || rows[0].Attachment == nil || rows[0].Attachment.SandboxID == old {
			return fmt.Sprintf("%+v", rows)
		}
		return ""
	})
	e.waitRunningWithInterface("a", "sriov0")
	check()

	e.deletePods("a")
	e.waitNoAllocations(n)
	e.waitNoMetadata(n)
	e.requireRestored(n, before)
}
