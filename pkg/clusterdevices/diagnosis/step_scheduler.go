// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"cmp"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// searchTimeout matches the scheduler's message for an allocation that it has given up. Older schedulers do not name
// the node.
var searchTimeout = regexp.MustCompile(`(?:node (\S+): )?timed out trying to allocate devices`)

// checkSearch explains an allocation that has timed out. The node that causes it keeps the pod from all other nodes.
func (t *diagnoser) checkSearch() {
	match := searchTimeout.FindStringSubmatch(t.podCondition(corev1.PodScheduled).Message)
	if match == nil || t.pod.Spec.NodeName != "" {
		return
	}
	const subject = "the scheduler times out while it tries the combinations of devices on "
	nodes := slices.DeleteFunc(t.candidates(), func(n *corev1.Node) bool {
		if !t.counted {
			return true
		}
		if named := match[1]; named != "" {
			return n.Name != named
		}
		return t.unmetOn(n.Name) == nil
	})
	if len(nodes) == 0 {
		kind := Mistake
		if !t.counted {
			kind = Unknown
		}
		t.missing(kind, seeScheduler, t.asAdministrator("set publish: PFs in the pools of the pod's VFs")+"; "+askViewer,
			subject+"%s", cmp.Or(advice.Name(match[1]), "a node"))
		return
	}
	node := nodes[0]
	a := t.competition()
	if unmet := t.unmetOn(node.Name); unmet != nil {
		a = t.shortage(unmet, node).Advice
		a.Cause = "it lacks " + t.wantedOf(unmet) + ": " + a.Cause
	}
	var pools []string
	for _, d := range t.demands {
		pools = append(pools, d.Nodes[node.Name].PoolsOfVFs...)
	}
	prevention := "list the most specific requests first, or use one request with a count"
	slices.Sort(pools)
	pools = slices.Compact(pools)
	if len(pools) > 0 {
		prevention = "set publish: PFs in the pools " + advice.Some(pools)
	}
	a.Fix = prevention + "; until then, run: kubectl cordon " + node.Name + "; or " + a.Fix
	t.advise(Mistake, seeScheduler, subject+node.Name, a) // Any tenant can write requests that take so long.
}

// wantedOf names the pools that serve a demand on any node, or else the demand.
func (t *diagnoser) wantedOf(d *demand) string {
	var pools []string
	for _, stock := range d.Nodes {
		pools = append(pools, stock.Pools...)
	}
	if len(pools) == 0 {
		return "a device for " + t.demandSubject(d)
	}
	slices.Sort(pools)
	return "a device of pool " + advice.Some(slices.Compact(pools))
}

// expectsPreemption reports whether the pod would evict other pods for a device plugin's resource.
func (t *diagnoser) expectsPreemption() bool {
	return ptr.Deref(t.pod.Spec.Priority, 0) > 0 &&
		ptr.Deref(t.pod.Spec.PreemptionPolicy, corev1.PreemptLowerPriority) != corev1.PreemptNever
}

// checkAutoscaler says why no node is added for a pod whose devices no node has.
func (t *diagnoser) checkAutoscaler() {
	isKarpenters := func(n *corev1.Node) bool { return n.Labels["karpenter.sh/nodepool"] != "" }
	switch {
	case len(t.Missing) == 0:
	case aboutDevices.MatchString(t.latest("NotTriggerScaleUp").Message):
		t.missing(Mistake, seeAutoscaler,
			"keep one node in each node group that has the devices, and request them with a claim template",
			"the Cluster Autoscaler adds no node: it learns the devices of a group only from the group's nodes")
	case slices.ContainsFunc(t.nodes, isKarpenters):
		t.missing(Mistake, seeAutoscaler, "add a node with the devices yourself",
			"Karpenter adds no node: by default, it ignores claims, and it does not know the driver's limits")
	}
}
