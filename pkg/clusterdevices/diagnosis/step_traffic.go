// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
	"github.com/cilium/networkdriver/pkg/traffic"
)

const (
	seeGateway   = "troubleshooting/pod-has-no-traffic.md#the-gateway-does-not-answer"
	seeOverlap   = "configuration/routes-and-eth0.md#a-subnet-that-overlaps-the-cluster"
	seeRemarks   = "reference/conditions-and-events.md#remarks"
	seeLease     = "configuration/dhcp-and-slaac.md"
	seeInsidePod = "configuration/interface-settings.md#changes-inside-the-pod"
)

func deviceSubject(d *inventory.ListedDevice) string {
	if d.Use.Interface != "" {
		return "interface " + advice.Name(d.Use.Interface) + " on " + d.Node
	}
	return "the device of pool " + d.Pool + " on " + d.Node
}

// checkTraffic reports what the agent knows against a device that is in the pod.
func (t *diagnoser) checkTraffic() {
	hasCause := len(t.Missing) > 0
	for _, d := range t.devices {
		for _, p := range d.Problems {
			// The conditions of a device outside the pod repeat why it is not there.
			if p.Kind == "condition" && (isReady(d) || !hasCause) {
				t.reportCondition(d, p)
			}
		}
	}
}

func (t *diagnoser) reportCondition(d *inventory.ListedDevice, p inventory.DeviceProblem) {
	subject := deviceSubject(d) + " reports " + p.Value
	if cause := traffic.ParseCause(p.Value); cause != 0 && p.Name == claimdevices.ConditionFramesDropped {
		t.advise(Mistake, seeDrops, subject, quoteDrops(p.Message, cause))
		return
	}
	see, fix := t.adviceForCondition(d, p)
	t.advise(t.kindOfCondition(d, p), see, subject, advice.Quote(p.Message, fix, t.commandsForNIC(d)...))
}

// adviceForCondition returns the section of the documentation, and the fix if the message has no known one.
func (t *diagnoser) adviceForCondition(d *inventory.ListedDevice, p inventory.DeviceProblem) (see, fix string) {
	fix = t.asAdministrator(readAgentLog)
	_, ownFix := problem.Split(p.Message)
	if ownFix != "" { // A general fix must not replace the agent's.
		fix = removeCause
	}
	switch {
	case p.Name == netpolicy.ConditionPolicyEnforced:
		return seePolicy, "read the policies' events: kubectl describe multi-networkpolicies -n " + t.pod.Namespace
	case p.Name == claimdevices.ConditionUniqueAddresses:
		return seeDuplicate, fix
	case p.Value == traffic.ReasonGatewaySilent:
		return seeGateway, t.checkRouter(d.Use)
	case p.Value == claimdevices.ReasonClusterOverlap:
		return seeOverlap, clusterranges.OverlapFix
	case p.Name != claimdevices.ConditionHealthy || p.Effect == string(metav1.ConditionTrue):
		return sectionOf(p.Value), fix // The device itself has no fault.
	}
	if i := slices.IndexFunc(d.Problems, func(p inventory.DeviceProblem) bool { return p.Kind == "taint" }); i >= 0 {
		fix = supply.ExplainTaint(d.Problems[i].Name, cmp.Or(d.PF, d.HostInterface)).Fix
	} else if ownFix == "" {
		fix = "recreate the pod to get another device"
	}
	return sectionOf(p.Value), fix
}

// sectionOf returns the section of the documentation for a reason of the condition Healthy.
func sectionOf(reason string) string {
	switch reason {
	case "LeaseLost", claimdevices.ReasonLeaseNotApplied:
		return seeLease
	case claimdevices.ReasonAddressLost, claimdevices.ReasonRouteLost, claimdevices.ReasonInterfaceDown:
		return seeInsidePod
	}
	if claimdevices.WeightOf(reason) != claimdevices.NoRemark {
		return seeRemarks
	}
	return seeHealth
}

