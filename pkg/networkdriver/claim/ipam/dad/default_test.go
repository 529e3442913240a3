// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dad

import (
	"errors"
	"log/slog"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// withoutMode returns a node whose network has no mode, and has these ranges.
func withoutMode(addresses []netip.Prefix, ranges ...string) *node {
	n := newNode("", addresses)
	n.row.Config.Joined.Ranges = ipspec.ValidSet(ranges)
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

func TestAddressFromARangeIsProbed(t *testing.T) {
	const inRange = "192.0.2.0/24"
	isPrinter := func(a netip.Addr) bool { return a == taken[0].Addr() }
	n := withoutMode(taken[:1], inRange)
	n.answers = isPrinter
	require.NoError(t, n.attach(t))
	require.NotEqual(t, taken[:1], n.row.Config.Joined.Addresses)
	require.Equal(t, Timeouts{brief.Answers, brief.Carrier, true}, n.timeouts)

	n = withoutMode(taken[:1], inRange).request(taken[0])
	n.answers = isPrinter
	require.ErrorContains(t, n.attach(t), "the claim requests that address")
}

func TestAddressFromARangeStaysBehindProxyARP(t *testing.T) {
	const inRange = "192.0.2.0/24"
	for name, n := range map[string]*node{
		"retained": withoutMode(taken[:1], inRange), "fixed": withoutMode(taken[:1], inRange).request(taken[0]),
		"restored without its ranges": newNode("", taken[:1]).request(taken[0]),
	} {
		n.answers = func(netip.Addr) bool { return true }
		require.NoError(t, n.attach(t), name)
		require.Equal(t, taken[:1], n.row.Config.Joined.Addresses, name)
		result, _ := Reporter{Logger: slog.New(slog.DiscardHandler), Probes: n, Events: n}.Report(t.Context(), n.row)
		require.Contains(t, result.Conflicts, "seems to answer every probe", name)
	}
	n := withoutMode(taken[:1]).request(taken[0])
	n.answers = func(netip.Addr) bool { return true }
	require.ErrorContains(t, n.attach(t), "seems to answer every probe", "nobody has chosen this address for pods")
}

func TestInlineAddressIsOnlyReported(t *testing.T) {
	n := withoutMode(nil)
	n.row.Config = types.DeviceConfig{Addresses: []types.Address{{Addr: taken[0].Addr(), Bits: taken[0].Bits()}}}
	n.answers = func(a netip.Addr) bool { return a == taken[0].Addr() }
	require.NoError(t, n.attach(t))
	require.Empty(t, n.probed)
	require.Equal(t, v2alpha1.DetectionReport, n.row.Config.Detection())
	result, _ := Reporter{Logger: slog.New(slog.DiscardHandler), Probes: n, Events: n}.Report(t.Context(), n.row)
	require.Contains(t, result.Conflicts, "give each pod its own address")
}

func TestTargetOfMigrationDoesNotProbe(t *testing.T) {
	n := withoutMode(taken)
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

	n.row.Config.Joined.Ranges = nil // The agent has restarted.
	require.ErrorContains(t, n.attach(t), "the claim requests that address")
	n.row.Config.Joined.Detection = v2alpha1.DetectionReport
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
	n.row.Config.Joined.Detection = v2alpha1.DetectionReport
	require.NoError(t, n.attach(t))
}
