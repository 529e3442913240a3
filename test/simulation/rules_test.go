// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"fmt"
	"time"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
)

// marks is a setting in the API server that running pods follow, and what the kernel has of it.
type marks struct {
	wanted int
	// inPods is keyed by [markKey].
	inPods map[string]int
}

func markKey(i podinterface.Interface) string { return i.NetNS() + " " + i.ID() }

// changeMarks changes the setting until the faults stop.
func (s *sim) changeMarks() {
	change := func() {
		if s.faults.quiet {
			return
		}
		s.marks.wanted++
		s.note("  the mark is now %d", s.marks.wanted)
		if s.agent != nil {
			s.agent.Manager.RulesChanged("")
		}
	}
	for {
		s.do(&call{process: s.world, key: "marks", poll: true, takes: span{5 * time.Second, time.Minute}, effect: change})
	}
}

// markRule is the rule of one run of the agent. It does not know what an earlier run has applied, so it relies on the
// update that follows each start.
type markRule struct {
	node    *simNode
	fetched int
	// applied is keyed by [markKey].
	applied map[string]int
}

func (w *simNode) rules() []podtraffic.Rule {
	if w.sim.marks == nil {
		return nil
	}
	return []podtraffic.Rule{&markRule{node: w, applied: map[string]int{}}}
}

func (*markRule) Traits() podtraffic.Traits { return podtraffic.Traits{Name: "mark"} }

func (*markRule) Applies(t podtraffic.Target) bool {
	return t.Link() != nil && (t.At == podtraffic.Entered || t.At == podtraffic.Changed)
}

func (r *markRule) Outdated(t podtraffic.Target) bool {
	applied, isKnown := r.applied[markKey(t.Interface)]
	return isKnown && applied != r.node.sim.marks.wanted
}

func (r *markRule) Fetch(ctx context.Context, _ podtraffic.Target) (podtraffic.Update, error) {
	return podtraffic.Update{}, r.node.client.request(ctx, "get the mark", func() error {
		r.fetched = r.node.sim.marks.wanted
		return nil
	})
}

func (r *markRule) Apply(t podtraffic.Target) (podinterface.Interface, error) {
	key := markKey(t.Interface)
	return t.Interface, r.node.ask(withActor(r.node.ctx, "mark of "+key), "set it", nil, func() error {
		r.node.sim.marks.inPods[key] = r.fetched
		r.applied[key] = r.fetched
		return nil
	})
}

// markViolations describes the interfaces in pods that lack the present mark, or still report a failure.
func (s *sim) markViolations() (violations []string) {
	if s.marks == nil {
		return nil
	}
	rows, _ := s.agent.Manager.Executor.Rows()
	for _, i := range podinterface.Of(rows) {
		mark := s.marks.inPods[markKey(i)]
		failures := i.Stored().RuleFailures()
		if i.Link() != nil && (mark != s.marks.wanted || len(failures) > 0) {
			violations = append(violations,
				fmt.Sprintf("%s has mark %d instead of %d, and reports %q", markKey(i), mark, s.marks.wanted, failures))
		}
	}
	return violations
}
