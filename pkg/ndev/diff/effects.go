// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diff

import (
	"maps"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/outdated"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/ndev/networkreport"
	"github.com/cilium/networkdriver/pkg/ndev/provision"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// judge finds the effects on one network. [Network.conclude] turns them into its verdict.
func (f *facts) judge(r provision.Review) *Network {
	n := &Network{Name: r.Name, Verdict: Unchanged, IsNew: r.Before == nil}
	for _, refusal := range r.Refusals {
		n.add(Effect{Verdict: Harmful, What: refusal})
	}
	if !r.Changes() {
		return n
	}
	n.Verdict = Safe
	had := &networkreport.Description{}
	has := f.after.Networks[r.Name]
	if r.Before != nil {
		had = f.before.Networks[r.Name]
		n.Fields = changedFields(&r.Before.Spec, &r.After.Spec)
		if r.Before.Spec.DeviceClass != nil && r.After.Spec.DeviceClass == nil {
			n.add(Effect{Verdict: Harmful, Acceptable: len(has.Pods) == 0,
				What: "its DeviceClass would be deleted, so no new or recreated pod that uses it would start"})
		}
		n.compareLimits(r.Before.Spec.Bandwidth, r.After.Spec.Bandwidth, has.Pods)
	}
	if has.NodeCount != nil {
		n.compareNodes(r, had.Nodes, has.Nodes, len(has.Pods) == 0 && f.mayBeOnVF(r))
		f.addUndecidedNodes(n, r, has.Nodes)
		f.addDrains(n, r)
	}
	n.comparePods(had.Pods, has.Pods)
	f.compareNamespaces(n, r)
	f.addDoubts(n, r)
	n.compareCapabilities(r)
	if len(r.Unreserved) > 0 {
		n.add(Effect{Verdict: Harmful, Acceptable: true, What: "these addresses would leave staticRanges, " +
			"so another pod could take one while its own pod is recreated: " + advice.Some(r.Unreserved)})
	}
	if len(has.Pods) > 0 && slices.Contains(n.Fields, "addressOwner") { // A claim does not show what its pod runs.
		n.add(Effect{Verdict: Unknown, Acceptable: true,
			What: "a pod that runs a virtual machine would differ in the owner of its address"})
	}
	for _, what := range slices.Concat(f.before.Unread, f.after.Unread) {
		n.addUnread(what)
	}
	for _, warning := range r.Warnings {
		n.add(Effect{Verdict: Safe, What: warning})
	}
	return n
}

func (n *Network) addUnread(what string) {
	n.add(Effect{Verdict: Unknown, What: "the command could not read " + what})
}

func changedFields(before, after *v2alpha1.CiliumNetworkDriverNetworkSpec) []string {
	// Both specs come from JSON, so they convert.
	had, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(before)
	has, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(after)
	all := map[string]any{}
	maps.Copy(all, had)
	maps.Copy(all, has)
	fields := slices.Sorted(maps.Keys(all))
	return slices.DeleteFunc(fields, func(f string) bool { return reflect.DeepEqual(had[f], has[f]) })
}

// addDoubts names the new settings about which only the attach of a pod can decide.
func (f *facts) addDoubts(n *Network, r provision.Review) {
	configOf := func(of *network) (c claimconfig.DeviceConfig) {
		if of == nil {
			return c
		}
		c.Joined = devicefit.Settings(&of.Spec, &of.Spec)
		if f.isConverted(of) {
			c.CNI = &claimconfig.CNIConfig{}
		}
		return devicefit.WithClass(c, &of.Spec)
	}
	for _, doubt := range devicefit.NewDoubts(configOf(r.Before), configOf(r.After)) {
		n.add(Effect{Verdict: Unknown, Acceptable: true,
			What: problem.Sprintf("a new pod may not start, because %s", doubt.Cause).Fix("%s", doubt.Fix)})
	}
}

// compareCapabilities warns if the network begins to refuse a container that has no securityContext.
func (n *Network) compareCapabilities(r provision.Review) {
	refusingSetting := func(of *network) string {
		if of == nil {
			return ""
		}
		switch c := (claimconfig.DeviceConfig{Joined: devicefit.Settings(&of.Spec, &of.Spec)}); {
		case devicefit.IsStrict(c):
			return "a Strict policy"
		case devicefit.PodCapabilities(c) == v2alpha1.CapabilitiesNone:
			return "podCapabilities: None"
		}
		return ""
	}
	if setting := refusingSetting(r.After); setting != "" && refusingSetting(r.Before) == "" {
		n.add(Effect{Verdict: Safe, What: problem.Sprintf(
			"a pod with the default capabilities would not start, because %s refuses NET_RAW", setting).
			Fix("drop NET_RAW in each of its containers")})
	}
}

// compareNamespaces names the namespaces that could newly join, and a selector that admits none.
func (f *facts) compareNamespaces(n *Network, r provision.Review) {
	selector := r.After.Spec.NamespaceSelector
	admitsAll := selector != nil && len(selector.MatchLabels)+len(selector.MatchExpressions) == 0
	switch {
	case r.Before != nil && r.Before.Spec.HasNamespacesOf(&r.After.Spec), r.Before == nil && admitsAll:
		return
	case admitsAll:
		n.add(Effect{Verdict: Safe,
			What: "the network would open to all namespaces, also to those that are created later"})
		return
	}
	namespaces, err := f.namespaces()
	if err != nil {
		n.addUnread("the namespaces: " + err.Error())
		return
	}
	var added []string
	admitsAny := false
	for _, name := range slices.Sorted(maps.Keys(namespaces)) {
		if !netpolicy.Selects(r.After, namespaces[name]) {
			continue
		}
		admitsAny = true
		if r.Before != nil && !netpolicy.Selects(r.Before, namespaces[name]) {
			added = append(added, name)
		}
	}
	if !admitsAny {
		n.add(Effect{Verdict: Unknown, Acceptable: true, What: problem.Sprintf(
			"no pod could join, because namespaceSelector matches no namespace of the cluster or the input").
			Fix("correct it, or create or label a namespace")})
	}
	if len(added) > 0 {
		n.add(Effect{Verdict: Safe, What: "the network would open to more namespaces: " + advice.Some(added)})
	}
}

// compareLimits lists the pods for a change of the bandwidth, which reaches them while they run.
func (n *Network) compareLimits(before, after *v2alpha1.NetworkBandwidth, pods []networkreport.Pod) {
	bypassesLimit := func(d outdated.Difference) bool { return d.Topic == devicefit.Bandwidth }
	compare := func(field string, had, has uint64) {
		var e Effect
		switch {
		case has == had:
			return
		case has != 0 && (had == 0 || has < had): // Zero means no limit.
			e = Effect{Verdict: Harmful, Acceptable: true,
				What: "a lower limit " + field + " would apply to the running pod"}
		default:
			e = Effect{Verdict: Safe, What: "a higher or no limit " + field + " would apply to the running pod"}
		}
		for _, pod := range pods {
			if !slices.ContainsFunc(pod.Differences, bypassesLimit) {
				e.Pods = []string{pod.Namespace + "/" + pod.Name}
				n.add(e)
			}
		}
	}
	hadEgress, hadIngress := before.Rates()
	egress, ingress := after.Rates()
	compare("bandwidth.egress", hadEgress, egress)
	compare("bandwidth.ingress", hadIngress, ingress)
}

// comparePods finds the differences that the change adds. One that a pod has already is not its effect.
func (n *Network) comparePods(before, after []networkreport.Pod) {
	type difference struct {
		pod, ifName string
		outdated.Difference
	}
	known := map[difference]bool{}
	for _, pod := range before {
		for _, d := range pod.Differences {
			known[difference{pod.Namespace + "/" + pod.Name, pod.Interface, d}] = true
		}
	}
	for _, pod := range after {
		name := pod.Namespace + "/" + pod.Name
		for _, d := range pod.Differences {
			// Such a doubt concerns every new pod, so it is an effect on the network or on the node.
			isAboutNewPods := d.Recreated == outdated.AfterDrain ||
				(d.Recreated == outdated.MayFail && !d.FailsAfterReboot)
			if known[difference{name, pod.Interface, d}] || isAboutNewPods {
				continue
			}
			e := Effect{Verdict: Harmful, Acceptable: d.Recreated != outdated.Fails,
				What: "the pod would differ: " + d.Text, Pods: []string{name}}
			// A renumbering changes the fixed addresses too, but in manifests that the command does not see.
			if d.LosesFixedAddress && slices.Contains(n.Fields, "subnets") {
				e.acceptableWith = "subnets"
				e.What += "; give it a new address, and accept that with --accept " + n.Name + "=subnets"
			}
			n.add(e)
		}
	}
}
