// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
)

// PodChecker runs the checks of the webhook and of the agent.
type PodChecker interface {
	Check(pod *corev1.Pod) (warnings []string, err error)
	// CheckRestriction returns an error if a pool with claims: NetworkOnly refuses the template's parameters.
	CheckRestriction(template *resourceapi.ResourceClaimTemplate) error
}

// verdict is what the summary says about one workload.
type verdict struct {
	title   string
	details []string
}

func newVerdict(title string, details ...string) verdict {
	sorted := slices.Sorted(slices.Values(details))
	return verdict{title, slices.Compact(sorted)}
}

// linesOf prints each detail once. One that several verdicts have gets a number, to which the later ones refer.
func linesOf(verdicts []verdict) (lines []string) {
	uses := map[string]int{}
	for _, v := range verdicts {
		for _, detail := range v.details {
			uses[detail]++
		}
	}
	labels := map[string]string{}
	for _, v := range verdicts {
		var own, earlier []string
		for _, detail := range v.details {
			switch {
			case labels[detail] != "":
				earlier = append(earlier, labels[detail])
			case uses[detail] > 1:
				labels[detail] = fmt.Sprintf("[%d]", len(labels)+1)
				own = append(own, "    "+detail+" "+labels[detail])
			default:
				own = append(own, "    "+detail)
			}
		}
		title := "  " + v.title
		if len(earlier) > 0 {
			title += "; see " + strings.Join(earlier, ", ")
		}
		lines = append(append(lines, title), own...)
	}
	return lines
}

// summarize judges the workloads. Call it after the sources have written their reports.
func (c *converter) summarize(result *Result, checker PodChecker) {
	if len(c.workloads) == 0 {
		result.Summary = []string{"Summary: the input has no workloads. Include them to learn whether they will start."}
		return
	}
	var unchanged, changed, doubtful, stopped []verdict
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
		if w.failure == "" {
			w.takeNotes()
		}
		switch {
		case w.failure != "":
			stopped = append(stopped, newVerdict("will not start: "+w.name+": "+w.failure))
		case len(w.doubts) > 0:
			doubtful = append(doubtful, newVerdict("may start: "+w.name, slices.Concat(w.doubts, w.changes)...))
		case len(w.changes) > 0:
			changed = append(changed, newVerdict("will change: "+w.name, w.changes...))
		default:
			unchanged = append(unchanged, newVerdict("will start: "+w.name))
		}
	}
	head := fmt.Sprintf("Summary of the workloads: %d will start, %d will start with changes, %d will not start.",
		len(unchanged), len(changed), len(stopped))
	if len(doubtful) > 0 {
		head += fmt.Sprintf(" %d more passed the checks, but depend on something that was not checked.", len(doubtful))
	}
	result.Summary = append([]string{head}, linesOf(slices.Concat(stopped, doubtful, changed, unchanged))...)
	result.Stopped = len(stopped)
}

// judge applies what the converter knows about a workload's networks.
func (c *converter) judge(w *workload, demand map[string]int64) {
	for i, a := range w.attachments {
		s := w.selections[i]
		if a == nil && c.hasUnreadGenerator {
			w.failf("the input lacks its network %s; %s", s.Network, includeDefinitions)
			continue
		}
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

// takeNotes removes from the report what the workload's verdict says already.
func (w *workload) takeNotes() {
	for _, s := range w.sources {
		for _, detail := range slices.Concat(w.doubts, w.changes) {
			s.notes = slices.DeleteFunc(s.notes, func(note string) bool {
				return strings.HasSuffix(detail, ": "+strings.TrimPrefix(note, "warning: "))
			})
		}
	}
}

func (w *workload) addChanges(subject string, from *source) {
	w.sources = append(w.sources, from)
	for _, change := range from.changes {
		w.changes = append(w.changes, subject+": "+change)
	}
}
