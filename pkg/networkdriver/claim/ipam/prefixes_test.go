// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// A node keeps its /30 after prefixLength has changed. The error names the remedy, and the remedy works.
func TestFullPrefixNamesTheRemedy(t *testing.T) {
	f := newFabric(t, `subnets: [{cidr: 10.0.0.0/16, perNode: {prefixLength: 27, gatewayOffset: 1}}]`)
	f.set = v2alpha1.NewPrefixSet("storage", "node1")
	n := newNode(newObjects(), "node1")
	allocate := func(claim string, prefixes ...v2alpha1.NodePrefix) error {
		f.set.Spec.Prefixes = append(f.set.Spec.Prefixes, prefixes...)
		f.assign()
		found, err := f.join(t, "a")
		require.NoError(t, err)
		row := rowFor(claim)
		row.Config.Joined = found[0]
		_, err = n.Allocate(t.Context(), row, n.save)
		return err
	}
	require.NoError(t, allocate("first", v2alpha1.NodePrefix{CIDR: "10.0.0.0/30"}))
	err := allocate("second")
	require.ErrorIs(t, err, ErrUnavailable)
	require.ErrorContains(t, err, "no address is left in 10.0.0.0/30: node node1 has used up its prefix")
	require.ErrorContains(t, err, "spec.prefixes of CiliumNetworkDriverPrefixSet storage.node1")
	require.NoError(t, allocate("second", v2alpha1.NodePrefix{CIDR: "10.0.1.0/27"}))
}
