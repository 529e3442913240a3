// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestPackedSetKeepsAddressesAndShowsChanges(t *testing.T) {
	setOf := func(namespace, selector string) *peerSet {
		return &peerSet{Spec: v2alpha1.CiliumNetworkDriverPeerSetSpec{Namespace: namespace, Peers: []v2alpha1.PolicyPeer{
			{Address: "10.0.0.1"}, {Address: "10.0.0.2", Selectors: []string{selector}},
		}}}
	}
	cached := setOf("x", "a")
	_, err := packPeerSet(cached)
	require.NoError(t, err)
	require.Len(t, cached.Spec.Peers, 1)
	require.Equal(t, []string{"10.0.0.1", "10.0.0.2"}, slices.Collect(addressesOf(cached.Spec.Peers[0])))
	require.Equal(t, packedSpec(setOf("x", "a")), packedSpec(cached))
	require.NotEqual(t, packedSpec(setOf("x", "b")), packedSpec(cached))
	require.Equal(t, setOf("", "a").Spec, packedSpec(setOf("", "a")), "an owner set stays whole")
}
