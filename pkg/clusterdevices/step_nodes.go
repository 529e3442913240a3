// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package clusterdevices

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	schedulinghelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/ndev/advice"
	"github.com/cilium/networkdriver/internal/ndev/supply"
)

// distance is how far a node is from running the pod. The nearest nodes come first, because in a mixed cluster most
// nodes lack a device on purpose.
type distance int

const (
	devicesTaken distance = iota
	nodeClosed
	poolEmpty
	noSuchPool
	noConfig
)

// obstacle is what keeps a pod from a node.
type obstacle struct {
	advice.Advice
	distance distance
	subject  string
}

func (t *diagnoser) selects(node *corev1.Node) bool {
	matches, _ := nodeaffinity.GetRequiredNodeAffinity(t.pod).Match(node) // The API server has validated the terms.
	return matches
}

// closed returns why the scheduler skips a node for the pod, whatever its devices are.
func (t *diagnoser) closed(node *corev1.Node) (_ advice.Advice, found bool) {
	taint, found := schedulinghelpers.FindMatchingUntoleratedTaint(logr.Discard(), node.Spec.Taints,
		t.pod.Spec.Tolerations, func(t *corev1.Taint) bool { return t.Effect != corev1.TaintEffectPreferNoSchedule }, true)
	switch {
	case !found || t.pod.Spec.NodeName != "":
		return advice.Advice{}, false
	case taint.Key == corev1.TaintNodeUnschedulable:
		return advice.Advice{Cause: "the node is cordoned", Fix: "run: kubectl uncordon " + node.Name}, true
	case taint.Key == corev1.TaintNodeNotReady || taint.Key == corev1.TaintNodeUnreachable:
		return advice.Advice{Cause: "the node is not ready", Fix: "start the node and its kubelet"}, true
	}
	return advice.Advice{
		Cause: "the pod does not tolerate the node's taint " + taint.ToString(),
		Fix:   "add a toleration to the pod, or remove the taint",
	}, true
}

// candidates returns the nodes on which the scheduler looks for devices.
func (t *diagnoser) candidates() []*corev1.Node {
	return slices.DeleteFunc(slices.Clone(t.nodes), func(node *corev1.Node) bool {
		_, closed := t.closed(node)
		return closed || !t.selects(node)
	})
}

// checkNodes checks that some node has the devices, and otherwise says what each node lacks.
func (t *diagnoser) checkNodes() {
	if !t.counted || !t.nodesRead || slices.Contains(slices.Collect(maps.Values(t.fits)), true) {
		return
	}
	nodes := map[obstacle][]string{}
	var unselected []string
	for _, node := range t.nodes {
		unmet := t.unmetOn(node.Name)
		a, closed := t.closed(node)
		_, tried := t.fits[node.Name]
		var o obstacle
		switch {
		case !t.selects(node):
			if unmet == nil {
				unselected = append(unselected, node.Name)
			}
			continue
		case closed && unmet == nil:
			o = obstacle{a, nodeClosed, "the pod cannot use the free devices"}
		case closed:
			continue
		case unmet != nil:
			o.subject = t.demandSubject(unmet) + " cannot be met"
			o.Advice, o.distance = t.shortage(unmet, node.Name)
		case tried:
			o = obstacle{t.competition(), devicesTaken, "the pod's requests cannot be met together"}
		case len(t.fits) == maxTrials:
			continue
		default:
			return // The node may have the devices.
		}
		nodes[o] = append(nodes[o], node.Name)
	}
	t.reportObstacles(nodes, unselected)
}

// reportObstacles adds a finding for each group of nodes. unselected are the excluded nodes that have the devices.
func (t *diagnoser) reportObstacles(nodes map[obstacle][]string, unselected []string) {
	sorted := slices.SortedFunc(maps.Keys(nodes), func(a, b obstacle) int {
		return cmp.Or(cmp.Compare(a.distance, b.distance), len(nodes[b])-len(nodes[a]), slices.Compare(nodes[a], nodes[b]))
	})
	for _, o := range sorted {
		if o.distance >= noSuchPool && o.distance > sorted[0].distance {
			return // These nodes were never meant for the pod.
		}
		subject, see := o.subject+" on "+advice.Some(nodes[o]), seePending
		if o.distance >= poolEmpty {
			see = seeNoDevices
		}
		if len(unselected) > 0 {
			o.Fix = "let the pod's nodeSelector or affinity allow a node with free devices (" + advice.Some(unselected) +
				"), or " + o.Fix
		}
		t.advise(see, subject, o.Advice)
	}
}

