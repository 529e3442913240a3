// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diff

import (
	"maps"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/ndev/networkreport"
	"github.com/cilium/networkdriver/pkg/ndev/provision"
)

func judge(r provision.Review, before, after *networkreport.Preview) *Network {
	n := &Network{Name: r.Name, Verdict: Unchanged, IsNew: r.Before == nil}
	for _, refusal := range r.Refusals {
		n.add(Effect{Verdict: Harmful, What: refusal})
	}
	if !r.Changes() {
		return n
	}
	n.Verdict = worse(n.Verdict, Safe)
	had := &networkreport.Description{}
	has := after.Networks[r.Name]
	if r.Before != nil {
		had = before.Networks[r.Name]
		n.Fields = changedFields(&r.Before.Spec, &r.After.Spec)
		if r.Before.Spec.DeviceClass != nil && r.After.Spec.DeviceClass == nil {
			n.add(Effect{
				Verdict: Harmful,
				What:    "its DeviceClass would be deleted, so no new or recreated pod that uses it would start",
			})
		}
		n.compareLimits(r.Before.Spec.Bandwidth, r.After.Spec.Bandwidth, has.Pods)
	}
	if has.NodeCount != nil {
		n.compareNodes(r, had.Nodes, has.Nodes)
	}
	n.comparePods(had.Pods, has.Pods)
	if len(has.Pods) > 0 && slices.Contains(n.Fields, "addressOwner") { // A claim does not show what its pod runs.
		n.add(Effect{Verdict: Unknown,
			What: "a pod that runs a virtual machine would differ in the owner of its address"})
	}
	for _, what := range slices.Concat(before.Unread, after.Unread) {
		n.add(Effect{Verdict: Unknown, What: "the command could not read " + what})
	}
	for _, warning := range r.Warnings {
		n.add(Effect{Verdict: Safe, What: warning})
	}
	return n
}

func changedFields(before, after *v2alpha1.CiliumNetworkDriverNetworkSpec) []string {
	// Both specs come from JSON, so they convert.
	had, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(before)
	has, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(after)
	fields := slices.AppendSeq(slices.Collect(maps.Keys(had)), maps.Keys(has))
	slices.Sort(fields)
	return slices.DeleteFunc(slices.Compact(fields), func(f string) bool { return reflect.DeepEqual(had[f], has[f]) })
}

// compareNodes finds the nodes that would stop serving, and those that have yet to try the network's device.
func (n *Network) compareNodes(r provision.Review, before, after []networkreport.Node) {
	was, is := byName(before), byName(after)
	for _, node := range before {
		_, stays := is[node.Name]
		if !stays && node.Trouble.Cause == "" && !slices.Contains(r.Nodes, node.Name) {
			n.add(Effect{Verdict: Harmful,
				What:  "the node would stop serving: the network no longer selects it or its devices",
				Nodes: []string{node.Name}})
		}
	}
	anyServes := slices.ContainsFunc(after, func(node networkreport.Node) bool { return node.Trouble.Cause == "" })
	for _, node := range after {
		old, isKnown := was[node.Name]
		e := Effect{Verdict: Safe, Nodes: []string{node.Name}}
		switch cause := node.Trouble.Cause; {
		case cause == "" && node.Warning != old.Warning && node.Warning != "":
			e.What = node.Warning
		case cause == "":
			continue
		case isKnown && old.Trouble.Cause == "":
			e.Verdict = Harmful
			e.What = "the node would stop serving: " + node.Trouble.String()
		case isKnown: // Its present trouble can hide another.
			e.Verdict = Unknown
			e.What = "the node does not serve now either: " + cause
		case !anyServes:
			e.Verdict = Harmful
			e.What = "no node would serve the network: " + node.Trouble.String()
		default:
			e.What = "the node would not serve the network: " + cause
		}
		n.add(e)
	}
	for _, node := range r.Nodes {
		if _, hasDevice := is[node]; !hasDevice {
			n.add(Effect{Verdict: Unknown, What: "only the node can tell whether it has the device",
				Nodes: []string{node}})
		}
	}
	if len(after)+len(r.Nodes) == 0 {
		n.add(Effect{Verdict: Unknown, What: "no present node has the network's pools, or matches its nodeSelector"})
	}
}

func byName(nodes []networkreport.Node) map[string]networkreport.Node {
	all := make(map[string]networkreport.Node, len(nodes))
	for _, node := range nodes {
		all[node.Name] = node
	}
	return all
}

// compareLimits lists the pods for a change of the bandwidth, which reaches them while they run.
func (n *Network) compareLimits(before, after *v2alpha1.NetworkBandwidth, pods []networkreport.Pod) {
	compare := func(field string, had, has uint64) {
		var e Effect
		switch {
		case has == had:
			return
		case has != 0 && (had == 0 || has < had): // Zero means no limit.
			e = Effect{Verdict: Harmful, What: "a lower limit " + field + " would apply to the running pod at once"}
		default:
			e = Effect{Verdict: Safe, What: "a higher or no limit " + field + " would apply to the running pod at once"}
		}
		for _, pod := range pods {
			e.Pods = []string{pod.Namespace + "/" + pod.Name}
			n.add(e)
		}
	}
	hadEgress, hadIngress := before.Rates()
	egress, ingress := after.Rates()
	compare("bandwidth.egress", hadEgress, egress)
	compare("bandwidth.ingress", hadIngress, ingress)
}

// comparePods finds the differences that the change adds. One that a pod has already is not its effect.
func (n *Network) comparePods(before, after []networkreport.Pod) {
	type difference struct{ pod, ifName, text string }
	known := map[difference]bool{}
	for _, pod := range before {
		for _, text := range pod.Outdated {
			known[difference{pod.Namespace + "/" + pod.Name, pod.Interface, text}] = true
		}
	}
	for _, pod := range after {
		name := pod.Namespace + "/" + pod.Name
		for _, text := range pod.Outdated {
			if !known[difference{name, pod.Interface, text}] {
				n.add(Effect{Verdict: Harmful, What: "the pod would differ: " + text, Pods: []string{name}})
			}
		}
	}
}
