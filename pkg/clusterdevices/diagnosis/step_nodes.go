// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	schedulinghelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// This file explains why no node can give a pending pod its devices. A demand is one request or limit of the pod, and
// an obstacle is what keeps the pod from one node.
//
// For example, a pod asks for one VF of the pool fast. All such VFs of node-1 and node-2 are in use, node-3 has a free
// one but is cordoned, and node-4 has no such pool. The first two nodes have the same obstacle, so they share a
// finding. It comes first, because those nodes are nearest to running the pod. The second finding says to uncordon
// node-3. No finding names node-4, which may lack the pool on purpose. It would be named only if no node were nearer.

// distance is how far a node is from running the pod. The nearest nodes come first, because in a mixed cluster most
// nodes lack a device on purpose.
type distance int

const (
	devicesTaken distance = iota
	nodeDown
	poolEmpty
	// The nodes from here on may never have been meant for the pod.
	nodeTainted
	noSuchPool
	noConfig
	controlPlane
)

// obstacle is what keeps a pod from a node.
type obstacle struct {
	advice.Advice
	distance distance
	subject  string
	// kind is [Mistake] for a node that may lack the devices on purpose, because any pod can select such a node.
	kind Kind
}

func (t *diagnoser) selects(node *corev1.Node) bool {
	matches, _ := nodeaffinity.GetRequiredNodeAffinity(t.pod).Match(node) // The API server has validated the terms.
	return matches
}

// closed returns why the scheduler skips a node for the pod, whatever its devices are.
func (t *diagnoser) closed(node *corev1.Node) (o obstacle, found bool) {
	taint, found := schedulinghelpers.FindMatchingUntoleratedTaint(logr.Discard(), node.Spec.Taints,
		t.pod.Spec.Tolerations, func(t *corev1.Taint) bool { return t.Effect != corev1.TaintEffectPreferNoSchedule }, true)
	o = obstacle{subject: "the pod cannot use the devices", kind: Mistake, distance: nodeTainted, Advice: advice.Advice{
		Cause: "it does not tolerate the node's taint " + taint.ToString(),
		Fix:   "add a toleration to the pod, or remove the taint",
	}}
	switch taint.Key {
	case corev1.TaintNodeUnschedulable:
		o.Cause = "the node is cordoned"
		o.Fix = "run: kubectl uncordon " + node.Name
		o.distance = nodeDown
	case corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable:
		o.Cause = "the node is not ready"
		o.Fix = "start the node and its kubelet"
		o.distance = nodeDown
	case "node.cilium.io/agent-not-ready": // A pod that tolerates this taint would start without its primary network.
		o.Cause = "Cilium's agent on the node is not ready"
		o.distance = nodeDown
		o.Fix = "wait for Cilium's agent; to see its state, run: kubectl get pods -A -o wide -l k8s-app=cilium"
	case "node-role.kubernetes.io/control-plane":
		o.distance = controlPlane
	}
	if o.distance == nodeDown {
		o.kind = Fault
	}
	return o, found && t.pod.Spec.NodeName == ""
}

