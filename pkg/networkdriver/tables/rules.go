// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import (
	"maps"
	"slices"
)

// PendingRules has the rules that an interface is due to get again, by their names. The value says why the last update
// has failed, and is empty if none has. The map is never changed, because rows share it.
type PendingRules map[string]string

// With returns a copy that has the rule.
func (p PendingRules) With(rule, failure string) PendingRules {
	next := PendingRules{}
	maps.Copy(next, p)
	next[rule] = failure
	return next
}

// Without returns a copy that lacks the rule. It returns nil if no other rule is pending.
func (p PendingRules) Without(rule string) PendingRules {
	next := maps.Clone(p)
	delete(next, rule)
	if len(next) == 0 {
		return nil
	}
	return next
}

// RuleFailures returns why the rules of the device's interface are not as they should be, sorted.
func (a *DRAAllocation) RuleFailures() []string {
	failures := append(slices.Collect(maps.Values(a.PendingRules)), a.Progress.AddressRefused)
	slices.Sort(failures)
	return slices.DeleteFunc(failures, func(failure string) bool { return failure == "" })
}
