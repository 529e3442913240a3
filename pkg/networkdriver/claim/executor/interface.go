// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Interfaces changes interfaces that are in pods. [Host] implements it.
type Interfaces interface {
	// RemoveAddress removes an address and what depends on it. A missing address is not an error.
	RemoveAddress(a *types.Attachment, address netip.Prefix) error
	// AddServiceAddresses adds those of the addresses that the interface lacks. The pod's own connections do not use them.
	AddServiceAddresses(a *types.Attachment, addresses []netip.Prefix) error
	// RemoveFormerRoutes removes the routes that only the former configuration has.
	RemoveFormerRoutes(a *types.Attachment, former, config types.DeviceConfig) error
	// ApplyLease adds the address and the routes of the configuration's lease, until the lease expires.
	ApplyLease(a *types.Attachment, config types.DeviceConfig) error
	// SteerBond makes a bond use its working members and not its failed ones. It reports whether it changed anything.
	SteerBond(working, failed []*types.Attachment) (bool, error)
	// InTemporaryNetNS calls use with the path of an empty network namespace that has served no other purpose.
	InTemporaryNetNS(purpose string, use func(netns string) error) error
}

// Prober looks for other hosts that have the addresses of an interface in a pod.
type Prober interface {
	// Report probes once. final is true if another probe would not help.
	Report(ctx context.Context, row *tables.DRAAllocation) (result tables.ProbeResult, final bool)
}

var errInterfaceChanged = errors.New("the interface has left its pod or has other addresses by now")

// apply makes the kernel agree with an interface that has a member in its pod. former is the configuration that the
// link had until now. apply is idempotent and never waits for the network. It does not undo what a pod has changed on
// a complete interface. The caller must hold the claim's lock.
//
// The result describes the interface afterwards. It is valid, even with an error, if it has members.
func (e *Executor) apply(ctx context.Context, i podinterface.Interface, former types.DeviceConfig,
) (podinterface.Interface, error) {
	if addsAddress(i, former.Lease()) {
		var err error
		i, err = e.applyRules(e.targetOf(i, podtraffic.Addressing))
		if err != nil {
			return podinterface.Interface{}, err
		}
	}
	link := i.Link()
	config := i.Config()
	member := i.Present()[0]
	lease := config.Lease()
	steerErr := e.steer(i)
	err := e.removeFormerAddresses(link, former, config)
	if err == nil && lease != nil && former.Lease() != nil && !lease.SameAddressing(former.Lease()) {
		err = e.deps.Interfaces.RemoveFormerRoutes(link, former, config)
	}
	if err == nil && lease != nil && lease != former.Lease() {
		if err = e.deps.Interfaces.ApplyLease(link, config); err != nil {
			err = addressStepError{err}
		} else if had := former.Lease(); lease.NotApplied != "" && (had == nil || had.NotApplied != lease.NotApplied) {
			e.deps.Events.Warn(podOf(i.Stored()), claimdevices.ReasonLeaseNotApplied, aboutLease(i, lease.NotApplied))
		}
	}
	described := withLeasedAddress(link, former.Lease(), config)
	if err == nil && !slices.ContainsFunc(i.Present(), isComplete) {
		// The link is in the pod, so this adds only what it lacks. Index 0 matches no link on the host.
		described, err = e.deps.Links.Attach(ctx, link.NetNS, member.PreparedDevice, 0, config, func() {})
	}
	if err != nil {
		return podinterface.Interface{}, err
	}
	if member == i.Stored() {
		described.SandboxID = link.SandboxID
		described.NetNS = link.NetNS
		described.Again = link.Again
		i = i.With(func(r *tables.DRAAllocation) { r.Attachment = described })
	}
	return i, steerErr
}

func isComplete(row *tables.DRAAllocation) bool { return !row.Progress.Incomplete }

// steer moves a bond's traffic off its bypassed members. The kernel does that only when a member loses its carrier, and
// a VF can keep its carrier while its PF has none.
func (e *Executor) steer(i podinterface.Interface) error {
	working, failed := i.Ports()
	if !i.IsBond() || len(working) == 0 {
		return nil
	}
	changed, err := e.deps.Interfaces.SteerBond(working, failed)
	if err != nil {
		return problem.Errorf("move the traffic of bond %s to its working members: %w", i.Name(), err).
			Fix("check their links")
	}
	if changed {
		e.log.Info("Moved the traffic of a bond to its working members", "bond", i.Name(), "pod", i.Stored().Pod())
	}
	return nil
}

// removeFormerAddresses removes from the interface those addresses that only the former configuration has.
func (e *Executor) removeFormerAddresses(a *types.Attachment, former, config types.DeviceConfig) error {
	if former.Joined == config.Joined || former.InPod() == nil {
		return nil
	}
	for _, address := range former.InPod().Addresses {
		if !slices.Contains(config.InPod().Addresses, address) {
			if err := e.deps.Interfaces.RemoveAddress(a, address); err != nil {
				return err
			}
		}
	}
	return nil
}

