// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// networkReader reads the networks that a claim depends on. In general these are all networks, because any two may
// conflict. A network that the operator has marked as disjoint is read alone. The mark stays true for as long as it is
// set, even if the operator is down, because agents refuse any network that overlaps a marked one.
type networkReader struct {
	Reader
	// marked names the networks that had the mark in the last full list. It only predicts which request will suffice.
	marked atomic.Pointer[map[string]bool]
}

func isMarkedDisjoint(n *v2alpha1.CiliumNetworkDriverNetwork) bool {
	return n.Status.DisjointGeneration != 0 && n.Status.DisjointGeneration == n.Generation
}

func (r *networkReader) read(ctx context.Context, queries []Query) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	if some, err := r.readDisjoint(ctx, queries); some != nil || err != nil {
		return some, err
	}
	all, err := r.ListNetworks(ctx)
	marked := map[string]bool{}
	for _, n := range markedDisjoint(all) {
		marked[n.Name] = true
	}
	r.marked.Store(&marked)
	return all, err
}

// readDisjoint returns the networks that the queries name, or nil unless all of them are marked as disjoint.
func (r *networkReader) readDisjoint(ctx context.Context, queries []Query,
) (some []v2alpha1.CiliumNetworkDriverNetwork, _ error) {
	marked := r.marked.Load()
	if marked == nil || slices.ContainsFunc(queries, func(q Query) bool { return !(*marked)[q.Network] }) {
		return nil, nil
	}
	for _, q := range queries {
		if slices.ContainsFunc(some, func(n v2alpha1.CiliumNetworkDriverNetwork) bool { return n.Name == q.Network }) {
			continue
		}
		found, err := r.ListNetwork(ctx, q.Network)
		if err != nil || len(found) != 1 || !isMarkedDisjoint(&found[0]) {
			return nil, err
		}
		some = append(some, found[0])
	}
	return some, nil
}

func markedDisjoint(all []v2alpha1.CiliumNetworkDriverNetwork) (marked []v2alpha1.CiliumNetworkDriverNetwork) {
	for i := range all {
		if isMarkedDisjoint(&all[i]) {
			marked = append(marked, all[i])
		}
	}
	return marked
}
