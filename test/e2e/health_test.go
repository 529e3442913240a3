// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/problem/advice"
	"github.com/cilium/networkdriver/test/lab"
)

// minVersionForHealth is the first Kubernetes version that enables device taints and device health in the pod status by
// default.
const minVersionForHealth = "1.36.0"

// waitForTaint waits until every VF of the node has the taint. With an empty key, it waits until no VF has any taint.
func (e *T) waitForTaint(key, value string) {
	e.Helper()
	e.eventually(fmt.Sprintf("taint %q", key), func() string {
		found := devices(e.slices(e.node.Name()))
		if len(found) != vfCount {
			return fmt.Sprintf("%d devices are published", len(found))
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

// waitForHealth waits until the claim and the pod report the pod's device as unhealthy with the given cause, or as
// healthy if cause is empty.
func (e *T) waitForHealth(pod, cause string) {
	e.Helper()
	e.waitForClaimHealth(pod, cause)
	if !e.hasKubernetes(minVersionForHealth) {
		return
	}
	kubelet := corev1.ResourceHealthStatusUnhealthy
	if cause == "" {
		kubelet = corev1.ResourceHealthStatusHealthy
	}
	e.eventually("health in the status of pod "+pod, func() string {
		p := e.getPod(pod)
		for _, s := range p.Status.ContainerStatuses {
			for _, resource := range s.AllocatedResourcesStatus {
				for _, r := range resource.Resources {
					if r.Health == kubelet {
						return ""
					}
				}
			}
		}
		return fmt.Sprintf("kubelet reports %+v", p.Status.ContainerStatuses)
	})
}

// waitForClaimHealth is the part of [T.waitForHealth] that reads the claim.
func (e *T) waitForClaimHealth(pod, cause string) {
	e.Helper()
	want := metav1.ConditionFalse
	if cause == "" {
		want = metav1.ConditionTrue
		cause = "Healthy"
	}
	e.eventually("health in the claim of pod "+pod, func() string {
		claim := e.claimOf(pod)
		require.Len(e, claim.Status.Devices, 1)
		c := meta.FindStatusCondition(claim.Status.Devices[0].Conditions, "Healthy")
		return problemIf(c == nil || c.Status != want || c.Reason != cause, fmt.Sprintf("the claim has the conditions %+v", claim.Status.Devices[0].Conditions))
	})
}

// TestFaultElsewhere disconnects a PF's cable in a pool with faultEffect NoExecute. The pod that holds one of its VFs
// is evicted, and the next pod gets a VF on another node.
func TestFaultElsewhere(t *testing.T) {
	e := startOnAllNodes(t)
	e.needsKubernetes(minVersionForHealth, "drops device taints")
	e.ensureVFs()
	e.checkRestoredAtEnd()
	spec := sriovSpec()
	spec.Pools[0].FaultEffect = v2alpha1.FaultEffectNoExecute
	for _, n := range e.Nodes() {
		e.configure(n.Name(), spec)
		e.waitDevices(n.Name(), "sriov-pool", vfCount)
	}
	e.class("vf", "sriov-pool")
	e.vlanTemplate("vf", "vf", 1007)
	e.pod("user", e.node.Name(), "vf")
	e.waitRunning("user")
	carrier := func(up bool) { require.NoError(e, e.node.SetCarrier(e.ctx, lab.Uplink, up)) }
	e.atEnd(func() { carrier(true) })
	carrier(false)
	pulled := time.Now()
	e.waitPodsGone("user")
	e.Logf("the pod is gone after %s", time.Since(pulled))
	e.pod("next", "", "vf")
	e.waitRunning("next")
	require.NotEqual(e, e.node.Name(), e.podNode("next").Name())
	carrier(true)
	e.waitForTaint("", "")
}

// TestVanishedVF checks that a pod in a NoExecute pool is evicted when its VF disappears from the PCI bus, even if
// that happens while the agent is down.
func TestVanishedVF(t *testing.T) {
	e := reserveNode(t)
	e.needsKubernetes(minVersionForHealth, "drops device taints")
	// checkRestoredAtEnd would fail, because recreated VFs have new MAC addresses.
	e.atEnd(e.cleanUp)
	n := e.node
	spec := sriovSpec()
	spec.Pools[0].FaultEffect = v2alpha1.FaultEffectNoExecute
	e.configure(n.Name(), spec)
	e.waitDevices(n.Name(), "sriov-pool", vfCount)
	spec.DeviceManagerConfigs.SRIOV.Ifaces = nil // Otherwise a restarted agent would recreate the VFs.
	e.configure(n.Name(), spec)
	e.class("vf", "sriov-pool")
	e.vlanTemplate("vf", "vf", 1007)
	for _, away := range []bool{false, true} {
		e.pod("user", n.Name(), "vf")
		e.waitRunning("user")
		if away {
			e.killAgent(n)
		}
		e.onNode(n, "echo 0 >"+numVFs)
		lost := time.Now()
		if away {
			e.startAgent(n)
		}
		e.waitPodsGone("user")
		e.Logf("the pod is gone after %s", time.Since(lost))
		e.waitNoAllocations(n)
		e.onNode(n, fmt.Sprintf("echo %d >%s", vfCount, numVFs))
		e.waitDevices(n.Name(), "sriov-pool", vfCount)
		e.waitForTaint("", "")
	}
}

// cause is one of the documented health conditions, with a way to trigger it for VF 0, which the pod "user" holds.
type cause struct {
	name string
	// taint is the taint's key and value, without the domain.
	taint string
	// stays is true if the device remains published when the API server does not support device taints.
	stays bool
	begin func(e *T) (end func())
}

// byScripts returns a trigger that runs one script on the node to start a health condition and another to clear it.
func byScripts(begin, end string) func(*T) func() {
	return func(e *T) func() {
		e.onNode(e.node, begin)
		return func() { e.onNode(e.node, end) }
	}
}

var causes = []cause{
	{"NoCarrier", "no-carrier=pf", true, func(e *T) func() {
		require.NoError(e, e.node.SetCarrier(e.ctx, lab.Uplink, false))
		return func() { require.NoError(e, e.node.SetCarrier(e.ctx, lab.Uplink, true)) }
	}},
	{"PFDown", "pf-down=pf", true, byScripts("ip link set down dev "+lab.Uplink, "ip link set up dev "+lab.Uplink)},
	{"LinkMissing", "link-missing=pf", false, byScripts(
		"ip netns add other && ip link set netns other dev "+lab.Uplink,
		"ip -n other link set netns 1 up dev "+lab.Uplink+" && ip netns del other")},
	// QEMU's igb always reports 1000 Mbit/s, so this case fakes the sysfs file. All other cases change real kernel
	// state.
	{"SlowLink", "slow-link=pf", true, byScripts(
		"echo 100 > /run/speed && mount --bind /run/speed /sys/class/net/"+lab.Uplink+"/speed",
		"umount -l /sys/class/net/"+lab.Uplink+"/speed && rm /run/speed")},
	{"DuplicateMAC", "duplicate-mac=vf", false, func(e *T) func() {
		// After a reset of the PF, igb refuses a VF's requests until that VF has reset itself, which it does on the way down.
		e.onNode(e.node, fmt.Sprintf("ip link set %s up && ip link set %[1]s down", vfName(1)))
		vfs := e.hostState(e.node).VFs
		e.setMAC(e.node, 1, vfs[0].MAC)
		return func() { e.setMAC(e.node, 1, vfs[1].MAC) }
	}},
	{"DriverGone", "driver-gone=vf", false, func(e *T) func() {
		addr := pciAddr(e.allocationsOf("user")[0].DeviceName)
		e.bindVF(e.node, addr, "")
		return func() { e.bindVF(e.node, addr, "igbvf") }
	}},
	// Move the interface out of the pod, and give its name in the pod to another link.
	{"Failing", "failing=attach", false, func(e *T) func() {
		e.onNode(e.node, "nsenter --net="+e.allocationsOf("user")[0].Attachment.NetNS+
			" sh -ec 'ip link set sriov0 down; ip link set sriov0 name taken; ip link add sriov0 type dummy; ip link set taken netns 1'")
		return func() { e.mustInPod("user", "ip link del sriov0") }
	}},
}

// TestHealth triggers each health condition in turn, under one pod.
func TestHealth(t *testing.T) {
	e := startSRIOV(t)
	node := e.node.Name()
	e.configure(node, sriovSpec())
	e.waitDevices(node, "sriov-pool", vfCount)
	device := deviceOf(e, node, 0).Name
	e.class("vf", "sriov-pool")
	e.vlanTemplate("vf", "vf", 1007)
	e.template("first", []resourceapi.DeviceRequest{withIfName(e.request("net", "vf"), device)},
		config(`{"vlan": 1007, "podIfName": "sriov0"}`))
	e.pod("user", node, "first")
	e.waitRunning("user")
	e.waitForHealth("user", "")
	var steps []step
	for _, c := range causes {
		steps = append(steps, step{c.name, func(e *T) { c.test(e, device) }})
	}
	e.runSteps(steps)
}

// test checks that the claim's condition, the pod's status and event, the taint, the metric and kubectl ndev all report
// the cause, and then the recovery.
func (c cause) test(e *T, device string) {
	node := e.node.Name()

	end := sync.OnceFunc(c.begin(e))
	defer end()
	e.waitForHealth("user", c.name)
	message := meta.FindStatusCondition(e.claimOf("user").Status.Devices[0].Conditions, "Healthy").Message
	e.Log(message)
	e.waitForEvent("user", "DeviceUnhealthy", message)
	e.eventually("slice", func() string { return c.sliceProblem(e, device) })
	require.NotEqual(e, "0", e.unhealthyMetric(c.name))
	require.Contains(e, e.mustShell("kubectl ndev --node "+node), "Healthy=False("+c.name+")")
	diagnosis := advice.Split(message, "").Cause
	if c.name == "Failing" { // The diagnosis has the error of the attach itself.
		diagnosis = "cannot attach the device"
	}
	require.Contains(e, e.mustShell("kubectl ndev pod "+e.ns+"/user"), diagnosis)

	// A PF without a link taints all of its VFs, so no other pod is scheduled until it recovers.
	blocks := (c.name == "NoCarrier" || c.name == "PFDown") && e.hasKubernetes(minVersionForHealth)
	if blocks {
		require.Contains(e, message, "its physical function "+lab.Uplink)
		key, value, _ := strings.Cut(c.taint, "=")
		e.waitForTaint("networkdriver.cilium.io/"+key, value)
		e.pod("waiting", node, "vf")
		e.waitForEvent("waiting", "FailedScheduling", "cannot allocate all claims")
	}

	end()
	e.waitForHealth("user", "")
	// The agent sends this event at most once a minute, so an earlier cause's event also counts.
	e.waitForEvent("user", "DeviceHealthy", "is healthy again")
	e.waitForTaint("", "")
	e.eventually("metric", func() string { return strings.TrimPrefix(e.unhealthyMetric(c.name), "0") })
	require.Empty(e, e.interfaceProblem("user", "sriov0"))
	require.Equal(e, 1007, e.vlanOf(e.node, 0))
	if blocks {
		e.waitRunning("waiting")
		e.deletePods("waiting")
		e.waitForAllocations(e.node, 1)
	}
}

// TestQuarantined corrupts the journal entry of an unused VF. For a VF in use, the agent would rebuild the entry from
// the claim status.
func TestQuarantined(t *testing.T) {
	e := startSRIOV(t)
	node := e.node.Name()
	e.configure(node, sriovPools(vfPool("first", 0, 1)))
	device := e.waitDevices(node, "first", 2)[0].Spec.Devices[0].Name
	entry := "/run/cilium/networkdriver/" + device + ".json"
	func() {
		e.stopAgent(e.node)
		defer byScripts("echo garbage > "+entry, "rm "+entry)(e)()
		e.startAgent(e.node)
		require.NotContains(e, devices(e.waitDevices(node, "first", 1)), device)
		for _, command := range []string{
			`kubectl get ndnc ` + node + ` -o jsonpath='{.status.conditions[?(@.reason=="Quarantined")].message}'`,
			"kubectl get events -A --field-selector reason=DeviceQuarantined",
			"kubectl ndev -o json --node " + node,
		} {
			e.waitForOutput(command, entry+" cannot be read")
		}
		e.eventually("metric", func() string { return strings.TrimPrefix(e.unhealthyMetric("Quarantined"), "1") })
	}()
	e.waitDevices(node, "first", 2)
	e.eventually("metric", func() string { return strings.TrimPrefix(e.unhealthyMetric("Quarantined"), "0") })
}

// sliceProblem returns an empty string if the device is published as this cause requires. Otherwise it describes the
// problem.
func (c cause) sliceProblem(e *T, device string) string {
	d, offered := devices(e.slices(e.node.Name()))[device]
	right := offered == c.stays
	if e.hasKubernetes(minVersionForHealth) {
		right = slices.ContainsFunc(d.Taints, func(t resourceapi.DeviceTaint) bool { return t.Key+"="+t.Value == "networkdriver.cilium.io/"+c.taint })
	}
	if !right {
		return fmt.Sprintf("published: %t, with the taints %v", offered, d.Taints)
	}
	return ""
}

// unhealthyMetric returns the agent's metric for the number of devices that are unhealthy with the given cause.
func (e *T) unhealthyMetric(cause string) string {
	e.Helper()
	metrics, err := e.Metrics(e.ctx, e.node)
	require.NoError(e, err)
	found := regexp.MustCompile(`cilium_networkdriver_unhealthy_devices\{cause="` + cause + `"\} (\S+)`).FindStringSubmatch(metrics)
	require.NotNil(e, found)
	return found[1]
}

// TestAgentGone powers a node off, so that its agent cannot update the status. The operator must set the NodeConfig's
// Ready condition to Unknown.
func TestAgentGone(t *testing.T) {
	e := chartOnNamespaces(t, 2)
	require.NoError(e, e.Apply(e.ctx, e.parentsOfAllNodes(parentPool("lan", lab.Uplink))))
	n := e.nodes[0]
	if strings.Contains(e.mustShell("kubectl -n kube-system get pods -l app.kubernetes.io/component=operator -o wide"), n.Name()) {
		n = e.nodes[1]
	}
	e.waitDevices(n.Name(), "lan", 1)
	ready := func(status string) {
		e.mustShell("kubectl wait --timeout=4m --for=condition=Ready=" + status + " ndnc/" + n.Name())
	}
	ready("True")
	require.NoError(e, n.PowerOff())
	ready("Unknown")
	require.Contains(e, e.mustShell("kubectl ndev --node "+n.Name()), "agent=Unknown(AgentGone)")
	require.NoError(e, n.PowerOn(e.ctx))
	ready("True")
}
