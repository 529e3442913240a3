// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package claimstatus

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// attachedStatus returns the status of an attached device in the network.
func attachedStatus(t *testing.T, network types.Network, change func(*tables.DRAAllocation)) deviceStatus {
	row := &tables.DRAAllocation{
		DeviceName: "a", PreparedDevice: &claimtest.Device{Name: "a"}, Attachment: &types.Attachment{IfName: "net1"},
		Config: types.DeviceConfig{Network: "lan", Joined: &network},
	}
	s, err := statusOf(row.With(change), testNode, testBoot, "")
	require.NoError(t, err)
	return s
}

func TestRenewalDoesNotChangeStatus(t *testing.T) {
	until := func(expires time.Time) deviceStatus {
		return attachedStatus(t, types.Network{DHCP: &v2alpha1.NetworkDHCP{}}, func(r *tables.DRAAllocation) {
			r.Config = r.Config.WithLease(&types.Lease{
				Address: netip.MustParsePrefix("192.0.2.50/24"), Server: netip.MustParseAddr("192.0.2.1"), Expires: expires,
			})
		})
	}
	s := until(time.Now())
	require.Equal(t, "interface net1 is in the pod; DHCP server 192.0.2.1 has leased 192.0.2.50/24 to it", s.Message)
	require.Contains(t, s.Data, `"version":7`, "release 0.2.0 must leave the device alone")
	require.Equal(t, s, until(time.Now().Add(time.Hour)))
}
