// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package poolindex

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
)

func TestAlikeNodesShareAGroup(t *testing.T) {
	withPorts := func(ports int) serving.NodeVerdicts {
		return serving.NodeVerdicts{VLANs: map[string]*serving.VLANProblems{"pool": {Ports: ports}}}
	}
	s := newNodeGroups()
	s.add("b", withPorts(1))
	s.add("c", withPorts(2))
	s.add("a", withPorts(1))
	require.Len(t, s.groups, 2)
	require.Equal(t, []string{"a", "b"}, s.byName["b"].names)

	require.Equal(t, withPorts(2), s.remove("c"))
	require.Equal(t, withPorts(1), s.remove("a"))
	require.Zero(t, s.remove("a"))
	require.Len(t, s.groups, 1)
	require.Equal(t, []string{"b"}, s.byName["b"].names)
}
