// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/test/lab"
)

// TestPublishedPF fills a pool that publishes its PF, and changes the pool in both directions under the pods.
func TestPublishedPF(t *testing.T) {
	e := startSRIOV(t)
	e.needsKubernetes("1.36", "consumable capacity is off by default")
	n := e.node
	publish := func(what string, capacity int, vfs ...string) {
		e.Helper()
		spec := sriovSpec()
		spec.Pools[0].Publish = what
		e.configure(n.Name(), spec)
		e.eventually("the published devices", func() string {
			published := devices(e.slices(n.Name()))
			got := 0
			maps.DeleteFunc(published, func(name string, d resourceapi.Device) bool {
				got += int(new(d.Capacity[scheduling.CapacityVFs].Value).Value())
				return strings.HasPrefix(name, "pf-")
			})
			names := slices.Sorted(maps.Keys(published))
			return problemIf(got != capacity || !slices.Equal(names, vfs), fmt.Sprintf("capacity %d, and the VFs %v", got, names))
		})
	}
	vfOf := func(pod string) string { return e.allocationsOf(pod)[0].DeviceName }
	start := func(pod, template, ip string) {
		e.pod(pod, n.Name(), template)
		e.waitRunning(pod)
		e.addAddress(pod, ip)
	}
	publish(v2alpha1.PublishPFs, vfCount)
	e.class("vf", "sriov-pool")
	e.vlanTemplate("blue", "vf", 1041)
	e.vlanTemplate("red", "vf", 1042)
	e.vfioTemplate("vfio", "vf", 1041)
	start("blue1", "blue", "10.78.41.1")
	start("blue2", "blue", "10.78.41.2")
	start("red", "red", "10.78.41.3")
	e.unprivilegedPod("vfio", n.Name(), "vfio", lab.TestImage, "exec sleep 1000000")
	e.waitRunning("vfio")
	e.waitReachable("blue1", "10.78.41.2")
	e.requireUnreachable("blue1", "10.78.41.3")
	address := pciAddr(vfOf("vfio"))
	require.Equal(e, "vfio-pci", e.driverOf(n, address))
	require.Contains(e, e.mustInPod("vfio", "tr '\\0' '\\n' < /proc/1/environ"), "PCIDEVICE_NIC_VF="+address)
	require.Contains(e, e.mustInPod("vfio", "cat $(find "+attributesDir+" -type f)"), address)

	e.Log("A fifth pod is not scheduled, whatever the pool publishes, and a killed agent finds its VFs.")
	e.pod("blue3", n.Name(), "blue")
	e.waitForEvent("blue3", "FailedScheduling", "cannot allocate all claims")
	e.killAgent(n)
	e.startAgent(n)
	e.waitForAllocations(n, vfCount)
	publish(v2alpha1.PublishVFs, vfCount)
	e.waitReachable("blue1", "10.78.41.2")
	require.Empty(e, e.getPod("blue3").Spec.NodeName)
	e.deletePods("blue3")

	e.Log("A released VF is published by its own name, and stays so while a pod has it.")
	freed := vfOf("red")
	e.deletePods("red")
	publish(v2alpha1.PublishVFs, vfCount-1, freed)
	start("blue4", "blue", "10.78.41.4")
	require.Equal(e, freed, e.claimOf("blue4").Status.Allocation.Devices.Results[0].Device)
	second := vfOf("blue2")
	e.deletePods("blue2")
	publish(v2alpha1.PublishVFs, vfCount-2, slices.Sorted(slices.Values([]string{freed, second}))...)
	publish(v2alpha1.PublishPFs, vfCount-1, freed)
	start("blue5", "blue", "10.78.41.5")
	require.Equal(e, second, vfOf("blue5"))
	e.waitReachable("blue1", "10.78.41.4")
	e.waitReachable("blue1", "10.78.41.5")
}
