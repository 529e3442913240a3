// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/managedby"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

const (
	removeCause  = "remove that cause"
	readAgentLog = "read the agent's log and dmesg on the node; the pod starts once the cause is gone"
)

// noAnswer matches kubelet's messages about a driver that it cannot reach.
var noAnswer = regexp.MustCompile(`is not registered|NodePrepareResources: rpc error`)

// explain quotes a problem with a claim, and chooses its fix.
func (t *diagnoser) explain(state *ClaimState, p problem.Problem) advice.Advice {
	if !advice.IsName(p.Network) || !slices.ContainsFunc(t.Networks, func(n NetworkState) bool { return n.Name == p.Network }) {
		p.Network = "NETWORK" // The message must not direct a command at a network that the pod does not join.
	}
	fix, causeSuffix := t.adviceForReason(state, p)
	a := advice.QuoteParts(p.Cause, p.Fix, fix, t.expectedFixes(state, p)...)
	a.Cause += causeSuffix
	switch config := t.configs[t.pod.Spec.NodeName]; {
	case !p.FromAgent && noAnswer.MatchString(p.Cause):
		a.Fix = "kubelet retries within 90 seconds; if it fails again, " + t.asAdministrator(supply.CheckAgent)
	case a.Fix != p.Fix: // The fix for the reason is complete.
	case p.Reason == problem.CapabilityRefused && config != nil:
		a.Fix += " (" + supply.EditConfig(config) + ")"
	case p.Reason == problem.RouteConflict: // A prepared device keeps its routes.
		a.Fix += "; then recreate the pod"
	case p.Permanent:
		a.Fix += "; after a change of the pod or its claim, recreate the pod"
	}
	return a
}

// expectedFixes returns those fixes of the agent that depend on the claim's devices, their pool or their network.
// One that lifts a restriction or changes a NIC counts only if the objects show that the pod asks for it.
func (t *diagnoser) expectedFixes(state *ClaimState, p problem.Problem) (fixes []string) {
	containers := slices.Concat(t.pod.Spec.InitContainers, t.pod.Spec.Containers)
	if p.Reason == problem.CapabilityRefused && slices.ContainsFunc(containers, addsNetAdmin) {
		return []string{"do without it, or set the pool's podCapabilities: " + v2alpha1.CapabilitiesNetAdmin}
	}
	for i := range state.Devices {
		fixes = append(fixes, t.commandsForNIC(&state.Devices[i])...)
	}
	for _, n := range t.networks {
		if podaddress.Parse(t.pod)[n.Name].MAC != "" {
			fixes = append(fixes,
				`ask an administrator to set its allowChosenMAC with "kubectl ndev set `+n.Name+` --allow-mac"`)
		}
		for _, subnet := range n.Spec.Subnets {
			fixes = append(fixes, "choose an address in "+subnet.Prefix().String())
		}
	}
	return fixes
}

func addsNetAdmin(c corev1.Container) bool {
	s := c.SecurityContext
	return s != nil && s.Capabilities != nil && slices.Contains(s.Capabilities.Add, "NET_ADMIN")
}

// commandsForNIC returns the agent's fixes for the NIC that the node has published for a device.
func (t *diagnoser) commandsForNIC(d *inventory.ListedDevice) (commands []string) {
	set := "on the node, run: ip link set " + cmp.Or(d.PF, d.HostInterface)
	if len(d.Problems) > 0 {
		commands = append(commands, set+" up")
	}
	if d.Manager == devicekind.Bridge &&
		slices.ContainsFunc(t.Networks, func(n NetworkState) bool { return n.VLAN != 0 }) {
		commands = append(commands, set+" type bridge vlan_filtering 1")
	}
	if slices.ContainsFunc(d.Problems, func(p inventory.DeviceProblem) bool { return p.Value == "MTUTooSmall" }) {
		if n := t.networks[d.Use.Network]; n != nil {
			commands = append(commands, fmt.Sprint(set, " mtu ", n.Spec.MTU))
		}
	}
	return commands
}

