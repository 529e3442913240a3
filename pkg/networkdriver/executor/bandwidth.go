// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"context"
	"errors"
	"slices"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Limiter limits the bandwidth of pods.
type Limiter interface {
	// Apply gives an interface that is in its pod the limit of its rows, or removes a former one.
	Apply(podinterface.Interface) error
	// Outdated reports from memory whether the device's network may have another limit by now.
	Outdated(*tables.DRAAllocation) bool
	// Present reads the limit of the device's network from the API server.
	Present(context.Context, *tables.DRAAllocation) (types.Bandwidth, error)
}

// limitMoves limits the interfaces whose links have just entered their pod.
func (e *Executor) limitMoves(moves []*move) error {
	e.filterEach(moves, func(i podinterface.Interface, _ []*tables.DRAAllocation, members []*move) {
		// A link that returns to its pod may find the policer of a limit that was removed meanwhile.
		if i.Link() == nil || i.Config().Joined == nil ||
			i.Config().Bandwidth() == (types.Bandwidth{}) && !i.Link().Again {
			return
		}
		err := e.deps.Limits.Apply(i)
		for _, m := range members {
			m.err = problem.InStage("move", err)
		}
	})
	return firstError(moves)
}

// LimitOutdated reports whether [Executor.UpdateLimit] may have work to do for the rows of a claim.
func (e *Executor) LimitOutdated(rows []*tables.DRAAllocation) bool {
	return slices.ContainsFunc(podinterface.Of(rows), e.isLimitOutdated)
}

func (e *Executor) isLimitOutdated(i podinterface.Interface) bool {
	if i.Stored().State.Unlocated() {
		return false
	}
	return !slices.ContainsFunc(i.Members, releasing) && e.deps.Limits.Outdated(i.Stored())
}

// UpdateLimit gives a claim's interfaces the present bandwidth limits of their networks.
func (e *Executor) UpdateLimit(ctx context.Context, uid kubetypes.UID) (errs error) {
	for _, i := range podinterface.Of(e.RowsOfClaim(uid)) {
		if !e.isLimitOutdated(i) {
			continue
		}
		limit, err := e.deps.Limits.Present(ctx, i.Stored()) // An attach must not wait for the API server's answer.
		if err == nil && limit != i.Config().Bandwidth() {
			err = e.setLimit(ctx, i, limit)
		}
		errs = errors.Join(errs, err)
	}
	return errs
}

// setLimit changes the kernel before the journal, so that the agent repeats the change after a crash.
func (e *Executor) setLimit(ctx context.Context, seen podinterface.Interface, limit types.Bandwidth) error {
	claim, err := e.Lock(ctx, seen.Stored().ClaimUID)
	if err != nil {
		return err
	}
	defer claim.Unlock()
	i, found := podinterface.Find(seen.ID(), claim.Rows())
	if !found || !e.isLimitOutdated(i) {
		return nil
	}
	var changes []change
	for n, member := range i.Members {
		i.Members[n] = member.With(func(r *tables.DRAAllocation) { r.Config = r.Config.WithBandwidth(limit) })
		changes = append(changes, put(i.Members[n]))
	}
	if i.Link() != nil {
		if err := e.deps.Limits.Apply(i); err != nil {
			return err
		}
	}
	for _, member := range slices.Backward(i.Members) { // The first member says whether the interface is outdated.
		if err := e.deps.Journal.Save(member, true); err != nil {
			return err
		}
	}
	e.log.Info("Changed the bandwidth limit of an interface", "interface", i.Name(), "pod", i.Stored().Pod(),
		"egress", limit.Egress, "ingress", limit.Ingress)
	return e.update(changes...)
}