// withLeasedAddress returns a copy of the attachment that lists the new lease's address instead of the former lease's
// address. Only the attachment has that one after the loss of the journal.
func withLeasedAddress(a *types.Attachment, former *types.Lease, config types.DeviceConfig) *types.Attachment {
	lease := config.Lease()
	a = new(*a)
	if former == lease {
		return a
	}
	a.IPs = slices.DeleteFunc(slices.Clone(a.IPs), func(ip string) bool {
		prefix, _ := netip.ParsePrefix(ip)
		if former == nil && prefix.Addr().Is4() && !slices.Contains(config.InPod().Addresses, prefix) {
			return true
		}
		return (former != nil && prefix == former.Address) || (lease != nil && prefix == lease.Address)
	})
	if lease != nil {
		a.IPs = slices.Insert(a.IPs, 0, lease.Address.String())
	}
	return a
}

// lockUnchanged locks the interface's claim, and returns the interface as it is now. It fails if the interface no
// longer has the revision that the caller has seen.
func (e *Executor) lockUnchanged(ctx context.Context, seen podinterface.Interface,
) (_ podinterface.Interface, unlock func(), _ error) {
	claim, err := e.Lock(ctx, seen.Stored().ClaimUID)
	if err != nil {
		return podinterface.Interface{}, nil, err
	}
	now, found := podinterface.Find(seen.ID(), claim.Rows())
	if !found || now.Link() == nil || now.Revision() != seen.Revision() {
		claim.Unlock()
		return podinterface.Interface{}, nil, errInterfaceChanged
	}
	return now, claim.Unlock, nil
}

// changeInterface locks the interface's claim, applies the result of want, and records it. It fails if the interface no
// longer has the revision that the caller has seen.
func (e *Executor) changeInterface(ctx context.Context, seen podinterface.Interface,
	want func(podinterface.Interface) podinterface.Interface) error {
	before, unlock, err := e.lockUnchanged(ctx, seen)
	if err != nil {
		return err
	}
	defer unlock()
	// The kernel comes before the journal, so that the journal never has a longer lease than the link after a crash.
	after, err := e.apply(ctx, want(before), before.Config())
	if after.Members == nil {
		e.noteRefusedAddress(before, err)
		return err
	}
	if after.Config().Lease() != before.Config().Lease() {
		after = after.With(func(r *tables.DRAAllocation) { r.Progress.AddressRefused = "" }).With(forgetRenewal)
	}
	err = errors.Join(err, e.putMembers(after))
	e.recordLease(after, before.Config().Lease())
	return err
}

// putMembers writes the rows of an interface to the table.
func (e *Executor) putMembers(i podinterface.Interface) error {
	var changes []change
	for _, row := range i.Members {
		changes = append(changes, put(row))
	}
	return e.update(changes...)
}

// FailOver makes a bond bypass those of its members that are among the failed devices, and use the others.
func (e *Executor) FailOver(ctx context.Context, bond podinterface.Interface, failed sets.Set[string]) error {
	return e.changeInterface(ctx, bond,
		func(i podinterface.Interface) podinterface.Interface { return i.WithFailed(failed) })
}

// ProbeAddresses probes the interface's addresses once, without a lock, and records the result. final is true if
// another probe would not help.
func (e *Executor) ProbeAddresses(ctx context.Context, i podinterface.Interface) (final bool, err error) {
	result, final := e.deps.Prober.Report(ctx, i.Row())
	if result != i.Stored().Probe {
		err = e.setProbeResult(ctx, i, result)
	}
	return final, err
}

func (e *Executor) setProbeResult(ctx context.Context, seen podinterface.Interface, result tables.ProbeResult) error {
	i, unlock, err := e.lockUnchanged(ctx, seen)
	if err != nil {
		return err
	}
	defer unlock()
	return e.update(put(i.Stored().With(func(r *tables.DRAAllocation) { r.Probe = result })))
}

// interfacesOf returns the interfaces that the moves' devices belong to, as if the moves were committed.
func (e *Executor) interfacesOf(moves []*move) (all []podinterface.Interface) {
	for _, m := range moves {
		i := podinterface.Interface{Members: []*tables.DRAAllocation{m.now}}
		if i.IsBond() {
			if rows := e.rowsOf(m.row.ClaimUID, moves); slices.Contains(rows, m.now) {
				i = podinterface.Containing(m.now, rows)
			}
		}
		if !slices.ContainsFunc(all, func(o podinterface.Interface) bool { return o.Stored() == i.Stored() }) {
			all = append(all, i)
		}
	}
	return all
}

// keep records a changed interface during a move. The row that stores a bond need not be among the moves.
func (e *Executor) keep(i podinterface.Interface, moves []*move) {
	if m := moveOf(i.Stored(), moves); m != nil {
		m.now = i.Stored()
	} else {
		e.editOrLog(i.Stored(), func(r *tables.DRAAllocation) { r.Config = i.Config() })
	}
}
