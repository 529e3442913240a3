// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"cmp"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

type network = v2alpha1.CiliumNetworkDriverNetwork

// wishList has what the networks ask of nodes. The zero value is empty.
type wishList struct {
	byNetwork map[string]networkWish
	// distinct has each wish once, in the order of its oldest network.
	distinct []networkWish
	// listed has the pools that networks list by name.
	listed sets.Set[string]
}

// networkWish is what one network means for node configs.
type networkWish struct {
	network *network
	// wish is nil if the network names no device.
	wish  *v2alpha1.Wish
	nodes labels.Selector
}

// apply records the events, and reports whether the wishes of any node may have changed.
func (w *wishList) apply(events map[string]event[*network]) bool {
	if len(events) == 0 {
		return false
	}
	if w.byNetwork == nil {
		w.byNetwork = map[string]networkWish{}
	}
	for name, e := range events {
		delete(w.byNetwork, name)
		if !e.gone && e.object.DeletionTimestamp == nil {
			w.byNetwork[name] = wishOf(e.object)
		}
	}
	distinct := []networkWish{}
	listed := sets.New[string]()
	seen := sets.New[string]()
	for _, n := range slices.SortedFunc(maps.Values(w.byNetwork), func(a, b networkWish) int {
		return cmp.Or(a.network.CreationTimestamp.Compare(b.network.CreationTimestamp.Time), cmp.Compare(a.network.Name, b.network.Name))
	}) {
		if n.network.Spec.Device == nil {
			listed.Insert(n.network.Spec.AllowedPools()...)
		} else if n.wish != nil && !seen.Has(n.wish.Key) {
			distinct = append(distinct, n)
			_ = seen.Insert(n.wish.Key)
		}
	}
	isSame := listed.Equal(w.listed) &&
		slices.EqualFunc(distinct, w.distinct, func(a, b networkWish) bool { return a.wish.Key == b.wish.Key })
	w.distinct = distinct
	w.listed = listed
	return !isSame
}

// wishOf ignores a selector that is invalid, which the network's own status reports.
func wishOf(n *network) networkWish {
	if n.Spec.Device == nil {
		return networkWish{network: n}
	}
	nodes, err := metav1.LabelSelectorAsSelector(cmp.Or(n.Spec.Device.NodeSelector, &v2alpha1.LabelSelector{}).AsLabelSelector())
	if err != nil {
		return networkWish{network: n}
	}
	return networkWish{n, n.Spec.Wish(), nodes}
}

// forNode returns the wishes of a node with these labels. actual may be nil.
//
// A network that lists a pool keeps it after the last network that has asked for it is gone. The wish then stays in the
// node configs that have it, at its place among the others.
func (w *wishList) forNode(node labels.Set, actual *nodeConfig) (wishes []v2alpha1.Wish) {
	for _, n := range w.distinct {
		if n.nodes.Matches(node) {
			wishes = append(wishes, *n.wish)
		}
	}
	if actual != nil {
		kept := sets.New[string]()
		for _, old := range actual.Wishes {
			hasPool := slices.Contains(actual.SpecPools, old.Pool) ||
				slices.ContainsFunc(wishes, func(now v2alpha1.Wish) bool { return now.Pool == old.Pool })
			if w.listed.Has(old.Pool) && !hasPool {
				kept.Insert(old.Key)
			}
		}
		next := 0
		for _, old := range actual.Wishes {
			isOld := func(other v2alpha1.Wish) bool { return other.Key == old.Key }
			if kept.Has(old.Key) {
				wishes = slices.Insert(wishes, next, old)
			}
			next = max(next, slices.IndexFunc(wishes, isOld)+1)
		}
	}
	return wishes[:min(len(wishes), v2alpha1.MaxWishes)]
}

func wishMayDiffer(old, new *network) bool {
	return old.UID != new.UID || old.Generation != new.Generation || new.DeletionTimestamp != nil
}
