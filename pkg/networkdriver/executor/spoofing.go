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
	"github.com/cilium/networkdriver/pkg/problem/stage"
)

// SpoofFilter keeps pods from forging the sources of their frames. The parameter pod has all devices of the
// interface's pod.
type SpoofFilter interface {
	// Apply brings an interface's rules up to date. isNew is true if one of its links has just entered the pod.
	Apply(i podinterface.Interface, pod []*tables.DRAAllocation, isNew bool) (tables.SpoofingState, error)
	// Outdated reports from memory whether Apply has work to do.
	Outdated(i podinterface.Interface, pod []*tables.DRAAllocation) bool
}

type noSpoofFilter struct{}

func (noSpoofFilter) Outdated(podinterface.Interface, []*tables.DRAAllocation) bool { return false }

func (noSpoofFilter) Apply(podinterface.Interface, []*tables.DRAAllocation, bool) (tables.SpoofingState, error) {
	return tables.SpoofingState{}, nil
}

// filterSources returns the interface with the state of its updated rules. Call it before the pod gets an address.
func (e *Executor) filterSources(i podinterface.Interface) (podinterface.Interface, error) {
	state, err := e.deps.Spoofing.Apply(i, e.RowsOfPod(i.Stored().PodUID), false)
	if err != nil || state == i.Stored().Spoofing {
		return i, stage.In("policy", err)
	}
	return i.With(func(r *tables.DRAAllocation) { r.Spoofing = state }), nil
}

// filterMoves installs the rules of the moves' interfaces, which are those of one pod.
func (e *Executor) filterMoves(moves []*move, areNew bool) error {
	if len(moves) == 0 {
		return nil
	}
	pod := e.RowsOfPod(moves[0].row.PodUID)
	for n, row := range pod {
		if m := moveOf(row, moves); m != nil {
			pod[n] = m.now
		}
	}
	for _, i := range e.interfacesOf(moves) {
		state, err := e.deps.Spoofing.Apply(i, pod, areNew)
		for _, member := range i.Members {
			if m := moveOf(member, moves); m != nil {
				m.now.Spoofing, m.err = state, stage.In("policy", err)
			}
		}
	}
	return firstError(moves)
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
		if failure == nil && !i.Stored().Progress.DescribedAt.IsZero() {
			e.deps.Links.Announce(i.Link(), i.Config())
		}
	}
	return errors.Join(err, e.update(changes...))
}
