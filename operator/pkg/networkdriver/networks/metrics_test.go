// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestMetricsNameNetworksOnlyOnRequest(t *testing.T) {
	for showsNames, want := range map[bool][2]string{false: {"uid-1", "secret"}, true: {"secret", "uid-1"}} {
		registry := prometheus.NewRegistry()
		m, err := newMetrics(registry)
		require.NoError(t, err)
		m.showsNames = showsNames
		series := func() string {
			families, err := registry.Gather()
			require.NoError(t, err)
			return fmt.Sprint(families)
		}
		n := &v2alpha1.CiliumNetworkDriverNetwork{}
		n.Name = "secret"
		n.UID = "uid-1"
		for _, change := range []func(){func() { m.set(n) }, func() { m.setMissing(n.Name, true) }} {
			change()
			require.Contains(t, series(), want[0])
			require.NotContains(t, series(), want[1])
		}
		m.setMissing(n.Name, false)
		require.Equal(t, "[]", series())
	}
}
