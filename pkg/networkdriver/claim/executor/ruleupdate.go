// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// fetchTimeout leaves a part of [MoveTimeout] for recording that a rule's Fetch has timed out.
const fetchTimeout = 30 * time.Second

// RuleNames returns the names of the rules, in their order.
func (e *Executor) RuleNames() []string {
	names := make([]string, len(e.deps.Rules))
	for n, rule := range e.deps.Rules {
		names[n] = rule.Traits().Name
	}
	return names
}

// Rule returns the rule that has one of the [Executor.RuleNames].
func (e *Executor) Rule(name string) podtraffic.Rule {
	return e.deps.Rules[slices.Index(e.RuleNames(), name)]
}

// RuleOutdated reports from memory whether [Executor.UpdateRule] has work to do.
func (e *Executor) RuleOutdated(rule podtraffic.Rule, i podinterface.Interface) bool {
	if !i.IsInPod() {
		return false
	}
	for _, member := range i.Members {
		if _, isPending := member.PendingRules[rule.Traits().Name]; isPending {
			return true
		}
	}
	t := e.targetOf(i, podtraffic.Changed)
	return rule.Applies(t) && rule.Outdated(t)
}

// UpdateRule brings one rule of an interface in a pod up to date, and records the result in the interface's rows. After
// a failure the pod keeps what it had, which may be from a previous run of the agent.
func (e *Executor) UpdateRule(ctx context.Context, rule podtraffic.Rule, seen podinterface.Interface) error {
	update, failure := e.fetchRule(ctx, rule, seen) // An attach must not wait for this, so it needs no lock.
	if update.Done != nil {
		defer update.Done()
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	claim, err := e.Lock(ctx, seen.Stored().ClaimUID)
	if err != nil {
		return errors.Join(failure, err)
	}
	defer claim.Unlock()
	i, found := podinterface.Find(seen.ID(), claim.Rows())
	if !found || !i.IsInPod() || i.Revision() != seen.Revision() {
		return nil // The changed rows cause a new decision.
	}
	if failure == nil {
		i, failure = e.applyUpdate(rule, i, update)
	}
	return errors.Join(failure, e.putMembers(withResult(i, rule.Traits(), failure)))
}

func (e *Executor) fetchRule(ctx context.Context, rule podtraffic.Rule, i podinterface.Interface,
) (podtraffic.Update, error) {
	t := e.targetOf(i, podtraffic.Changed)
	if !rule.Applies(t) {
		return podtraffic.Update{}, nil
	}
	ctx, cancel := e.deps.Clock.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	return rule.Fetch(ctx, t)
}

// applyUpdate changes the kernel before the journal, so that the agent repeats the change after a crash. After a
// failure it returns the interface unchanged.
func (e *Executor) applyUpdate(rule podtraffic.Rule, before podinterface.Interface, update podtraffic.Update,
) (podinterface.Interface, error) {
	t := e.targetOf(before, podtraffic.Changed)
	if !rule.Applies(t) {
		return before, nil
	}
	followed, hasNewConfig := withSetting(before, update.Follow)
	t.Interface = followed
	after, err := rule.Apply(t)
	if err != nil {
		return before, err
	}
	if hasNewConfig {
		if err := e.saveMembers(after); err != nil {
			return before, err
		}
		e.log.Info("A rule of a pod's interface follows a change of its network",
			"rule", rule.Traits().Name, "interface", after.Name(), "pod", after.Stored().Pod())
	}
	if link := after.Link(); update.Announce && link != nil {
		e.deps.Links.Announce(link, after.Config())
	}
	return after, nil
}

// withSetting returns the interface with a changed copy of its network. It returns the interface itself if that copy is
// equal, because a copy would give the interface a new revision.
func withSetting(i podinterface.Interface, follow func(*types.Network)) (_ podinterface.Interface, hasChanged bool) {
	if follow == nil || slices.ContainsFunc(i.Members, releasing) {
		return i, false
	}
	changed := i.WithEach(func(r *tables.DRAAllocation) {
		if r.Config.Joined != nil {
			r.Config.Joined = new(*r.Config.Joined)
			follow(r.Config.Joined)
		}
	})
	if reflect.DeepEqual(changed.Config().Joined, i.Config().Joined) {
		return i, false
	}
	return changed, true
}

// saveMembers saves the first member last, because that one says whether the interface is outdated.
func (e *Executor) saveMembers(i podinterface.Interface) error {
	for _, member := range slices.Backward(i.Members) {
		if err := e.deps.Journal.Save(member, true); err != nil {
			return err
		}
	}
	return nil
}

// withResult records the result of an update. A rule that has failed stays pending even if its cause for an update
// ends, because the kernel may have a part of the change.
func withResult(i podinterface.Interface, rule podtraffic.Traits, failure error) podinterface.Interface {
	if failure == nil {
		return i.WithEach(func(r *tables.DRAAllocation) { r.PendingRules = r.PendingRules.Without(rule.Name) })
	}
	return i.With(func(r *tables.DRAAllocation) {
		r.PendingRules = r.PendingRules.With(rule.Name, fmt.Sprintf("cannot update the %s: %v", rule.Name, failure))
		if rule.NoteFailure != nil {
			rule.NoteFailure(r, failure.Error())
		}
	})
}

// noteRefusedAddress records that a rule has failed for a new address of a running pod, which therefore does not get
// that address. It ignores other errors.
func (e *Executor) noteRefusedAddress(i podinterface.Interface, err error) {
	if _, isOfRule := errors.AsType[ruleError](err); isOfRule {
		message := fmt.Sprintf("cannot update the rules for a new address: %v", err)
		e.editOrLog(i.Stored(), func(r *tables.DRAAllocation) { r.Progress.AddressRefused = message })
	}
}
