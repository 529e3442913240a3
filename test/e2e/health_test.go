// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// healthSince is the Kubernetes from which on devices have taints, and pods the health of their devices, by default.
const healthSince = "1.36.0"

// taints waits until all VFs of the node have the taint, or none at all for an empty key.
func (e *T) taints(key, value string) {
	e.Helper()
	e.eventually(fmt.Sprintf("taint %q", key), func() string {
		found := devices(e.slices(e.node.Name()))
		if len(found) != vfCount {
			return fmt.Sprintf("%d devices are offered", len(found))
		}
		for name, d := range found {
			has := len(d.Taints) == 1 && d.Taints[0].Key == key && d.Taints[0].Value == value &&
				d.Taints[0].Effect == resourceapi.DeviceTaintEffectNoSchedule && d.Taints[0].TimeAdded != nil
			if key == "" && len(d.Taints) > 0 || key != "" && !has {
				return fmt.Sprintf("%s has %+v", name, d.Taints)
			}
		}
		return ""
	})
}

// healthy waits until claim and pod say that the pod's device is healthy, or not for the cause.
func (e *T) healthy(pod, cause string) {
	e.Helper()
	want, kubelet := metav1.ConditionFalse, corev1.ResourceHealthStatusUnhealthy
	if cause == "" {
		want, cause, kubelet = metav1.ConditionTrue, "Healthy", corev1.ResourceHealthStatusHealthy
	}
	e.eventually("health of the device of pod "+pod, func() string {
		claim := e.claimOf(pod)
		require.Len(e, claim.Status.Devices, 1)
		c := meta.FindStatusCondition(claim.Status.Devices[0].Conditions, "Healthy")
		if c == nil || c.Status != want || c.Reason != cause {
			return fmt.Sprintf("the claim says %+v", claim.Status.Devices[0].Conditions)
		}
		if !e.hasKubernetes(healthSince) {
			return ""
		}
		p, err := e.Client.CoreV1().Pods(e.ns).Get(e.ctx, pod, metav1.GetOptions{})
		require.NoError(e, err)
		for _, s := range p.Status.ContainerStatuses {
			for _, resource := range s.AllocatedResourcesStatus {
				for _, r := range resource.Resources {
					if r.Health == kubelet {
						return ""
					}
				}
			}
		}
		return fmt.Sprintf("kubelet says %+v", p.Status.ContainerStatuses)
	})
}

// needsTaints skips a test where the API server drops taints of devices.
func (e *T) needsTaints() {
	e.Helper()
	e.needsKubernetes(healthSince, "has the feature gate DRADeviceTaints off by default")
}

// TestHealth: a PF that an administrator has set down, and one whose cable was pulled, taint the VFs, the pod that has one hears of it, and
// no other pod gets one. All is well again when the PF is.
func TestHealth(t *testing.T) {
	e := startSRIOV(t)
	e.needsTaints()
	n := e.node
	e.configure(n.Name(), sriovSpec())
	e.waitDevices(n.Name(), "sriov-pool", vfCount)
	e.class("vf", "sriov-pool")
	e.vlanTemplate("vf", "vf", 1007)
	e.pod("user", n.Name(), "vf")
	e.running("user")
	e.healthy("user", "")
	e.taints("", "")
	carrier := func(up bool) { require.NoError(e, n.SetCarrier(e.ctx, lab.Uplink, up)) }
	e.atEnd(func() {
		carrier(true)
		e.onNode(n, "ip link set "+lab.Uplink+" up")
	})

	for _, fault := range []struct {
		cause, taint string
		begin, end   func()
	}{
		{"NoCarrier", "networkdriver.cilium.io/no-carrier", func() { carrier(false) }, func() { carrier(true) }},
		{
			"PFDown", "networkdriver.cilium.io/pf-down",
			func() { e.onNode(n, "ip link set "+lab.Uplink+" down") },
			func() { e.onNode(n, "ip link set "+lab.Uplink+" up") },
		},
	} {
		fault.begin()
		began := time.Now()
		e.taints(fault.taint, "pf")
		e.Logf("%s: tainted after %s", fault.cause, time.Since(began))
		e.healthy("user", fault.cause)
		e.Logf("%s: claim and pod say so after %s", fault.cause, time.Since(began))
		e.eventSays("user", "DeviceUnhealthy", "its physical function "+lab.Uplink)
		waiting := "waiting-" + map[string]string{"NoCarrier": "carrier", "PFDown": "pf"}[fault.cause]
		e.pod(waiting, n.Name(), "vf")
		e.eventSays(waiting, "FailedScheduling", "cannot allocate all claims")

		ended := time.Now()
		fault.end()
		e.taints("", "")
		e.Logf("%s: no taint %s after the end", fault.cause, time.Since(ended))
		e.healthy("user", "")
		e.running(waiting)
		e.deletePods(waiting)
	}
	e.eventSays("user", "DeviceHealthy", "is healthy again")
	e.Logf("the agent's memory: %s", e.onNode(n, "echo $(grep -E '^(VmRSS|RssAnon|RssFile)' /proc/$(pgrep -x "+deploy.Agent+")/status)"))
}

