// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serviceaddress

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFormerNodeWithALostDeviceStaysListed(t *testing.T) {
	s := Status{Holder: podOn("b", "node2"), FormerNodes: []string{"node1"}}
	require.Equal(t, Wait, Decide(s, Node{Name: "node1", HasLostDevice: true}).Action)

	d := Decide(s, Node{Name: "node1"})
	require.Equal(t, Write, d.Action)
	require.Empty(t, d.Status.FormerNodes)
}

func TestHolderWithALostDeviceBecomesAFormerNode(t *testing.T) {
	s := Status{Holder: podOn("a", "node1"), Term: 1}
	for hasLostDevice, want := range map[bool][]string{true: {"node1"}, false: nil} {
		d := Decide(s, Node{Name: "node1", HolderLink: LinkAbsent, HasLostDevice: hasLostDevice})
		require.Equal(t, Write, d.Action)
		require.False(t, d.Status.Holder.Exists())
		require.Equal(t, want, d.Status.FormerNodes)
	}
}
