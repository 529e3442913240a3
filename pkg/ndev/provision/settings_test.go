// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

func specOf(t *testing.T, text string) *networkSpec {
	spec := &networkSpec{}
	require.NoError(t, yaml.UnmarshalStrict([]byte(text), spec))
	return spec
}

func TestGatewayChangesNoOtherRoute(t *testing.T) {
	const (
		without = `subnets: [{cidr: 10.1.0.0/24}]`
		with    = `subnets: [{cidr: 10.1.0.0/24, gateway: 10.1.0.1}]`
		routed  = `{to: 10.50.0.0/16, via: 10.1.0.254}`
	)
	add := []string{"10.1.0.1"}
	remove := []string{}
	for name, test := range map[string]struct {
		before         string
		gateways       []string
		after, refusal string
	}{
		"policy routing would hide a route": {
			before: without + `, routes: [` + routed + `]`, gateways: add, refusal: "lose the route to 10.50.0.0/16",
		},
		"policy routing is on already": {
			before: without + `, policyRouting: {}, routes: [` + routed + `]`, gateways: add,
			after: with + `, policyRouting: {}, routes: [` + routed + `, {to: 0.0.0.0/0}]`,
		},
		"added beside multicast": {
			before: without + `, routes: [{to: 224.0.0.0/4}]`, gateways: add,
			after: with + `, policyRouting: {}, routes: [{to: 224.0.0.0/4}, {to: 0.0.0.0/0}]`,
		},
		"removed beside multicast": {
			before: with + `, policyRouting: {}, routes: [{to: 224.0.0.0/4}, {to: 0.0.0.0/0}]`, gateways: remove,
			after: without + `, routes: [{to: 224.0.0.0/4}]`,
		},
		"a route needs the gateway": {
			before: with + `, routes: [{to: 0.0.0.0/0, preferred: true}]`, gateways: remove,
			refusal: "the route to 0.0.0.0/0 uses the gateway 10.1.0.1",
		},
		"a route has its own next hop": {
			before: with + `, routes: [` + routed + `]`, gateways: remove, after: without + `, routes: [` + routed + `]`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			spec := specOf(t, "{"+test.before+"}")
			err := Settings{Gateways: test.gateways}.applyTo(spec)
			if test.refusal != "" {
				require.ErrorContains(t, err, test.refusal)
				return
			}
			require.NoError(t, err)
			require.Equal(t, specOf(t, "{"+test.after+"}"), spec)
		})
	}
}
