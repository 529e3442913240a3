// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestNetworkPolicies(t *testing.T) {
	input := `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {name: p, namespace: red, annotations: {k8s.v1.cni.cncf.io/policy-for: "static, red/one, blue/missing"}}
spec: {ingress: [{ports: [{port: 80}]}]}
`
	const dynamic = `{"type": "whereabouts", "range": "192.0.2.0/24"}`
	for _, d := range []struct{ name, mode, ipam string }{
		{"static", "", `{"type": "static", "addresses": [{"address": "198.51.100.1/24"}]}`},
		{"one", "", dynamic}, {"two", "Strict", dynamic}, {"plain", "", `{"type": "dhcp"}`}, {"wrong", "yes", dynamic},
	} {
		input += fmt.Sprintf(`---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: %s, namespace: red, annotations: {networkdriver.cilium.io/policy: %q}}
spec: {config: '{"type": "macvlan", "master": "eth1", "ipam": %s}'}
`, d.name, d.mode, d.ipam)
	}
	result := mustConvert(t, defaults(), input)
	got := map[string]*v2alpha1.PolicyEnforcement{}
	for _, n := range objectsOf[v2alpha1.CiliumNetworkDriverNetwork](t, result, v2alpha1.NetworkKind) {
		got[n.Name] = n.Spec.Policy
	}
	require.Equal(t, map[string]*v2alpha1.PolicyEnforcement{
		"red-static": {Attachments: []string{"red/static"}},
		"red-one":    {Mode: v2alpha1.PolicyStrict, Attachments: []string{"red/one", "red/two"}},
		"red-plain":  nil,
	}, got)
	report := strings.Join(result.Report, "\n")
	for _, want := range []string{`define "blue/missing"`, "apply to all definitions", "must be Default, BestEffort or Strict"} {
		require.Contains(t, report, want)
	}
	require.NotContains(t, report, "metadata.annotations")
}

func TestPolicyForEqualNames(t *testing.T) {
	var input string
	for i, namespace := range []string{"default", "red"} {
		input += fmt.Sprintf(`---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: lan, namespace: %s}
spec: {config: '{"type": "macvlan", "master": "eth1", "ipam": {"type": "whereabouts", "range": "10.0.%d.0/24"}}'}
`, namespace, i)
	}
	for _, namespace := range []string{"red", "blue"} {
		input += `---
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {name: p, namespace: ` + namespace + `, annotations: {k8s.v1.cni.cncf.io/policy-for: lan}}
spec: {}
`
	}
	report := strings.Join(mustConvert(t, defaults(), input).Report, "\n")
	require.Contains(t, report, "it still means red/lan")
	require.Contains(t, report, `lan means the network of that name, because the input does not define "blue/lan"`)
}
