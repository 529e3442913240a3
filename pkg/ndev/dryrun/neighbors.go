// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dryrun

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// The agent compares a pod's network with all others, which for all pods of a conversion would be quadratic. Only those
// with overlapping subnets can change the result.

// block is a subnet that no other one contains, with the indexes of the networks that have a part of it.
type block struct {
	prefix   netip.Prefix
	networks []int
}

// blocksOf returns the blocks of each network.
func blocksOf(networks []v2alpha1.CiliumNetworkDriverNetwork) [][]*block {
	var subnets []*block
	for i := range networks {
		for _, s := range networks[i].Spec.Subnets {
			subnets = append(subnets, &block{s.Prefix(), []int{i}})
		}
	}
	slices.SortFunc(subnets, func(a, b *block) int {
		return cmp.Or(a.prefix.Addr().Compare(b.prefix.Addr()), cmp.Compare(a.prefix.Bits(), b.prefix.Bits()))
	})
	blocks := make([][]*block, len(networks))
	last := &block{}
	for _, s := range subnets {
		i := s.networks[0]
		if last.prefix.Overlaps(s.prefix) {
			last.networks = append(last.networks, i)
		} else {
			last = s
		}
		blocks[i] = append(blocks[i], last)
	}
	return blocks
}

// neighborhood is the cluster as far as it concerns the network with one index.
type neighborhood struct {
	*Cluster
	index int
}

// ListNetworks implements [ipam.Reader].
func (n neighborhood) ListNetworks(context.Context) (networks []v2alpha1.CiliumNetworkDriverNetwork, _ error) {
	indexes := []int{n.index}
	for _, b := range n.blocks[n.index] {
		indexes = append(indexes, b.networks...)
	}
	slices.Sort(indexes)
	for _, i := range slices.Compact(indexes) {
		networks = append(networks, n.networks[i])
	}
	return networks, nil
}
