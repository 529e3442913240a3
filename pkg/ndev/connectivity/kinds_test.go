// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
)

func TestKindsThatJoinAVLAN(t *testing.T) {
	for manager, want := range map[string]bool{
		"sr-iov": true, "bridge": true, "tap": true, "netdev": false, "ipoib": false,
	} {
		d := inventory.ListedDevice{Pool: "lan", Manager: manager}
		require.True(t, canJoin(d, &v2alpha1.CiliumNetworkDriverNetworkSpec{}), manager)
		require.Equal(t, want, canJoin(d, &v2alpha1.CiliumNetworkDriverNetworkSpec{Vlan: 10}), manager)
	}
}
