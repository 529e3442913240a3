// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dad

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// withoutMode returns a node whose network has no mode, and has set these addresses aside.
func withoutMode(addresses []netip.Prefix, setAside ...string) *node {
	n := newNode("", addresses)
	n.row.Config.Joined.FirstProbe = &types.FirstProbe{SetAside: ipspec.ValidSet(setAside)}
	return n
}

func (n *node) request(address netip.Prefix) *node {
	n.row.Config.Addresses = []types.Address{{Addr: address.Addr(), Bits: -1}}
	return n
}

// attach does what the executor does.
func (n *node) attach(t *testing.T) error {
	p := n.preventer()
	p.Leased = (nextLease{})
	if !p.Applies(n.row) {
		return nil
	}
	return p.Run(t.Context(), n.row, n.save)
}

func TestDefaultTakesOtherAddresses(t *testing.T) {
	n := withoutMode(taken)
	n.row.Attachment, _ = newSegment(t)
	p := n.preventer()
	p.Probes = prober
	require.True(t, p.Applies(n.row))
	require.NoError(t, p.Run(t.Context(), n.row, n.save))
	require.Equal(t, free, n.row.Config.Joined.Addresses)
}

func TestDefaultSkipsRanges(t *testing.T) {
	n := withoutMode(free, "192.0.2.0/24")
	n.answers = func(netip.Addr) bool { return false }
	require.NoError(t, n.attach(t))
	require.Equal(t, []string{"2001:db8::6"}, n.probed)
	require.Equal(t, Timeouts{brief.Answers, brief.Carrier, true}, n.timeouts)

	require.False(t, withoutMode(taken[:1], "192.0.2.0/24").request(taken[0]).row.Config.ProbesFirst())
	n = withoutMode(taken)
	n.row.Config.Joined.VirtualMachine = &types.VirtualMachine{Target: true}
	require.False(t, n.row.Config.ProbesFirst(), "the guest has the addresses on another node")
}

func TestDefaultStartsAPodWithAnAllocatedAddress(t *testing.T) {
	n := withoutMode(taken[:1])
	require.NoError(t, n.attach(t), "a host answers every probe")
	require.Len(t, n.probed, maxOfOneHost)

	n = withoutMode(taken[:1])
	n.errReplace = ipam.ErrUnavailable
	n.answers = func(netip.Addr) bool { return true }
	require.NoError(t, n.attach(t), "that host has used up a small subnet")
	n.answers = func(a netip.Addr) bool { return a == taken[0].Addr() }
	require.ErrorContains(t, n.attach(t), "cannot get another address", "a host really has the last address")
	n.errReplace = errors.New("the API server is down")
	require.ErrorIs(t, n.attach(t), n.errReplace)
	n.err = packet.ErrNoCarrier
	require.NoError(t, n.attach(t))

	n = withoutMode(nil)
	n.row.Config.Joined.DHCP = &v2alpha1.NetworkDHCP{}
	n.row.Config.Joined.Lease = &types.Lease{Address: taken[0]}
	require.NoError(t, n.attach(t))
	require.Len(t, n.events, maxDeclinesForHost, "each event is a declined lease")
}

func TestRequestedAddressWaitsForAConclusiveProbe(t *testing.T) {
	n := withoutMode(taken[:1]).request(taken[0])
	require.ErrorContains(t, n.attach(t), "the claim requests that address")
	require.Equal(t, Timeouts{brief.Answers, thorough.Carrier, true}, n.timeouts)

	n.row.Config.Joined.FirstProbe = nil // The agent has restarted.
	require.ErrorContains(t, n.attach(t), "the claim requests that address")
	n.firstProbe.Never = true
	require.NoError(t, n.attach(t), "the network has the mode Report")

	n = withoutMode(free[:1]).request(free[0])
	n.answers = func(netip.Addr) bool { return false }
	n.err = packet.ErrNoCarrier
	require.ErrorIs(t, n.attach(t), packet.ErrNoCarrier)
	n.err = nil
	require.NoError(t, n.attach(t))
}

func TestPodCannotEvadeTheProbe(t *testing.T) {
	n := withoutMode(taken[:1]).request(taken[0])
	n.row.Config.Silent = true
	n.row.Config.Joined.VirtualMachine = &types.VirtualMachine{Target: true}
	require.ErrorContains(t, n.attach(t), "the claim requests that address", "it only says that it is a migration's target")
	n.row.Config.Joined.VirtualMachine.Inherited = true
	require.NoError(t, n.attach(t))

	n = withoutMode(nil)
	n.row.Config.CNI = &types.CNIConfig{}
	n.row.Config.Addresses = []types.Address{{Addr: taken[0].Addr(), Bits: taken[0].Bits()}}
	require.ErrorContains(t, n.attach(t), "the claim requests that address", "it brings its own address")
	n.row.Config.Joined.FirstProbe.Never = true
	require.NoError(t, n.attach(t))
}
