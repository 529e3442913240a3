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
	"github.com/cilium/networkdriver/pkg/problem"
)

// SpoofFilter keeps pods from forging the sources of their frames. The parameter pod has all devices of the
// interface's pod.
type SpoofFilter interface {
	// Prepare does the slow work for the devices' rules ahead of their attach.
	Prepare(rows []*tables.DRAAllocation)
	// Resume protects an interface that has entered its pod under an earlier agent, and returns its state.
	Resume(i podinterface.Interface, pod []*tables.DRAAllocation) tables.SpoofingState
	// Apply brings an interface's rules up to date. isNew is true if one of its links has just entered the pod.
	Apply(i podinterface.Interface, pod []*tables.DRAAllocation, isNew bool) (tables.SpoofingState, error)
	// Outdated reports from memory whether Apply has work to do.
	Outdated(i podinterface.Interface, pod []*tables.DRAAllocation) bool
}

// filterSources returns the interface with the state of its updated rules. Call it before the pod gets an address.
func (e *Executor) filterSources(i podinterface.Interface) (podinterface.Interface, error) {
	state, err := e.deps.Spoofing.Apply(i, e.RowsOfPod(i.Stored().PodUID), false)
	if err != nil || state == i.Stored().Spoofing {
		return i, problem.InStage("policy", err)
	}
	return i.With(func(r *tables.DRAAllocation) { r.Spoofing = state }), nil
}

// filterMoves installs the rules of the moves' interfaces, which are those of one pod.
func (e *Executor) filterMoves(moves []*move, areNew bool) error {
	e.filterEach(moves, func(i podinterface.Interface, pod []*tables.DRAAllocation, members []*move) {
		state, err := e.deps.Spoofing.Apply(i, pod, areNew)
		for _, m := range members {
			m.now.Spoofing, m.err = state, problem.InStage("policy", err)
		}
	})
	return firstError(moves)
}

// resumeFilters is for the devices of one pod that the agent finds there after a start. It runs before their rows say
// that they are in place, and so before the agent lets the runtime create another container.
func (e *Executor) resumeFilters(moves []*move) {
	e.filterEach(moves, func(i podinterface.Interface, pod []*tables.DRAAllocation, members []*move) {
		state := e.deps.Spoofing.Resume(i, pod)
		for _, m := range members {
			m.now.Spoofing = state
		}
	})
}

// filterEach calls do for each interface of the moves, with the pod's devices as the moves leave them.
func (e *Executor) filterEach(moves []*move, do func(i podinterface.Interface, pod []*tables.DRAAllocation, members []*move)) {
	if len(moves) == 0 {
		return
	}
	pod := e.RowsOfPod(moves[0].row.PodUID)
	for n, row := range pod {
		if m := moveOf(row, moves); m != nil {
			pod[n] = m.now
		}
	}
	for _, i := range e.interfacesOf(moves) {
		var members []*move
		for _, member := range i.Members {
			if m := moveOf(member, moves); m != nil {
				members = append(members, m)
			}
		}
		do(i, pod, members)
	}
}

// SpoofFilterOutdated reports whether [Executor.UpdateSpoofFilter] has work to do for the rows of a claim.
func (e *Executor) SpoofFilterOutdated(rows []*tables.DRAAllocation) bool {
	return slices.ContainsFunc(podinterface.Of(rows), e.isSpoofFilterOutdated)
}

func (e *Executor) isSpoofFilterOutdated(i podinterface.Interface) bool {
	return i.Place() != nil && e.deps.Spoofing.Outdated(i, e.RowsOfPod(i.Stored().PodUID))
}

// UpdateSpoofFilter lets the rules of a claim's interfaces follow their pod, their MAC addresses and SLAAC.
func (e *Executor) UpdateSpoofFilter(ctx context.Context, uid kubetypes.UID) error {
	claim, err := e.Lock(ctx, uid)
	if err != nil {
		return err
	}
	defer claim.Unlock()
	var changes []change
	for _, i := range podinterface.Of(claim.Rows()) {
		if !e.isSpoofFilterOutdated(i) {
			continue
		}
		filtered, failure := e.filterSources(i)
		err, changes = errors.Join(err, failure), append(changes, put(filtered.Stored()))
		// The former rules have dropped the kernel's own announcement of a new MAC address.
		if failure == nil && i.Link() != nil && !i.Stored().Progress.DescribedAt.IsZero() {
			e.deps.Links.Announce(i.Link(), i.Config())
		}
	}
	return errors.Join(err, e.update(changes...))
}
