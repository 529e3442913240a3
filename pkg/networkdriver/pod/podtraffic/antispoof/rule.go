// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package antispoof

import (
	"context"
	"time"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
)

// Traits implements [podtraffic.Rule].
func (*Filter) Traits() podtraffic.Traits {
	return podtraffic.Traits{Name: "rules against forged frames", MaxRetryDelay: 30 * time.Second}
}

// Applies implements [podtraffic.Rule]. The rules need the link, and precede each address that the pod sends from.
func (*Filter) Applies(t podtraffic.Target) bool {
	switch t.At {
	case podtraffic.Entering:
		return false
	case podtraffic.Changed:
		return t.Place() != nil
	}
	return true
}

// Outdated implements [podtraffic.Rule].
func (f *Filter) Outdated(t podtraffic.Target) bool {
	p := f.plan(t.Interface, t.Pod)
	return p.known && f.expected(t.Stored(), p).Digest != t.Stored().Spoofing.Digest
}

// Fetch implements [podtraffic.Rule].
func (f *Filter) Fetch(_ context.Context, t podtraffic.Target) (podtraffic.Update, error) {
	if t.At == podtraffic.Preparing {
		f.Prepare(t.Members)
		return podtraffic.Update{}, nil
	}
	// The former rules have dropped the kernel's own announcement of a new MAC address.
	return podtraffic.Update{Announce: !t.Stored().Progress.DescribedAt.IsZero()}, nil
}

// Apply implements [podtraffic.Rule].
func (f *Filter) Apply(t podtraffic.Target) (podinterface.Interface, error) {
	if t.At == podtraffic.Found {
		return withState(t.Interface, f.resume(t.Interface, t.Pod)), nil
	}
	if t.At == podtraffic.Changed && !f.Outdated(t) { // The agent may not have read the pod yet.
		return t.Interface, nil
	}
	state, err := f.update(t.Interface, t.Pod, t.At == podtraffic.Entered)
	if err != nil {
		return t.Interface, err
	}
	return withState(t.Interface, state), nil
}

// withState gives the state to all members, because the claim has a condition for each.
func withState(i podinterface.Interface, state tables.SpoofingState) podinterface.Interface {
	return i.WithEach(func(r *tables.DRAAllocation) { r.Spoofing = state })
}
