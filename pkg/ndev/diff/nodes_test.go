// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diff

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/ndev/networkreport"
	"github.com/cilium/networkdriver/pkg/ndev/provision"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

func TestNewNetworkThatNoNodeIsKnownToServe(t *testing.T) {
	judged := []networkreport.Node{{Name: "control", Trouble: advice.Advice{Cause: "no such NIC"}}}
	for _, test := range []struct {
		selected        []string
		mayBeOnVF       bool
		plain, accepted Verdict
	}{
		{[]string{"control"}, false, Harmful, Harmful},
		{[]string{"control"}, true, Harmful, Safe},
		{[]string{"control", "undecided"}, false, Unknown, Safe},
	} {
		verdict := func(accepted Acceptance) Verdict {
			n := &Network{Name: "lan", Verdict: Safe}
			n.compareNodes(provision.Review{Nodes: test.selected}, nil, judged, test.mayBeOnVF)
			n.conclude(accepted)
			return n.Verdict
		}
		require.Equal(t, test.plain, verdict(nil), test)
		require.Equal(t, test.accepted, verdict(Acceptance{"lan": nil}), test)
	}
}
