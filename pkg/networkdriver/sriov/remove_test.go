// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRemoveVFs(t *testing.T) {
	for name, test := range map[string]struct {
		pf      string
		arrange func(*tree)
		refusal string
		writes  int
	}{
		"idle":       {pfName, func(*tree) {}, "", 1},
		"no such PF": {"other0", func(*tree) {}, "", 0},
		"in a pod":   {pfName, func(n *tree) { n.hideNetdev("0000:03:10.0", pfName+"v0") }, "not in the host's", 0},
		"the node's": {pfName, func(n *tree) { n.kernel.routes = []int{3} }, "the node uses VF 0", 0},
	} {
		t.Run(name, func(t *testing.T) {
			node := newNode(t)
			test.arrange(node)
			m, writes := resizing(node, nil, accept)
			err := m.RemoveVFs(t.Context(), test.pf)
			if test.refusal == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, test.refusal)
			}
			require.Len(t, writes, test.writes)
			if test.writes > 0 {
				require.Equal(t, "0", <-writes)
			}
		})
	}
}
