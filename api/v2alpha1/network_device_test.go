// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// The operator and the agents each compute a wish's key, and classes store its attribute. If either changed between two
// releases, agents would refuse pods during the upgrade. The values are those of 0.11.0, and must never be updated.
func TestWishesKeepTheirKeys(t *testing.T) {
	for _, c := range []struct{ spec, golden string }{
		{"device: {}",
			"63e66c1d7edd wish_4fc7d6df5046 macvlan-default"},
		{"device: {macvlan: {ifName: eth0}}",
			"e35254214b19 wish_52b225244ba9 macvlan-eth0"},
		{"device: {macvlan: {ifName: bond0.7, mode: vepa, links: 9, rdma: true}, pool: p, podCapabilities: None}",
			"b7e35ef638da wish_616887addf1a p"},
		{"device: {ipvlan: {ifName: default}}",
			"079db00632f6 wish_d4956bfa53d8 ipvlan-default"},
		{"device: {ipvlan: {ifName: eth0, mode: L3, links: 9, rdma: true}}",
			"e70070a9b268 wish_2afe0ecefae9 ipvlan-eth0"},
		{"device: {bridge: {ifName: br0}}",
			"8e955b6e8c0f wish_6dd22fa45a0d bridge-br0"},
		{"device: {bridge: {ifName: br0, create: true, links: 9}}",
			"d51e432388f0 wish_6dd22fa45a0d bridge-br0"},
		{"device: {sriov: {ifName: eth1}}",
			"94224c46bfa2 wish_dc16a05622b1 sriov-eth1"},
		{"{mtu: 9000, device: {sriov: {ifName: eth1, vfCount: 4, resize: WhenFree}, publish: PFs}}",
			"e4b65e4e67fd wish_dc16a05622b1 sriov-eth1"},
		{"device: {nic: {ifName: eth1}, policyRouted: true, allowSharedRDMA: true}",
			"a0dc318d6781 wish_c73365c427de nic-eth1"},
		{"{device: {nic: {ifName: eth1}}, deviceClass: {driver: vfio-pci}}",
			"32f013783f82 wish_c73365c427de nic-eth1"},
		{"device: {nodeSelector: {matchLabels: {a: b}, matchExpressions: [{key: c, operator: NotIn, values: [e, d]}]}}",
			"8fe0a9fbf8c9 wish_cac3d6bd0977 macvlan-default"},
	} {
		var spec CiliumNetworkDriverNetworkSpec
		require.NoError(t, yaml.UnmarshalStrict([]byte(c.spec), &spec))
		w := spec.Wish()
		assert.Equal(t, c.golden, w.Key+" "+w.Attribute+" "+w.Pool, c.spec)
	}
}
