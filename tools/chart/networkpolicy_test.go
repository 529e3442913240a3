// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"fmt"
	"strings"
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

func TestPoliciesJoinTheDefaultRolesOnlyOnRequest(t *testing.T) {
	verbs := func(values map[string]any) map[string]any {
		byRole := map[string]any{}
		for _, o := range objects(t, render(t, values, Options{}).YAML()) {
			rules, _ := o.Object["rules"].([]any)
			for label, value := range o.GetLabels() {
				role, isDefault := strings.CutPrefix(label, "rbac.authorization.k8s.io/aggregate-to-")
				if isDefault && value == "true" && strings.Contains(fmt.Sprint(rules), "multi-networkpolicies") {
					byRole[role] = fmt.Sprint(rules)
				}
			}
		}
		return byRole
	}
	values := enabled()
	values["networkPolicy"] = map[string]any{"enabled": true}
	require.Empty(t, verbs(values))

	values["networkPolicy"] = map[string]any{"enabled": true, "aggregateToDefaultRoles": true}
	const rule = "[map[apiGroups:[k8s.cni.cncf.io] resources:[multi-networkpolicies] verbs:[%s]]]"
	require.Equal(t, map[string]any{
		"view": fmt.Sprintf(rule, "get list watch"),
		"edit": fmt.Sprintf(rule, "create update patch delete deletecollection"),
	}, verbs(values))
}
