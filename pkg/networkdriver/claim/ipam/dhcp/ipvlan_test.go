// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// interceptor is a share of the parent ipvlan-eth0 on the node's own NIC.
type interceptor struct {
	devicetest.FakeDevice
	needed hostnet.Needed
}

func (i interceptor) Info() device.Info {
	return device.Info{ShareOf: "ipvlan-eth0", NeededByNode: i.NeededByNode}
}

func (i interceptor) NeededByNode(types.DeviceConfig) (hostnet.Needed, error) { return i.needed, nil }

func ipvlanRow(name string, needed hostnet.Needed) *tables.DRAAllocation {
	return newRow(false).With(func(r *tables.DRAAllocation) {
		r.DeviceName = name
		r.Manager = types.DeviceManagerTypeIPvlan
		r.PreparedDevice = interceptor{needed: needed}
	})
}

func TestServerThatKnowsOnlyMACAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const advice = ".*only by MAC address.*to fix it: use a network with a range"
		first, second := ipvlanRow("a", hostnet.Needed{}), ipvlanRow("b", hostnet.Needed{})
		s := answerWith(dhcpv4.WithYourIP(nodeAddress.AsSlice()))
		_, err := acquire(t.Context(), withCarrier{s.client()}, first)
		require.Regexp(t, "address of the node"+advice, err)
		require.NotContains(t, s.requests, "REQUEST ff:ff:ff:ff:ff:ff", "the node's lease stays untouched")

		c := answerWith().client()
		servers := withCarrier{c}
		lease, err := acquire(t.Context(), servers, first)
		require.NoError(t, err)
		_, err = acquire(t.Context(), servers, second)
		require.Regexp(t, "another pod of the node"+advice, err, "the first attach is under way")

		first.Config = first.Config.WithLease(lease)
		require.NoError(t, c.Release(t.Context(), first))
		c.Siblings = func(*tables.DRAAllocation) []*tables.DRAAllocation { return []*tables.DRAAllocation{first} }
		_, err = acquire(t.Context(), servers, second)
		require.Regexp(t, "another pod of the node"+advice, err, "the first pod runs")

		first.Attachment = nil
		_, err = acquire(t.Context(), servers, second)
		require.NoError(t, err)
	})
}

type withCarrier struct{ *Client }

func (withCarrier) AwaitCarrier(context.Context, *types.Attachment) error { return nil }

func TestLeaseOfNodesGateway(t *testing.T) {
	ns := testenv.NetNS(t)
	testenv.IP(t, ns, "link add lan up type veth", "address add 192.0.2.200/24 dev lan",
		"route add default via 192.0.2.9")
	conn, err := rtlink.DialPath(slog.New(slog.DiscardHandler), ns)
	require.NoError(t, err)
	defer conn.Close()
	needed, err := hostnet.ReadNeeded(conn, nil)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		servers := withCarrier{answerWith(dhcpv4.WithYourIP(net.IP{192, 0, 2, 9})).client()}
		_, err := acquire(t.Context(), servers, ipvlanRow("a", needed))
		require.ErrorContains(t, err, "offered 192.0.2.9, which is a gateway of the node")
		_, err = acquire(t.Context(), servers, ipvlanRow("a", hostnet.Needed{}))
		require.NoError(t, err, "another parent stays as it is")
	})
}
