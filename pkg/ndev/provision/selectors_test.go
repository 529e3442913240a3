// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/labels"
)

// Two ClusterConfigs that match one node would conflict, and a node that none matches would lack the network.
func TestSubtractCoversEachNodeOnce(t *testing.T) {
	var selectors []labels.Selector
	for _, text := range []string{"", "a", "!a", "a=1", "a!=1", "a in (1,2)", "a=1,b=2", "a notin (1,2),b", "a,a!=2,!b"} {
		selector, err := labels.Parse(text)
		require.NoError(t, err)
		selectors = append(selectors, selector)
	}
	for _, a := range selectors {
		for _, b := range selectors {
			isImplied := true
			for i := range 16 {
				node := labels.Set{"a": fmt.Sprint(i / 4), "b": fmt.Sprint(i % 4)}
				maps.DeleteFunc(node, func(_, value string) bool { return value == "0" })
				matching := slices.DeleteFunc(subtract(a, b), func(s labels.Selector) bool { return !s.Matches(node) })
				want := 0
				if a.Matches(node) && !b.Matches(node) {
					want, isImplied = 1, false
				}
				require.Len(t, matching, want, "%q without %q on %v", a, b, node)
			}
			require.Equal(t, isImplied, implies(a, b), "%q and %q", a, b)
		}
	}
}
