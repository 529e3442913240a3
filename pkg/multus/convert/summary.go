// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
)

// PodChecker runs the checks of the webhook and of the agent.
type PodChecker interface {
	Check(pod *corev1.Pod) (warnings []string, err error)
	// CheckRestriction returns an error if a pool with claims: NetworkOnly refuses the template's parameters.
	CheckRestriction(template *resourceapi.ResourceClaimTemplate) error
}

// verdict is a section of the summary.
type verdict struct {
	count int
	lines []string
}

// add lists a workload, with a line for each distinct detail.
func (v *verdict) add(title string, details ...string) {
	v.count = v.count + 1
	v.lines = append(v.lines, "  "+title)
	for _, detail := range slices.Compact(slices.Sorted(slices.Values(details))) {
		v.lines = append(v.lines, "    "+detail)
	}
}

// summarize judges the workloads. Call it after the sources have written their reports.
func (c *converter) summarize(result *Result, checker PodChecker) {
	if len(c.workloads) == 0 {
		result.Summary = []string{"Summary: the input has no workloads. Include them to learn whether they will start."}
		return
	}
	var unchanged, changed, doubtful, stopped verdict
	demand := c.countDemand()
	for _, w := range c.workloads {
		c.judge(w, demand)
		if w.failure == "" && checker != nil {
			warnings, err := checker.Check(w.pod)
			if err != nil {
				w.failf("%v", err)
			}
			for _, warning := range warnings {
				result.Report = append(result.Report, w.name+": "+warning)
			}
		}
		if checker == nil {
			w.doubts = append(w.doubts, "for the checks of the webhook and the agent, run this command on Linux")
		}
		switch {
		case w.failure != "":
			stopped.add("will not start: " + w.name + ": " + w.failure)
		case len(w.doubts) > 0:
			doubtful.add("may start: "+w.name, slices.Concat(w.doubts, w.changes)...)
		case len(w.changes) > 0:
			changed.add("will change: "+w.name, w.changes...)
		default:
			unchanged.add("will start: " + w.name)
		}
	}
	head := fmt.Sprintf("Summary of the workloads: %d will start, %d will start with changes, %d will not start.",
		unchanged.count, changed.count, stopped.count)
	if doubtful.count > 0 {
		head += fmt.Sprintf(" %d more passed the checks, but depend on something that was not checked.", doubtful.count)
	}
	result.Summary = slices.Concat([]string{head}, unchanged.lines, changed.lines, doubtful.lines, stopped.lines)
	result.Stopped = stopped.count
}

// judge applies what the converter knows about a workload's networks.
func (c *converter) judge(w *workload, demand map[string]int64) {
	for i, a := range w.attachments {
		s := w.selections[i]
		if a == nil {
			w.failf("the input lacks its network %s; include it, or pass --namespace", s.Network)
			continue
		}
		key := c.findResource(a.resourceName)
		definition := c.definedBy[cmp.Or(key, a.resourceName)]
		switch {
		case a.source.failed():
			w.failf("its network %s is not converted: %s", s.Network, a.source.failure)
		case definition != nil && definition.failed() && a.resource.poolCount == 0:
			w.failf("its resource %s is not converted: %s", a.resourceName, definition.failure)
		case a.resource != nil && a.resource.poolCount == 0:
			w.doubts = append(w.doubts, "the input does not define its resource "+a.resourceName+"; include the "+
				"policy or the device plugin's configuration, or configure the pool "+a.resource.name)
		}
		w.addChanges("network "+s.Network.Name, a.source)
		c.addResourceChanges(w, a.resourceName)
		if w.isMachine {
			w.judgeMachine(a, w.coreBindings[i])
		}
		if !a.source.failed() {
			w.judgeRules(a)
			c.judgeReplicas(w, i, demand[a.parameters.Network])
		}
		if s.DefaultRoute {
			w.changes = append(w.changes,
				"despite default-route, the ranges of the Helm value clusterCIDRs stay on eth0")
		}
	}
	for _, limit := range w.limits {
		c.addResourceChanges(w, limit)
	}
	c.judgeSupply(w)
	c.judgeRefusals(w)
}

// addResourceChanges adds the changes of all objects that define an extended resource.
func (c *converter) addResourceChanges(w *workload, name string) {
	key := cmp.Or(c.findResource(name), name)
	if c.definedBy[key] == nil || c.definedBy[key].isAccelerator {
		return
	}
	w.addChanges("resource "+name, c.definedBy[key])
	for _, p := range c.pools {
		if p.resourceKey == key {
			w.addChanges("resource "+name, p.source)
			w.judgePool(p)
		}
	}
}

func (w *workload) addChanges(subject string, from *source) {
	for _, change := range from.changes {
		w.changes = append(w.changes, subject+": "+change)
	}
}
