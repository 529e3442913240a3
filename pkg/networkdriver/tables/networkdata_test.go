// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

func TestTargetReportsTheIPv6AddressOfItsGuest(t *testing.T) {
	all := []string{"192.0.2.1/24", "2001:db8::1/64"}
	vm := &types.VirtualMachine{}
	row := &DRAAllocation{
		PreparedDevice: withLink{}, Attachment: &types.Attachment{IfName: "net1", IPs: all[:1]},
		Config: types.DeviceConfig{Joined: &types.Network{
			VirtualMachine: vm, Addresses: []netip.Prefix{netip.MustParsePrefix(all[0]), netip.MustParsePrefix(all[1])},
		}},
	}
	require.Equal(t, all[:1], row.NetworkData().IPs)
	vm.Target = true
	require.Equal(t, all, row.NetworkData().IPs)
}

type withLink struct{ types.Device }

func (withLink) Link() nic.Identity { return nic.PCI("0000:03:10.0") }
