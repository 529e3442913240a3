// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package outdated

import (
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

func TestHigherMTUOfAPFWaitsForADrain(t *testing.T) {
	var network v2alpha1.CiliumNetworkDriverNetwork
	require.NoError(t, yaml.UnmarshalStrict([]byte(`
spec: {mtu: 9000, device: {sriov: {ifName: eth1}}}
status: {conditions: [{type: Serving, status: "False"}]}`), &network))
	wish := network.Spec.Wish()
	for warning, want := range map[string]Outlook{"": AfterDrain, "another config sets the MTU": Fails} {
		config := &v2alpha1.CiliumNetworkDriverNodeConfig{Wishes: []v2alpha1.Wish{*wish}}
		config.Status.Wishes = []v2alpha1.WishStatus{{
			Key: wish.Key, Pool: wish.Pool, HasDevices: true, Warning: warning,
			NICs: []v2alpha1.NICStatus{{Manager: devicekind.SRIOV, Name: "eth1", MaxMTU: 1500}},
		}}
		known := Cluster{Config: func(string) *v2alpha1.CiliumNetworkDriverNodeConfig { return config }}
		d := Device{Pool: "node1/" + wish.Pool, Claim: &resourceapi.ResourceClaim{}}
		d.Claim.Status.Allocation = &resourceapi.AllocationResult{}
		found := d.newFit(record{}, "", &network, &network.Spec, known).differences()
		found = append(found, d.notServed(found, &network, known)...)
		require.Equal(t, want, found.Recreated(), found)
		require.Equal(t, want == Fails, found.FailsAfterReboot(), found)
	}
}