// candidates returns the nodes on which the scheduler looks for devices.
func (t *diagnoser) candidates() (nodes []*corev1.Node) {
	for _, node := range t.nodes {
		if _, closed := t.closed(node); !closed && t.selects(node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// hasFailingSelector reports whether the selector of a demand fails on a candidate.
func (t *diagnoser) hasFailingSelector() bool {
	candidates := t.candidates()
	for _, d := range t.demands {
		for _, node := range candidates {
			if d.Nodes[node.Name].Err != nil {
				return true
			}
		}
	}
	return false
}

func (t *diagnoser) fitsSomeNode() bool {
	for _, fits := range t.fits {
		if fits {
			return true
		}
	}
	return false
}

// checkNodes checks that some node has the devices, and otherwise says what each node lacks.
func (t *diagnoser) checkNodes() {
	// A selector that fails has a finding already, and its counts mean nothing.
	if t.hasFailingSelector() {
		return
	}
	if !t.counted || !t.nodesRead || t.fitsSomeNode() {
		return
	}
	nodes := map[obstacle][]string{}
	var unselected []string
	for _, node := range t.nodes {
		unmet := t.unmetOn(node.Name)
		o, closed := t.closed(node)
		_, tried := t.fits[node.Name]
		switch {
		case !t.selects(node):
			if unmet == nil {
				unselected = append(unselected, node.Name)
			}
			continue
		case closed && unmet == nil:
		case closed:
			if t.shortage(unmet, node).distance > poolEmpty {
				continue
			}
		case unmet != nil:
			o = t.shortage(unmet, node)
			o.subject = t.demandSubject(unmet) + " cannot be met"
		case tried:
			o = obstacle{Advice: t.competition(), kind: Mistake, distance: devicesTaken}
			o.subject = "the pod's requests cannot be met together"
		case len(t.fits) == maxTrials:
			continue
		default:
			return // The node may have the devices.
		}
		nodes[o] = append(nodes[o], node.Name)
	}
	t.reportObstacles(nodes, unselected)
	t.checkAutoscaler()
}

// reportObstacles adds a finding for each group of nodes. unselected are the excluded nodes that have the devices.
func (t *diagnoser) reportObstacles(nodes map[obstacle][]string, unselected []string) {
	sorted := slices.SortedFunc(maps.Keys(nodes), func(a, b obstacle) int {
		return cmp.Or(cmp.Compare(a.distance, b.distance), len(nodes[b])-len(nodes[a]), slices.Compare(nodes[a], nodes[b]))
	})
	for _, o := range sorted {
		if o.distance >= nodeTainted && o.distance > sorted[0].distance {
			return
		}
		subject := o.subject + " on " + advice.Some(nodes[o])
		see := seePending
		if o.distance == poolEmpty || o.distance == noSuchPool || o.distance == noConfig {
			see = seeNoDevices
		}
		if len(unselected) > 0 {
			o.Fix = "let the pod's nodeSelector or affinity allow a node with free devices (" + advice.Some(unselected) +
				"), or " + o.Fix
		}
		t.advise(o.kind, see, subject, o.Advice)
	}
}

// shortage explains why a node does not meet a demand.
func (t *diagnoser) shortage(d *demand, node *corev1.Node) obstacle {
	s := d.Nodes[node.Name]
	needed := int(d.Count)
	if needed == 0 {
		needed = s.Matching()
	}
	config := t.configs[node.Name]
	if config != nil && !d.Selector.IsForOtherDriver() {
		if resize, found := d.Selector.Resize(config, node.Spec.Unschedulable); found {
			return obstacle{Advice: resize, kind: Fault, distance: devicesTaken}
		}
	}
	var a advice.Advice
	kind := Fault
	switch {
	case s.Matching() == 0:
		return t.absence(d, node)
	case s.Matching() < needed:
		a.Cause = fmt.Sprintf("it asks for %d devices, but the node has only %d", needed, s.Matching())
		kind = Mistake
		if s.PFs {
			a.Cause += ", because pool " + advice.Some(s.Pools) + " publishes PFs, and a request or a limit " +
				"takes at most one VF of each"
			a.Fix = "use a claim template with one request for each VF, or set publish: VFs in the pool"
			break
		}
		a.Fix = fmt.Sprintf("lower the number to %d in %s, and recreate the pod", s.Matching(), t.source(d.claim))
		if s.Shared {
			a.Cause += ", because a request or a limit takes a shared NIC only once"
			a.Fix = fmt.Sprintf("use %d requests of one device each, in a claim template or as a limit of 1 in each of "+
				"%[1]d containers; or %s", needed, a.Fix)
		}
	case s.Tainted > 0 && s.Free+s.Tainted >= needed:
		a = s.Taint
	default:
		a.Cause = fmt.Sprintf("%d of %s in use, and it needs %d", s.InUse, advice.Count(s.Matching(), "matching device"), needed)
		more := "add devices, for example with vfCount"
		if s.Shared {
			a.Cause = "all subinterfaces that the NIC may have are in use"
			more = "raise the parent's links"
		}
		if s.PFs {
			a.Cause = fmt.Sprintf("all VFs of %d of %s are in use", s.InUse, advice.Count(s.Matching(), "matching PF"))
		}
		if t.expectsPreemption() {
			a.Cause += "; the scheduler preempts no pod for a device, whatever the priorities"
		}
		a.Fix = "delete a pod that has one"
		if config != nil && !d.Selector.IsForOtherDriver() {
			a.Fix += ` ("kubectl ndev" lists them), or ` + more + t.editDevices(d, config)
		}
		a = t.blameRefused(a, s)
	}
	return obstacle{Advice: a, kind: kind, distance: devicesTaken}
}

// competition explains why the allocator fails on a node that has enough devices for each single request.
func (t *diagnoser) competition() advice.Advice {
	for _, d := range t.demands {
		var attributes []string
		for _, c := range t.claims[d.claim.PodClaim].Spec.Devices.Constraints {
			if c.MatchAttribute != nil {
				attributes = append(attributes, string(*c.MatchAttribute))
			} else if c.DistinctAttribute != nil {
				attributes = append(attributes, string(*c.DistinctAttribute))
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
