// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// PodChecker runs the checks of the webhook and of the agent.
type PodChecker interface {
	Check(pod *corev1.Pod) (warnings []string, err error)
}

// summarize judges the workloads. Call it after the sources have written their reports.
func (c *converter) summarize(result *Result, objects []runtime.Object) {
	if len(c.workloads) == 0 {
		result.Summary = []string{"Summary: the input has no workloads. Include them to learn whether they will start."}
		return
	}
	var checker PodChecker
	if c.NewChecker != nil {
		checker = c.NewChecker(objects)
	}
	var unchanged, changed, stopped []string
	for _, w := range c.workloads {
		if c.judge(w); w.failure == "" && checker != nil {
			warnings, err := checker.Check(w.pod)
			if err != nil {
				w.failf("%v", err)
			}
			for _, warning := range warnings {
				result.Report = append(result.Report, w.name+": "+warning)
			}
		}
		switch slices.Sort(w.changes); {
		case w.failure != "":
			stopped = append(stopped, "  will not start: "+w.name+": "+w.failure)
		case len(w.changes) > 0:
			changed = append(changed, "  will change: "+w.name+": "+strings.Join(slices.Compact(w.changes), "; "))
		default:
			unchanged = append(unchanged, "  will start: "+w.name)
		}
	}
	head := fmt.Sprintf("Summary of the workloads: %d will start, %d will start with changes, %d will not start.",
		len(unchanged), len(changed), len(stopped))
	if checker == nil {
		head += " For the checks of the webhook and the agent, run this command on Linux."
	}
	result.Summary, result.Stopped = slices.Concat([]string{head}, unchanged, changed, stopped), len(stopped)
}

// judge applies what the converter knows about a workload's networks.
func (c *converter) judge(w *workload) {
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
			w.failf("its network %s is not converted", s.Network)
		case definition != nil && definition.failed() && a.resource.poolCount == 0:
			w.failf("its resource %s is not converted", a.resourceName)
		case a.resource != nil && a.resource.poolCount == 0:
			w.changes = append(w.changes, "it needs a pool named "+a.resource.name+", which the output lacks")
		case a.source.changesPods || definition != nil && definition.changesPods:
			w.changes = append(w.changes, "see network "+s.Network.Name)
		}
		if s.DefaultRoute {
			w.changes = append(w.changes,
				"despite default-route, the ranges of the Helm value clusterCIDRs stay on eth0")
		}
	}
}
