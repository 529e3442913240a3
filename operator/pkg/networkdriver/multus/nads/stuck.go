// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"errors"

	"k8s.io/apimachinery/pkg/util/sets"
)

// A backlog gets one change in a pass, but some edits fail one by one and succeed together: those of NADs that share a
// network, or that exchange their ranges. This file lets them proceed without a long pass, for whose end all other
// namespaces would wait.

// resolveStuck places the backlogs that cannot proceed again, without a limit.
func (p *placer) resolveStuck() {
	stuck := p.stuckNamespaces()
	if len(stuck) == 0 {
		return
	}
	p.unlimited = stuck
	p.placeAgain()
	p.unlimited = nil
	if first := p.firstToGiveWay(stuck); first != nil {
		// Its range is now free for the next NAD, whose range is then free for another, until its own turn comes.
		first.previous = nil
		first.previousNetwork = ""
		p.placeAgain()
		return
	}
	served := sets.New[string]()
	for _, r := range p.requests {
		if namespace := r.key.Namespace; stuck.Has(namespace) && r.isProceeding() {
			r.keepsTemplate = served.Has(namespace)
			served.Insert(namespace)
		}
	}
}

func (p *placer) placeAgain() {
	for _, r := range p.requests {
		r.holds = r.invalid != nil && r.needsCurrent()
	}
	p.placeAll()
}

func (r *request) isProceeding() bool { return r.refusal == nil && r.hasChanged }

// stuckNamespaces returns those whose backlog has only edits left that fail one by one.
func (p *placer) stuckNamespaces() sets.Set[string] {
	refused := sets.New[string]()
	moving := sets.New[string]()
	for _, r := range p.requests {
		if r.isProceeding() || errors.Is(r.refusal, errWaiting) {
			moving.Insert(r.key.Namespace)
		} else if r.holds && errors.Is(r.refusal, errOverlap) && p.hasWaited.Has(r.key.Namespace) {
			refused.Insert(r.key.Namespace)
		}
	}
	return refused.Difference(moving)
}

// firstToGiveWay returns nil if the present placement writes only a few networks. Otherwise, it returns a NAD that will
// get its new version, and can therefore give up its previous one early. The administrator's templates never do.
func (p *placer) firstToGiveWay(stuck sets.Set[string]) (first *request) {
	written := sets.New[*slot]()
	for _, r := range p.requests {
		if !stuck.Has(r.key.Namespace) || r.refusal != nil || r.slot == nil || r.slot.wanted == r.slot.present {
			continue
		}
		written.Insert(r.slot)
		if first == nil && r.needsCurrent() && isLive(r.previous) {
			first = r
		}
	}
	if len(written) <= maxExchange {
		return nil
	}
	return first
}
