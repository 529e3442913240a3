// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// routingNode is a device whose node needs what it routes through lo.
type routingNode struct {
	devicetest.FakeDevice
	conn *rtlink.Conn
}

func (r routingNode) Info() device.Info { return device.Info{NeededByNode: r.NeededByNode} }

func (r routingNode) NeededByNode(types.DeviceConfig) (hostnet.Needed, error) {
	return hostnet.ReadNeeded(r.conn, nil)
}

func TestNeededAddressesAreNeitherAllocatedNorRetained(t *testing.T) {
	ns := testenv.NetNS(t)
	conn, err := rtlink.DialPath(slog.New(slog.DiscardHandler), ns)
	require.NoError(t, err)
	defer conn.Close()
	n := newNode(newObjects(), "node1")
	allocate := func(claim string) (string, error) {
		row := podRow("db-0", claim, subnet(t, "10.88.0.0/30", ""))
		row.PreparedDevice = routingNode{conn: conn}
		row, err := n.Allocate(t.Context(), row, n.save)
		if err != nil {
			return "", err
		}
		n.release(t, row)
		return row.Config.Joined.Addresses[0].Addr().String(), nil
	}
	first, err := allocate("a")
	require.NoError(t, err)
	retained, err := allocate("b")
	require.NoError(t, err)
	require.Equal(t, first, retained)

	testenv.IP(t, ns, "link set lo up", "route add "+first+" dev lo")
	other, err := allocate("c")
	require.NoError(t, err)
	require.NotEqual(t, first, other)

	testenv.IP(t, ns, "route add "+other+" dev lo")
	_, err = allocate("d")
	require.ErrorContains(t, err, "the node needs every address of the range in 10.88.0.0/30: address 10.88.0.1 is in")
}