// TestFaultElsewhere: where the pool has it so, a cable that is pulled ends the pod that has a VF of the PF, and the next one gets a VF of
// another node.
func TestFaultElsewhere(t *testing.T) {
	e := startEverywhere(t)
	e.needsTaints()
	e.ensureVFs()
	e.guard()
	spec := sriovSpec()
	spec.Pools[0].FaultEffect = v2alpha1.FaultEffectNoExecute
	for _, n := range e.Nodes() {
		e.configure(n.Name(), spec)
		e.waitDevices(n.Name(), "sriov-pool", vfCount)
	}
	e.class("vf", "sriov-pool")
	e.vlanTemplate("vf", "vf", 1007)
	e.pod("user", e.node.Name(), "vf")
	e.running("user")
	carrier := func(up bool) { require.NoError(e, e.node.SetCarrier(e.ctx, lab.Uplink, up)) }
	e.atEnd(func() { carrier(true) })
	carrier(false)
	pulled := time.Now()
	e.gone("user")
	e.Logf("the pod is gone after %s", time.Since(pulled))
	e.pod("next", "", "vf")
	e.running("next")
	require.NotEqual(e, e.node.Name(), e.podNode("next").Name())
	carrier(true)
	e.taints("", "")
}

// TestLongVanishedVF: in such a pool a pod ends whose VF has left the bus, also while the agent was away.
func TestLongVanishedVF(t *testing.T) {
	e := take(t)
	e.needsTaints()
	e.atEnd(e.cleanUp) // not guard: new VFs have other addresses
	n := e.node
	spec := sriovSpec()
	spec.Pools[0].FaultEffect = v2alpha1.FaultEffectNoExecute
	e.configure(n.Name(), spec)
	e.waitDevices(n.Name(), "sriov-pool", vfCount)
	spec.DeviceManagerConfigs.SRIOV.Ifaces = nil // or an agent that starts makes the VFs anew
	e.configure(n.Name(), spec)
	e.class("vf", "sriov-pool")
	e.vlanTemplate("vf", "vf", 1007)
	for _, away := range []bool{false, true} {
		e.pod("user", n.Name(), "vf")
		e.running("user")
		if away {
			e.killAgent(n)
		}
		e.onNode(n, "echo 0 >"+numVFs)
		lost := time.Now()
		if away {
			e.startAgent(n)
		}
		e.gone("user")
		e.Logf("the pod is gone after %s", time.Since(lost))
		e.noAllocations(n)
		e.onNode(n, fmt.Sprintf("echo %d >%s", vfCount, numVFs))
		e.waitDevices(n.Name(), "sriov-pool", vfCount)
		e.taints("", "")
	}
}
