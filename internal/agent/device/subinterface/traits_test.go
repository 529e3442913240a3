// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/internal/objects/devicekind"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// The plugin and the converter predict from the table what the agent accepts.
func TestTableOfKindsAgreesWithTheParameters(t *testing.T) {
	for _, kind := range devicekind.All {
		if kind.HasParent {
			traits := traitsOf(types.DeviceManagerType(kind.Name))
			require.Equal(t, traits.Supports("mac"), kind.HasOwnMAC, kind.Name)
			require.Equal(t, traits.Supports("vlan"), kind.HasVLANs, kind.Name)
		}
	}
}
