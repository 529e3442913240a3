// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package blueprint

import (
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/cel"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Another operator can leave a VF on vfio-pci, where it has no interface.
func TestClassWithoutDriverSelectsNoVFOnVFIO(t *testing.T) {
	selects := func(wanted, bound string) bool {
		network := &v2alpha1.CiliumNetworkDriverNetwork{Spec: v2alpha1.CiliumNetworkDriverNetworkSpec{
			Pools: []string{"fast"}, DeviceClass: &v2alpha1.NetworkDeviceClass{Driver: wanted},
		}}
		selector := AccessOf(network, v2alpha1.DefaultDriverName).Class().Spec.Selectors[0].CEL.Expression
		compiled := cel.GetCompiler(cel.Features{}).CompileCELExpression(selector, cel.Options{})
		require.Nil(t, compiled.Error)
		matches, _, err := compiled.DeviceMatches(t.Context(), cel.Device{
			Driver: v2alpha1.DefaultDriverName,
			Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
				"pool": {StringValue: new("fast")}, "deviceManager": {StringValue: new("sr-iov")},
				"driver": {StringValue: &bound},
			},
		})
		require.NoError(t, err)
		return matches
	}
	require.True(t, selects("", "iavf"))
	require.False(t, selects("", v2alpha1.DriverVFIO))
	require.True(t, selects(v2alpha1.DriverVFIO, v2alpha1.DriverVFIO))
}