// checkRouter returns the fix for a silent gateway. No probe tells a dead router from one in another VLAN, because the
// other nodes answer in both cases.
func (t *diagnoser) checkRouter(use *inventory.Use) string {
	fix := "check that the router runs, and that it expects untagged frames, as the pod sends them"
	if use.VLAN != 0 {
		fix = fmt.Sprintf("check that the router runs, and that it has an interface in the pod's VLAN %d", use.VLAN)
	}
	if advice.IsName(use.Network) {
		fix += "; to rule out the switches, " + t.testWiring(use.Network, t.pod.Namespace)
	}
	return fix
}

// quoteDrops trusts a suggestion that consists of the fixes of causes, because a message can describe several.
func quoteDrops(message string, top traffic.Cause) advice.Advice {
	_, suggestion := problem.Split(message)
	for fix := range strings.SplitSeq(suggestion, "; ") {
		if !slices.ContainsFunc(traffic.Causes(), func(c traffic.Cause) bool { return c.Fix() == fix }) {
			return advice.Quote(message, top.Fix())
		}
	}
	return advice.Quote(message, top.Fix(), suggestion)
}

// checkRisks reports what does not stop the pod, but is unlikely to be what its author wants.
func (t *diagnoser) checkRisks() {
	hasCause := len(t.Missing) > 0
	t.checkMultusAnnotation()
	t.checkEditedAddresses()
	gate := corev1.PodReadinessGate{ConditionType: multus.NetworkStatusGate}
	if t.pod.Status.Phase == corev1.PodRunning && slices.Contains(t.pod.Spec.ReadinessGates, gate) &&
		t.podCondition(gate.ConditionType).Status != corev1.ConditionTrue {
		t.missing(Fault, seeMultus, t.asAdministrator(CheckOperator),
			"the pod is not Ready until the operator has written its network-status")
	}
	for state, d := range t.devices {
		if len(state.Containers) == 0 {
			t.missing(Mistake, seeNever, "list it under resources.claims of the containers that need the device",
				"claim %s: no container lists it, so containers can start without the device", state.PodClaim)
		}
		if !hasCause || inventory.IsPrepared(d.Use) { // Otherwise the agent may have refused the claim for them.
			t.checkForeignParameters(state)
		}
		// The rest may be why the device is not in the pod.
		if t.checkAgentOf(d) || (hasCause && !isReady(d)) {
			continue
		}
		if slices.ContainsFunc(d.Problems, func(p inventory.DeviceProblem) bool { return p.Kind == "slice" }) {
			t.missing(Fault, seeNoDevices, "check the agent, and the pool in: kubectl describe ndnc "+d.Node,
				"%s: the node no longer publishes its device", deviceSubject(d))
		}
		if t.Node != nil && meta.IsStatusConditionFalse(t.Node.Conditions, v2alpha1.ConditionContainerGate) {
			message := meta.FindStatusCondition(t.Node.Conditions, v2alpha1.ConditionContainerGate).Message
			t.advise(Fault, seeGate, "node "+d.Node,
				advice.Split(message, "restart the agent's pod, which installs the hook"))
		}
	}
}

// checkAgentOf is checkAgent, except that a device in a running pod loses nothing to a journal that is full.
func (t *diagnoser) checkAgentOf(d *inventory.ListedDevice) bool {
	config := t.configs[t.pod.Spec.NodeName]
	if config != nil && serving.Agent(config).Reason == serving.ReasonJournalUnwritable &&
		t.pod.Status.Phase == corev1.PodRunning && isReady(d) {
		return false
	}
	return t.checkAgent()
}

// checkForeignParameters looks for parameters for a driver that has no device in the claim.
func (t *diagnoser) checkForeignParameters(state *ClaimState) {
	if slices.ContainsFunc(state.Requests, func(r Request) bool { return strings.Contains(r.Name, "/") }) {
		return // They may be for an alternative that the scheduler did not choose.
	}
	for _, p := range state.Parameters {
		if p.Source == sourceClaim &&
			!slices.ContainsFunc(state.Devices, func(d inventory.ListedDevice) bool { return d.Driver == p.Driver }) {
			t.missing(Mistake, "", "correct the driver's name in "+t.source(state)+", and recreate the pod",
				"%s: its parameters for the driver %q are ignored, because it has no device of that driver",
				t.subject(state), p.Driver)
		}
	}
}
