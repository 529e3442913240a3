// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAllMacvlanParents(t *testing.T) {
	c := MacvlanDeviceManagerConfig{
		Parents: []MacvlanParent{{IfName: "eth0"}},
		Ifaces: []MacvlanDeviceConfig{
			{ParentIfName: "eth1", Count: 10}, {ParentIfName: "eth2"}, {ParentIfName: "eth3", Count: 1, Mode: "vepa"},
		},
	}
	c.setDefaults()
	require.Equal(t, []MacvlanParent{
		{IfName: "eth0", Mode: "bridge", Links: 32}, {IfName: "eth1", Mode: "bridge", Links: 10},
		{IfName: "eth3", Mode: "vepa", Links: 1},
	}, c.AllParents())
}
