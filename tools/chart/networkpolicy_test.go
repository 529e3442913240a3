// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package chart

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNetworkPolicy(t *testing.T) {
	const crd, roles = "name: multi-networkpolicies.k8s.cni.cncf.io", "name: cilium-network-driver-policies-"
	values := enabled()
	rendered := func() string { return string(render(t, values, Options{}).YAML()) }
	require.NotContains(t, rendered(), crd)
	require.Contains(t, rendered(), roles+"agent")
	require.Contains(t, rendered(), roles+"operator")

	values["networkPolicy"] = map[string]any{"enabled": true}
	require.Contains(t, rendered(), crd)

	values["networkPolicy"] = map[string]any{"enabled": true, "installCRD": false}
	require.NotContains(t, rendered(), crd)

	values["operator"] = map[string]any{"enabled": false}
	_, err := Render(values, Options{})
	require.ErrorContains(t, err, "networkPolicy.enabled needs the operator")
}
