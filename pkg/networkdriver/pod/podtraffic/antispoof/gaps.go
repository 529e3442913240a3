// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package antispoof

import (
	"errors"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// The reasons of the condition SpoofingPossible.
const (
	// An administrator has chosen or permitted these.
	reasonPodCapabilities = "PodCapabilities"
	reasonAllowSpoofing   = "AllowSpoofing"
	reasonUserspaceDriver = "UserspaceDriver"
	reasonBridgedGuest    = "BridgedGuest"
	reasonRawQueuePairs   = "RawQueuePairs"
	reasonUnchecked       = "UncheckedAddresses"

	reasonNoEgressHook = "NoEgressHook"
	reasonNotEthernet  = "NotEthernet"
	reasonOlderPod     = "OlderPod"
	reasonOlderRules   = "OlderRules"
	reasonOverhears    = "ReceivesOthersFrames"
	reasonXDPAllowed   = "XDPAllowed"
)

// canForge starts the message of most gaps.
const canForge = "the pod can forge VLAN tags and source addresses"

// gap is one cause of the condition SpoofingPossible. The zero value is none.
type gap struct {
	reason, message string
	// isChosen is true if nothing needs a fix, because an administrator has chosen or permitted the cause.
	isChosen bool
}

func chosen(reason, cause string) gap { return gap{reason, canForge + ", because " + cause, true} }

// exemption returns why the device gets no rules at all. known is false if the agent has not read the pod, which is
// then not exempt.
func (f *Filter) exemption(row *tables.DRAAllocation) (_ gap, known bool) {
	capability, known := f.Pods.MaySpoof(row.PodUID)
	switch {
	case row.Config.Driver != "" || row.PreparedDevice.Link().IsZero():
		const cause = "it has the device without a kernel interface, as with vfio-pci, so only the card can check its frames"
		return chosen(reasonUserspaceDriver, cause), known
	case row.Config.AllowsSpoofing():
		return chosen(reasonAllowSpoofing, "its network has allowSpoofing"), known
	case capability != "":
		return chosen(reasonPodCapabilities, capability), known
	}
	return gap{}, known
}

// gapsBesideRules returns what stays open on an interface that has its rules. The messages name no tenant, because the
// node's status may have them.
func (f *Filter) gapsBesideRules(row *tables.DRAAllocation, w Wanted) (gaps []gap) {
	hasNetRaw := f.Pods.MayHaveNetRaw(row.PodUID)
	if err := f.XDP.Gap(row.PodUID); err != nil && hasNetRaw {
		gaps = append(gaps, gap{reason: reasonXDPAllowed, message: canForge + " through an AF_XDP socket: " + err.Error()})
	}
	if w.overhears != "" && hasNetRaw {
		gaps = append(gaps, gap{reason: reasonOverhears, message: w.overhears, isChosen: w.overhearsByChoice})
	}
	if !w.sources.IPv4.OnlyOwn && row.PreparedDevice.Link().Kind != "dummy" { // A dummy interface reaches no other host.
		gaps = append(gaps, gap{reasonUnchecked, "the pod can use any IP address, because the driver gives the interface none", true})
	}
	if w.hasChosenSources && row.Config.Joined != nil {
		gaps = append(gaps, gap{reasonUnchecked, "outside its subnets, the pod can also send from the addresses that a claim " +
			"has chosen for another of its interfaces", true})
	}
	if row.Config.RDMA && hasNetRaw {
		gaps = append(gaps, chosen(reasonRawQueuePairs, "it has RDMA and NET_RAW, with which raw queue pairs bypass the kernel"))
	}
	return gaps
}

// gapsInRules returns what installed rules leave open for a cause that only the pod's kernel shows.
func gapsInRules(s firewall.Sources, isFormer bool) (gaps []gap) {
	if isFormer {
		gaps = append(gaps, gap{reason: reasonOlderRules, message: problem.Sprintf("the pod can answer DHCP, send frames to " +
			"the switch, and use any address of an IP family that it has none of, because it started under release 0.11.0").
			Fix("recreate the pod")})
	}
	if s.IPv4.OnlyOwn && !s.IPv6.OnlyOwn {
		gaps = append(gaps, gap{reasonUnchecked, "the pod can use any IPv6 address, because its own are random", true})
	}
	return gaps
}

var errOlderPod = errors.New("it started under an agent that did not check them")

// obstacle returns the gap of an interface that cannot have rules. It returns none if a retry may help.
func obstacle(err error) gap {
	switch {
	case errors.Is(err, errBridged):
		return chosen(reasonBridgedGuest, "the interface is a port of a bridge in the pod, as for a virtual machine")
	case errors.Is(err, firewall.ErrNoEgressHook):
		return gap{reason: reasonNoEgressHook, message: problem.Sprintf("%s with NET_RAW, because %v", canForge, err).
			Fix("use Linux 5.16 or later with CONFIG_NETFILTER_EGRESS and CONFIG_NF_TABLES_NETDEV")}
	case errors.Is(err, errNotEthernet):
		return gap{reason: reasonNotEthernet, message: problem.Sprintf("the pod can forge source addresses, because %v", err).
			Fix("separate tenants by partition")}
	case errors.Is(err, errOlderPod):
		return gap{reason: reasonOlderPod, message: problem.Sprintf("%s, because %v", canForge, err).Fix("recreate the pod")}
	}
	return gap{}
}

// hasObstacle reports whether the state is that of an [obstacle].
func hasObstacle(state tables.SpoofingState) bool {
	return slices.Contains([]string{reasonBridgedGuest, reasonNoEgressHook, reasonNotEthernet, reasonOlderPod}, state.Reason)
}

// stateOf returns the state that reports the gaps. Its reason is that of the first gap that needs a fix, if one does.
func stateOf(gaps ...gap) (state tables.SpoofingState) {
	var messages []string
	for _, g := range gaps {
		if g == (gap{}) {
			continue
		}
		if state.Reason == "" || !state.NeedsFix && !g.isChosen {
			state.Reason = g.reason
			state.NeedsFix = !g.isChosen
		}
		messages = append(messages, g.message)
	}
	state.Message = problem.Join(messages)
	state.OnlyReceives = len(messages) == 1 && state.Reason == reasonOverhears
	return state
}

// withoutRules returns the state of an interface that has no rules for this cause.
func withoutRules(cause gap) tables.SpoofingState {
	state := stateOf(cause)
	state.Exempt = cause.isChosen
	return state
}
