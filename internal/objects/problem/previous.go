// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package problem

import (
	"slices"
	"strings"
)

// This file has the wording of the agents up to release 0.6.0, whose messages have no fixed form. It never follows a
// change of a message.

// A fix is an instruction, a condition or a command after a semicolon or a colon.
const (
	// openers start a fix wherever they stand.
	openers = `also set|ask|boot|choose|correct|do without|end|exclude|give|if|in the subnet manager|install|leave|` +
		`lower|merge|migrate|narrow|put|recreate|restart|see|turn|use|widen|ip link|bridge vlan|kubectl`
	// steps can also be the steps of a wrapped error, as in "add route: set the MTU". They count after a semicolon.
	steps = `add|bring|change|check|configure|create|delete|enable|free|list|load|make|move|name|raise|remove|request|run|` +
		`select|set|start|stop|to|wait|write`
	// phrases are the instructions with those verbs that follow a colon.
	phrases = `add \S+ to the Helm|bind \S+ again|change the pool's|check (?:the|that|dmesg)|(?:clear|connect|load|take) it|` +
		`configure the representor|delete (?:that|those|the pods?|the ipvlan)|enable [A-Z]+|let fewer|list one|make the pool's|` +
		`name (?:a|it)|remove (?:it|one|the pod's|the loop|securityContext\S*)|request another|run one|` +
		`set (?:the Helm|vlan|Cilium's|keepAddresses|resize:|sriov\S+)|start the node|wait (?:until|for the next)`
)

var fixStart = pattern(`(?:; (?:` + steps + `)|[;:] (?:` + openers + `|` + phrases + `))(?:[ ,]|$)`)

func splitPreviousWording(message string) (cause, fix string) {
	at := fixStart().FindStringIndex(mask(message))
	if at == nil {
		return message, ""
	}
	cause, fix = message[:at[0]], message[at[0]+len("; "):]
	if strings.HasPrefix(fix, "ip link ") || strings.HasPrefix(fix, "bridge vlan ") {
		fix = "on the node, run: " + fix
	}
	return cause, fix
}

func (p Problem) withPreviousWording(message string) Problem {
	p.Cause, p.Fix = Split(shorten(message))
	masked, cause := mask(message), mask(p.Cause)
	p.FromAgent = claimContext().MatchString(masked) || podContext().MatchString(masked) || deviceContext().MatchString(masked)
	has := func(phrases ...string) bool {
		return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(cause, phrase) })
	}
	switch {
	case containerContext().MatchString(masked):
		p.Reason = ContainerRefused
	case has("another device of the pod has failed"):
		p.Reason = OtherDeviceFailed
	case has("being attached to the pod's sandbox"):
		p.Reason = Attaching
	case has("the pod would start without its devices"):
		p.Reason = NoRuntime
	case has("which pods with devices of pool"):
		p.Reason = CapabilityRefused
	case p.Fix != "" && has("route to "):
		p.Reason = RouteConflict
	case strings.HasPrefix(cause, "annotation "):
		p.Reason = InvalidAnnotation
	case has("there is no CiliumNetworkDriverNetwork"):
		p.Reason = NoNetwork
	case has("may not join it"):
		p.Reason = NamespaceRefused
	case has("no address is"):
		p.Reason = NoAddress
	case has("allows only"):
		p.Reason = PoolRefused
	case has("no such interface on the node"):
		p.Reason = NoParent
	case has("no CNI plugin has brought"):
		p.Reason = NotMovedByCNI
	case has("is gone: "):
		p.Reason = DeviceGone
	case has("is still held by", "is still in pod"):
		p.Reason = DeviceHeld
	case has("is taken in the pod", "is already used by", "is also the interface name of") && !has("addresses: "):
		p.Reason = InterfaceNameTaken
	case p.Network != "" && has("because of a conflict"):
		p.Reason = NetworkConflict
	case p.Network != "" && has("is not valid", "spec."):
		p.Reason = InvalidNetwork
	case p.Permanent || has("parameters"):
		p.Reason = InvalidClaim
	default:
		p.Reason = Failed
	}
	return p
}

var (
	problemStart = pattern(`(?:^|; )(?:(\w+\.\S+): |device \S+ (?:of|matches) )`)
	parentField  = pattern(`^(\w+)\.parents\[`)
	poolConflict = pattern(`device \S+ matches the pools \[([^]]*)\] and is in [^;]*`)
)

// Degradation has those fields of a NodeConfig's problem that the message of its condition Degraded shows.
type Degradation struct {
	Reason, Message, Field, Manager, Interface string
	Pools                                      []string
}

// InDegraded recovers the failed settings and the pool conflicts from the message of the condition Degraded.
func InDegraded(message string) (found []Degradation) {
	messages := problemStart().Split(message, -1)
	for i, start := range problemStart().FindAllStringSubmatch(message, -1) {
		d := Degradation{Reason: ReasonConfigNotMet, Field: start[1], Message: messages[i+1]}
		if parent := parentField().FindStringSubmatch(d.Field); parent != nil {
			d.Manager = parent[1]
			d.Interface, _, _ = strings.Cut(d.Message, " ")
		}
		if d.Field != "" {
			found = append(found, d)
		}
	}
	for _, conflict := range poolConflict().FindAllStringSubmatch(message, -1) {
		found = append(found, Degradation{Reason: ReasonPoolConflict, Message: conflict[0], Pools: strings.Fields(conflict[1])})
	}
	return found
}
