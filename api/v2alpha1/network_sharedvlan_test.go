// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

func TestSharedVLANIgnoresHowASelectorIsWritten(t *testing.T) {
	const byLabel = "{matchLabels: {team: a}}"
	specOf := func(selector string) *CiliumNetworkDriverNetworkSpec {
		spec := &CiliumNetworkDriverNetworkSpec{}
		require.NoError(t, yaml.UnmarshalStrict([]byte("{vlan: 7, pools: [a], namespaceSelector: "+selector+"}"), spec))
		return spec
	}
	for selectors, want := range map[[2]string]int32{
		{byLabel, "{matchExpressions: [{key: team, operator: In, values: [a]}]}"}:    0,
		{byLabel, "{matchExpressions: [{key: team, operator: In, values: [a, b]}]}"}: 7,
		{"{}", "null"}: 7,
	} {
		got := specOf(selectors[0]).SharedVLAN(specOf(selectors[1]), func(_, _ []string) string { return "" })
		require.Equal(t, want, got, selectors)
	}
}
