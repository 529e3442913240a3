// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
	"github.com/cilium/networkdriver/pkg/traffic"
)

const (
	conditionHealthy         = "Healthy"
	conditionUniqueAddresses = "UniqueAddresses"
	reasonLeaseNotApplied    = "LeaseNotApplied"
	reasonNoHostAddress      = "NoHostAddress"
	reasonNotReachable       = "NotReachableFromNode"

	seeGateway   = "operate/no-traffic.md#the-gateway-does-not-answer"
	seeOverlap   = "networks/cluster-traffic.md#a-subnet-that-overlaps-the-cluster"
	seeLease     = "dhcp.md"
	seeInsidePod = "networks/interfaces.md#changes-inside-the-pod"
)

func deviceSubject(d *inventory.Device) string {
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

func (t *diagnoser) reportCondition(d *inventory.Device, p inventory.Problem) {
	see := seeHealth
	fix := readAgentLog
	switch p.Name {
	case netpolicy.ConditionPolicyEnforced:
		see = seePolicy
		fix = "read the policies' events: kubectl describe multi-networkpolicies -n " + t.pod.Namespace
	case claimdevices.ConditionFramesDropped:
		if p.Value == traffic.ReasonGatewaySilent {
			see = seeGateway
			fix = "check the router, and that the switches carry the pod's VLAN to it"
			if advice.IsName(d.Use.Network) {
				fix += "; to tell these apart, run: " + wiringCommand(d.Use.Network, t.pod.Namespace)
			}
		}
		if cause := traffic.ParseCause(p.Value); cause != 0 {
			t.advise(seeDrops, deviceSubject(d)+" reports "+p.Value, quoteDrops(p.Message, cause))
			return
		}
	case conditionUniqueAddresses:
		see = seeDuplicate
	case conditionHealthy:
		if p.Value == netpolicy.ReasonRulesOutdated { // The device has no fault, and the agent retries.
			break
		}
		if p.Value == claimdevices.ReasonClusterOverlap {
			see = seeOverlap
			fix = clusterranges.OverlapFix
			break
		}
		switch p.Value {
		case "LeaseLost":
			see = seeLease
		case claimdevices.ReasonAddressLost, claimdevices.ReasonRouteLost, claimdevices.ReasonInterfaceDown:
			see = seeInsidePod
		}
		fix = "recreate the pod to get another device"
		if i := slices.IndexFunc(d.Problems, func(p inventory.Problem) bool { return p.Kind == "taint" }); i >= 0 {
			fix = supply.ExplainTaint(d.Problems[i].Name, cmp.Or(d.PF, d.HostInterface)).Fix
		} else if problem.Parse(p.Message).Fix != "" { // Another port of a bridge would have the same problem.
			fix = removeCause
		}
	}
	t.adviseAs(t.kindOfCondition(d, p), see, deviceSubject(d)+" reports "+p.Value,
		advice.Quote(p.Message, fix, t.commandsForNIC(d)...))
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
		known := len(t.Missing)
		t.missing(seeMultus, CheckOperator, "the pod is not Ready until the operator has written its network-status")
		t.classifyFindings(known, Fault)
	}
	// The agent sends no event when one of these ends.
	for _, reason := range []string{
		"NotBridgeable", "AddressNotKept", "RouteNotOffered", reasonNoHostAddress, "NUMAMisaligned",
		reasonLeaseNotApplied, reasonNotReachable,
	} {
		if e := t.latest(reason); e.Message != "" && !t.contradicts(e) {
			p := problem.Parse(e.Message)
			known := len(t.Missing)
			t.adviseAs(kindOfRisk(e), "", "an event reports "+reason,
				advice.QuoteParts(p.Cause, p.Fix, "correct the claim, and recreate the pod"))
			t.dateFindings(known, e)
		}
	}
	for state, d := range t.devices {
		if len(state.Containers) == 0 {
			t.missing(seeNever, "list it under resources.claims of the containers that need the device",
				"claim %s: no container lists it, so containers can start without the device", state.PodClaim)
		}
		t.checkForeignParameters(state)
		if t.checkAgent() || hasCause && !isReady(d) { // The rest may be why the device is not in the pod.
			continue
		}
		if slices.ContainsFunc(d.Problems, func(p inventory.Problem) bool { return p.Kind == "slice" }) {
			t.missing(seeNoDevices, "check the agent, and the pool in: kubectl describe ndnc "+d.Node,
				"%s: the node no longer publishes its device", deviceSubject(d))
		}
		if t.Node != nil && meta.IsStatusConditionFalse(t.Node.Conditions, v2alpha1.ConditionContainerGate) {
			message := meta.FindStatusCondition(t.Node.Conditions, v2alpha1.ConditionContainerGate).Message
			t.advise(seeGate, "node "+d.Node, advice.Split(message, "restart the agent's pod, which installs the hook"))
		}
	}
}

// dateFindings notes that the findings from an index on rest on the event.
func (t *diagnoser) dateFindings(from int, e Event) {
	for i := from; i < len(t.Missing); i++ {
		t.Missing[i].Seen = e.Last
	}
}

var unroutedAddress = regexp.MustCompile(`the node does not route ([0-9a-f.:]*[0-9a-f])[: ]`)

// contradicts reports whether the claims show that the cause of an event is gone.
func (t *diagnoser) contradicts(e Event) bool {
	var hasAddresses, hasAddress, hasDuplicate bool
	unrouted := unroutedAddress.FindStringSubmatch(e.Message)
	for _, d := range t.devices {
		for _, address := range slices.Concat(d.Use.Addresses, d.Use.Learned) {
			hasAddresses = true
			hasAddress = hasAddress || unrouted != nil && strings.HasPrefix(address, unrouted[1]+"/")
		}
		hasDuplicate = hasDuplicate || slices.ContainsFunc(d.Problems, func(p inventory.Problem) bool {
			return p.Name == conditionUniqueAddresses
		})
	}
	switch {
	case e.Reason == reasonLeaseNotApplied:
		return t.allHealthy()
	case unrouted == nil || !hasAddresses:
		return false
	}
	return !hasAddress || !hasDuplicate && strings.Contains(e.Message, traffic.AddressInUse)
}

// allHealthy reports whether the claims have the condition Healthy, and always without a remark.
func (t *diagnoser) allHealthy() (found bool) {
	for _, claim := range t.claims {
		if claim == nil {
			continue
		}
		for _, d := range claim.Status.Devices {
			c := meta.FindStatusCondition(d.Conditions, conditionHealthy)
			if c != nil && c.Reason != conditionHealthy {
				return false
			}
			found = found || c != nil
		}
	}
	return found
}

// checkForeignParameters looks for parameters for a driver that has no device in the claim.
func (t *diagnoser) checkForeignParameters(state *ClaimState) {
	if slices.ContainsFunc(state.Requests, func(r Request) bool { return strings.Contains(r.Name, "/") }) {
		return // They may be for an alternative that the scheduler did not choose.
	}
	for _, p := range state.Parameters {
		isReported := slices.ContainsFunc(t.Missing, func(f Finding) bool { return strings.Contains(f.What, p.Driver) })
		if p.Source == sourceClaim && !isReported &&
			!slices.ContainsFunc(state.Devices, func(d inventory.Device) bool { return d.Driver == p.Driver }) {
			t.missing("", "correct the driver's name in "+t.source(state)+", and recreate the pod",
				"%s: its parameters for the driver %q are ignored, because it has no device of that driver",
				t.subject(state), p.Driver)
		}
	}
}
