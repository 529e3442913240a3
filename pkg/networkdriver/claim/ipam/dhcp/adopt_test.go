// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// All links have the same index in their temporary namespaces, so the routes of a pod's two leases would collide.
func TestAdoptedLeaseGetsTheMetricOfItsInterface(t *testing.T) {
	all := netip.MustParsePrefix("0.0.0.0/0")
	row := newRow(true)
	row.Attachment.IfIndex = 7
	row.Config = row.Config.WithLease(&types.Lease{Routes: []types.Route{{To: all, Preferred: true}, {To: all, Metric: 1002}}})
	var saved *types.Network
	require.NoError(t, Step{}.Adopt(t.Context(), row, func(n *types.Network) error { saved = n; return nil }))
	require.Equal(t, []types.Route{{To: all, Preferred: true}, {To: all, Metric: 1007}}, saved.Lease.Routes)
	require.Equal(t, 1002, row.Config.Lease().Routes[1].Metric, "a lease is immutable")
}
