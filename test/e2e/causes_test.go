// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/internal/ndev/advice"
	"github.com/cilium/networkdriver/test/lab"
)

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

// TestLongCauses triggers each health condition. The claim's condition, the pod's status and event, the taint, the
// metric and kubectl ndev must all report the same cause, and all must report the recovery.
func TestLongCauses(t *testing.T) {
	t.Parallel()
	for _, c := range causes {
		t.Run(c.name, func(t *testing.T) {
			e := startSRIOV(t)
			e.configure(e.node.Name(), sriovPools(vfPool("first", 0)))
			device := e.waitDevices(e.node.Name(), "first", 1)[0].Spec.Devices[0].Name
			e.class("first", "first")
			e.vlanTemplate("first", "first", 1007)
			e.pod("user", e.node.Name(), "first")
			e.waitRunning("user")
			e.waitForHealth("user", "")

			func() {
				defer c.begin(e)()
				began := time.Now()
				e.waitForHealth("user", c.name)
				message := meta.FindStatusCondition(e.claimOf("user").Status.Devices[0].Conditions, "Healthy").Message
				e.Logf("after %s: %s", time.Since(began).Round(time.Second), message)
				e.waitForEvent("user", "DeviceUnhealthy", message)
				e.eventually("slice", func() string { return c.sliceProblem(e, device) })
				require.NotEqual(e, "0", e.unhealthyMetric(c.name))
				require.Contains(e, e.mustShell("kubectl ndev --node "+e.node.Name()), "Healthy=False("+c.name+")")
				cause := advice.Split(message, "").Cause
				if c.name == "Failing" { // The diagnosis has the error of the attach itself.
					cause = "cannot attach the device"
				}
				require.Contains(e, e.mustShell("kubectl ndev pod "+e.ns+"/user"), cause)
			}()

			e.waitForHealth("user", "")
			e.waitForEvent("user", "DeviceHealthy")
			e.waitPublished(e.node.Name(), device, func(d resourceapi.Device) bool { return len(d.Taints) == 0 })
			e.eventually("metric", func() string { return strings.TrimPrefix(e.unhealthyMetric(c.name), "0") })
			require.Empty(e, e.interfaceProblem("user", "sriov0"))
			require.Equal(e, 1007, e.vlanOf(e.node, 0))
		})
	}
	t.Run("Quarantined", testQuarantined)
}

// testQuarantined corrupts the journal entry of an unused VF. For a VF in use, the agent would rebuild the entry from
// the claim status.
func testQuarantined(t *testing.T) {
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
			e.eventually(command, func() string {
				if out := e.mustShell(command); !strings.Contains(out, entry+" cannot be read") {
					return "printed " + out
				}
				return ""
			})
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

// TestLongAgentGone powers a node off, so that its agent cannot update the status. The operator must set the
// NodeConfig's Ready condition to Unknown.
func TestLongAgentGone(t *testing.T) {
	e := startChart(t)
	e.publishOnBothNodes()
	n := e.nodes[0]
	if strings.Contains(e.mustShell("kubectl -n kube-system get pods -l app.kubernetes.io/component=operator -o wide"), n.Name()) {
		n = e.nodes[1]
	}
	ready := func(status string) {
		e.mustShell("kubectl wait --timeout=4m --for=condition=Ready=" + status + " ndnc/" + n.Name())
	}
	ready("True")
	e.onNode(n, "sync")
	func() {
		require.NoError(e, n.PowerOff())
		defer func() { require.NoError(e, n.PowerOn(e.ctx)) }()
		began := time.Now()
		ready("Unknown")
		e.Logf("unknown after %s", time.Since(began).Round(time.Second))
		require.Contains(e, e.mustShell("kubectl ndev --node "+n.Name()), "agent=Unknown(AgentGone)")
	}()
	ready("True")
}
