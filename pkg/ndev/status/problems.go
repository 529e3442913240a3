// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package status

import (
	"cmp"
	"slices"

	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Severity says what a problem means for the exit status. The values appear in JSON output.
type Severity string

const (
	// Error is a problem of the cluster, or of a pod that its author cannot correct, or a failed read.
	Error Severity = "Error"
	// Mistake is a problem that a tenant has caused, and that harms only that tenant.
	Mistake Severity = "Mistake"
	// Pending is a problem that may end by itself, such as that of a pod that has only just begun to start.
	Pending Severity = "Pending"
	// Warning is a problem under which pods work.
	Warning Severity = "Warning"
)

// rank is 0 for the worst severity.
func (s Severity) rank() int { return slices.Index([]Severity{Error, Mistake, Pending, Warning}, s) }

// Problem is one cause with all objects that it concerns. Its texts are about the first of them.
type Problem struct {
	Severity Severity `json:"severity"`
	advice.Advice
	// Next is the command that shows more.
	Next     string   `json:"next,omitempty"`
	Networks []string `json:"networks,omitempty"`
	Nodes    []string `json:"nodes,omitempty"`
	// Pods have the form NAMESPACE/NAME.
	Pods []string `json:"pods,omitempty"`
}

// problems groups problems by their cause.
type problems struct {
	all     []*Problem
	byCause map[cause]*Problem
	// isClusterWide is false for the status of one namespace.
	isClusterWide bool
	// lockedOut has the nodes whose agents the API server rejects. Only their waiting pods show that.
	lockedOut []string
}

type cause struct {
	severity Severity
	text     string
}

func (f *problems) add(p Problem) { f.addAs(p.Cause, p) }

// addAs adds a problem to the others that have had the same text.
func (f *problems) addAs(text string, p Problem) {
	key := cause{p.Severity, text}
	if known := f.byCause[key]; known != nil {
		known.Networks = append(known.Networks, p.Networks...)
		known.Nodes = append(known.Nodes, p.Nodes...)
		known.Pods = append(known.Pods, p.Pods...)
		return
	}
	if f.byCause == nil {
		f.byCause = map[cause]*Problem{}
	}
	f.byCause[key] = &p
	f.all = append(f.all, &p)
}

func (f *problems) addUnread(what string, err error) {
	if err != nil {
		f.add(unread(what + ": " + err.Error()))
	}
}

// unread is an error, because what the command has not read may be wrong.
func unread(what string) Problem {
	return Problem{Severity: Error, Advice: advice.Advice{
		Cause: "the command could not read " + what, Fix: "remove that cause, and run the command again",
	}}
}

// sorted orders the problems by severity. Those of the cluster keep their order and precede those of pods, which they
// often cause. Among these, the one with the most pods is first.
func (f *problems) sorted() []*Problem {
	all := append([]*Problem{}, f.all...)
	for _, p := range all {
		for _, names := range []*[]string{&p.Networks, &p.Nodes, &p.Pods} {
			sorted := slices.Sorted(slices.Values(*names))
			*names = slices.Compact(sorted)
		}
	}
	// Within a severity, the problems without pods come first, and then those with the most pods.
	slices.SortStableFunc(all, func(a, b *Problem) int {
		return cmp.Or(a.Severity.rank()-b.Severity.rank(), min(len(a.Pods), 1)-min(len(b.Pods), 1),
			len(b.Pods)-len(a.Pods))
	})
	return all
}
