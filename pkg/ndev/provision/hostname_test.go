// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHostNamesStayInOneNamespace(t *testing.T) {
	for _, wider := range []Settings{{Namespaces: []string{"red", "blue"}}, {AllNamespaces: true}} {
		spec, err := Request{DHCP: true, Settings: wider}.networkSpec()
		require.NoError(t, err)
		require.False(t, spec.DHCP.SendHostname)

		spec, err = Request{DHCP: true, Settings: Settings{Namespaces: []string{"red"}}}.networkSpec()
		require.NoError(t, err)
		require.NoError(t, Settings{Namespaces: []string{"blue"}}.applyTo(&spec))
		require.True(t, spec.DHCP.SendHostname)
		require.NoError(t, wider.applyTo(&spec))
		require.False(t, spec.DHCP.SendHostname)
	}
}
