// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package crdvalidation

import (
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func network(t testing.TB, fields string) *v2alpha1.CiliumNetworkDriverNetwork {
	n := &v2alpha1.CiliumNetworkDriverNetwork{}
	require.NoError(t, yaml.UnmarshalStrict([]byte("{namespaceSelector: {}, "+fields+"}"), &n.Spec))
	return n
}

// The tests of package v2alpha1 run all rules through this package.
func TestMessages(t *testing.T) {
	for fields, want := range map[string]string{
		`vlan: 5000`: "spec.vlan: Invalid value: 5000: should be less than or equal to 4094",
		`vlan: 5000, mtu: 1`: "[spec.mtu: Invalid value: 1: should be greater than or equal to 68, " +
			"spec.vlan: Invalid value: 5000: should be less than or equal to 4094]",
		`vlanPriority: 1`: "spec.vlanPriority: Invalid value: vlanPriority requires a VLAN: set vlan or remove vlanPriority",
		// The schema refuses this too, with less advice.
		`subnets: [{cidr: 192.0.2.1/24}]`: network(t, `subnets: [{cidr: 192.0.2.1/24}]`).Validate().Error(),
	} {
		require.EqualError(t, Network(network(t, fields)), want)
	}
}

func TestRulesForNewSettingsSpareStoredNetworks(t *testing.T) {
	n := network(t, `device: {macvlan: {ifName: eth1}}, deviceClass: {}, vf: {trust: true}`)
	require.NoError(t, Network(n))
	n.Spec.DeviceClass = nil
	require.ErrorContains(t, Network(n), "device requires deviceClass")
}

func BenchmarkNetwork(b *testing.B) {
	n := network(b, `vlan: 5, subnets: [{cidr: 192.0.2.0/24, gateway: 192.0.2.1}], routes: [{to: 10.0.0.0/8}]`)
	require.NoError(b, Network(n))
	for b.Loop() {
		_ = Network(n)
	}
}