// adviceForReason returns the fix for a problem's reason, and what the plugin can append to its cause. Unlike the
// agent, the plugin knows where the user has written the claim.
func (t *diagnoser) adviceForReason(state *ClaimState, p problem.Problem) (fix, causeSuffix string) {
	fix = t.asAdministrator(readAgentLog)
	if p.Fix != "" {
		fix = removeCause
	}
	edit := t.editNetwork(p.Network)
	sources := t.parameterSources(state)
	switch p.Reason {
	case problem.InvalidClaim:
		fix = "correct " + sources + ", and recreate the pod"
	case problem.CapabilityRefused:
		fix = "drop that capability in the container's securityContext, and recreate the pod"
	case problem.InvalidAnnotation:
		fix = "correct or remove that annotation of the pod"
	case problem.NoNetwork:
		fix = "create the network, or correct its name in " + sources + ` and recreate the pod; ` +
			`"kubectl ndev list" shows the networks`
	case problem.InvalidNetwork:
		fix = "correct the network" + edit
	case problem.NetworkConflict:
		causeSuffix = t.conflictOf(p.Network)
		fix = "correct the network" + edit
	case problem.NamespaceRefused:
		causeSuffix = t.selectorOf(p.Network)
		fix = t.admitNamespace(p.Network)
	case problem.PoolRefused:
		fix = "use a class of those pools, or add the device's pool to the network" + edit
	case problem.NoAddress:
		switch {
		case p.Fix != "": // The agent knows more than that the network is full.
		case slices.Contains(t.heldByOldPods, p.Network):
			rollout := t.adviseRollout()
			causeSuffix = "; " + rollout.Cause
			fix = rollout.Fix
		default:
			fix = `delete a pod that has an address ("kubectl ndev describe ` + p.Network + `"), or add a range or ` +
				"subnet to the network" + edit
		}
	case problem.NoParent:
		fix = "give the node that NIC again, or recreate the pod so that it runs on another node"
	case problem.DeviceGone:
		fix = "recreate the pod, so that the scheduler allocates another device"
	case problem.DeviceHeld:
		fix = `wait until that pod has stopped; if it was deleted by force, find it with "crictl pods" on the node`
	case problem.NotMovedByCNI:
		fix = "check those two annotations and that Multus runs, and recreate the pod"
	case problem.InterfaceNameTaken:
		fix = "set another podIfName in " + sources + ", and recreate the pod"
	}
	return fix, causeSuffix
}

// admitNamespace returns the fix for a network that the pod's namespace may not join.
func (t *diagnoser) admitNamespace(network string) string {
	fix := "make the network's namespaceSelector select the namespace " + t.pod.Namespace
	if n := t.networks[network]; n != nil {
		owner := managedby.Of(n)
		names := supply.NamedNamespaces(n.Spec.NamespaceSelector)
		// No label helps where the selector is missing or lists names.
		if s := n.Spec.NamespaceSelector; s != nil && !selectsByName(s.AsLabelSelector()) {
			fix = "label the namespace, or " + fix
		}
		switch {
		case owner == managedby.NAD:
			return "use a NetworkAttachmentDefinition in the namespace " + t.pod.Namespace + ", because NADs manage this network"
		case owner == "" && !managedby.IsApplied(n) && names != nil:
			return "to let it join, run: kubectl ndev set " + network + " --namespaces " +
				strings.Join(append(names, t.pod.Namespace), ",")
		}
	}
	return fix + t.editNetwork(network)
}

func selectsByName(s *metav1.LabelSelector) bool {
	_, matches := s.MatchLabels[corev1.LabelMetadataName]
	return matches || slices.ContainsFunc(s.MatchExpressions, func(r metav1.LabelSelectorRequirement) bool {
		return r.Key == corev1.LabelMetadataName
	})
}

// parameterSources names the objects from which a claim has its parameters.
func (t *diagnoser) parameterSources(state *ClaimState) string {
	var sources []string
	for _, p := range state.Parameters {
		if p.Source == sourceClaim {
			sources = append(sources, t.source(state))
			continue
		}
		for _, r := range state.Requests {
			sources = append(sources, t.classSource(r.Class))
		}
	}
	slices.Sort(sources)
	return cmp.Or(strings.Join(slices.Compact(sources), " or "), t.source(state))
}

// isResolved reports whether the present objects contradict a problem. Kubelet retries only after a minute, and a user
// who has applied a fix asks again sooner.
func (t *diagnoser) isResolved(p problem.Problem) bool {
	switch n := t.networks[p.Network]; p.Reason {
	case problem.NoRuntime:
		return t.Node != nil && meta.IsStatusConditionTrue(t.Node.Conditions, v2alpha1.ConditionReady)
	case problem.NoNetwork:
		return n != nil
	case problem.NamespaceRefused:
		return n != nil && t.namespace != nil && netpolicy.Selects(n, t.namespace.Labels)
	}
	return false
}