// shortage explains why a node does not meet a demand.
func (t *diagnoser) shortage(d *demand, node string) (advice.Advice, distance) {
	s, needed := d.Nodes[node], int(d.Count)
	if needed == 0 {
		needed = s.Matching()
	}
	var a advice.Advice
	switch {
	case s.Matching() == 0:
		return t.absence(d, t.configs[node])
	case s.Matching() < needed:
		a.Cause = fmt.Sprintf("it asks for %d devices, but the node has only %d", needed, s.Matching())
		if s.Shared {
			a.Cause += ", because a shared NIC gives each request one interface"
		}
		possible := s.Matching()
		if class, err := t.classes.Get(d.Class); err == nil && supply.NamesInterface(class, t.drivers) {
			possible = 1 // The agent would refuse two devices with one name.
		}
		a.Fix = fmt.Sprintf("lower the number to %d in %s, and recreate the pod", possible, t.source(d.claim))
	case s.Tainted > 0 && s.Free+s.Tainted >= needed:
		a = s.Taint
	default:
		a.Cause = fmt.Sprintf("%d of %s in use, and it needs %d", s.InUse, advice.Count(s.Matching(), "matching device"), needed)
		more := "add devices, for example with vfCount"
		if s.Shared {
			a.Cause, more = "all subinterfaces that the NIC may have are in use", "raise the parent's links"
		}
		a.Fix = "delete a pod that has one"
		if config := t.configs[node]; config != nil && !d.Selector.IsForOtherDriver(t.drivers) {
			a.Fix += ` ("kubectl ndev" lists them), or ` + more + ": " + supply.EditConfig(config)
		}
	}
	return a, devicesTaken
}

// absence explains why a node publishes no matching device. config is nil if the node has none.
func (t *diagnoser) absence(d *demand, config *v2alpha1.CiliumNetworkDriverNodeConfig) (advice.Advice, distance) {
	mismatch := advice.Advice{
		Cause: "no device matches " + d.Selector.String(), Fix: "correct the selector in " + t.selectorSource(d),
	}
	if !t.configsRead || d.Selector.IsForOtherDriver(t.drivers) {
		mismatch.Fix += ", or check the driver that it names"
		return mismatch, noSuchPool
	}
	agent, notReady := supply.AgentTrouble(config)
	if config == nil {
		return cmp.Or(t.unappliedConfig(d), agent), noConfig
	}
	var pools []string
	for _, pool := range config.Spec.Pools {
		pools = append(pools, pool.PoolName)
		if !d.Selector.MayUse(pool) {
			continue
		}
		if empty, isEmpty := supply.PoolTrouble(config, pool); notReady || isEmpty {
			return cmp.Or(agent, empty), poolEmpty
		}
	}
	if !slices.ContainsFunc(config.Spec.Pools, d.Selector.MayUse) {
		mismatch.Cause += "; the node's pools are: " + cmp.Or(advice.Some(pools), "none")
		mismatch.Fix += ", or add the pool: " + supply.EditConfig(config)
		return cmp.Or(t.unappliedConfig(d), mismatch), noSuchPool
	}
	if !t.publishing[config.Name] {
		return supply.NoSlices(), poolEmpty
	}
	mismatch.Fix += `; "kubectl get resourceslices -o yaml" shows the devices' attributes`
	return mismatch, noSuchPool
}

// unappliedConfig returns why a ClusterConfig with a pool for the demand has no effect, if there is such a config.
func (t *diagnoser) unappliedConfig(d *demand) advice.Advice {
	for _, c := range t.clusterConfigs {
		switch ready := meta.FindStatusCondition(c.Status.Conditions, v2alpha1.ConditionReady); {
		case !slices.ContainsFunc(c.Spec.Spec.Pools, d.Selector.MayUse):
		case ready == nil:
			return advice.Advice{Cause: "the operator has not applied ClusterConfig " + c.Name, Fix: checkOperator}
		case ready.Reason == "NoMatchingNodes":
			return advice.Advice{
				Cause: "ClusterConfig " + c.Name + " selects no node",
				Fix:   "label the node, or correct the nodeSelector: kubectl edit ndcc " + c.Name,
			}
		case ready.Status != metav1.ConditionTrue:
			return advice.Split("ClusterConfig "+c.Name+" is not in effect: "+ready.Message,
				"correct it: kubectl edit ndcc "+c.Name)
		}
	}
	return advice.Advice{}
}

// competition explains why the allocator fails on a node that has enough devices for each single request.
func (t *diagnoser) competition() advice.Advice {
	for _, d := range t.demands {
		var attributes []string
		for _, c := range t.claims[d.claim.PodClaim].Spec.Devices.Constraints {
			if name := cmp.Or(c.MatchAttribute, c.DistinctAttribute); name != nil {
				attributes = append(attributes, string(*name))
			}
		}
		if len(attributes) > 0 {
			return advice.Advice{
				Cause: "no set of free devices meets the constraints on " + advice.Some(attributes),
				Fix:   "free or add such devices, or remove the constraints from " + t.source(d.claim) + " and recreate the pod",
			}
		}
	}
	return advice.Advice{
		Cause: "they need more devices or capacity than is free",
		Fix:   `request less, add devices, or delete a pod that has some ("kubectl ndev" lists them)`,
	}
}
