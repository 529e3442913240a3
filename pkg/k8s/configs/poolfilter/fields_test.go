// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package poolfilter

import (
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/crdvalidation"
	"github.com/cilium/networkdriver/api/v2alpha1"
)

// A field without a row would be accepted and then ignored, so that its pool would get too many devices.
func TestEveryFieldHasARow(t *testing.T) {
	for declared := range reflect.TypeFor[filter]().Fields() {
		if declared.Name == "DeviceManagers" || declared.Name == "PolicyRouted" {
			continue
		}
		i := slices.IndexFunc(Fields, func(f Field) bool { return f.Name+",omitempty" == declared.Tag.Get("json") })
		require.NotEqual(t, -1, i, "add a row for %s to poolfilter.Fields", declared.Name)
		set := reflect.ValueOf(*Fields[i].Only("x")).FieldByName(declared.Name)
		assert.False(t, set.IsZero(), "the row of %s returns another list", declared.Name)
	}
}

func TestEveryFieldIsValidated(t *testing.T) {
	for _, field := range Fields {
		spec := v2alpha1.CiliumNetworkDriverNodeConfigSpec{
			Pools: []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{PoolName: "a", Filter: field.Only("x", "x")}},
		}
		config := &v2alpha1.CiliumNetworkDriverClusterConfig{Spec: v2alpha1.CiliumNetworkDriverClusterConfigSpec{Spec: spec}}
		assert.ErrorContains(t, crdvalidation.ClusterConfig(config), "filter."+field.Name+"[", "make it a set in the CRD")
	}
}
