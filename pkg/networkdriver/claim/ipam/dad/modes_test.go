// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dad

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// node has one device, and fakes everything around the two modes.
type node struct {
	row *tables.DRAAllocation
	// answers reports whether another host has the address. err fails the probes.
	answers func(netip.Addr) bool
	err     error

	probed, events []string
	timeouts       Timeouts // of the first probe
	// errReplace fails the replacement of an address.
	errReplace error
}

// isLow stands for a host with many addresses, but not all.
func isLow(a netip.Addr) bool {
	return a.Is4() && a.As4()[3] > 0 && a.As4()[3] < 128 || netip.MustParsePrefix("2001:db8::/112").Contains(a)
}

func newNode(mode v2alpha1.DuplicateAddressDetection, addresses []netip.Prefix) *node {
	return &node{answers: isLow, row: &tables.DRAAllocation{
		DeviceName: "vf",
		Config:     types.DeviceConfig{Network: "lan", Joined: &types.Network{Detection: mode, Addresses: addresses}},
	}}
}

func (n *node) Probe(_ context.Context, _ *types.Attachment, addresses []netip.Prefix, timeouts Timeouts,
) (found []Conflict, _ error) {
	n.timeouts = cmp.Or(n.timeouts, timeouts)
	for _, a := range addresses {
		n.probed = append(n.probed, a.Addr().String())
		if n.answers(a.Addr()) {
			found = append(found, Conflict{a.Addr(), net.HardwareAddr{2, 0, 0, 0, 0, 0x99}})
		}
	}
	return found, n.err
}

// Replace takes the next address that is not foreign.
func (n *node) Replace(_ context.Context, row *tables.DRAAllocation, addr netip.Addr, foreign []netip.Addr,
	save func(*types.Network) error) error {
	if n.errReplace != nil {
		return n.errReplace
	}
	network := *row.Config.Joined
	network.Addresses = slices.Clone(network.Addresses)
	i := slices.IndexFunc(network.Addresses, func(a netip.Prefix) bool { return a.Addr() == addr })
	for slices.Contains(foreign, addr) {
		addr = addr.Next()
	}
	network.Addresses[i] = netip.PrefixFrom(addr, network.Addresses[i].Bits())
	return save(&network)
}

func (n *node) DuplicateAddress(_ *tables.DRAAllocation, message string) {
	n.events = append(n.events, message)
}

func (n *node) save(network *types.Network) error {
	n.row = n.row.With(func(r *tables.DRAAllocation) { r.Config.Joined = network })
	return nil
}

func (n *node) preventer() *Preventer {
	return &Preventer{Probes: n, Allocated: n, Events: n}
}

func TestStoredModeDecidesOnTheFirstProbe(t *testing.T) {
	for mode, want := range map[v2alpha1.DuplicateAddressDetection]bool{
		"": true, v2alpha1.DetectionPrevent: true, v2alpha1.DetectionReport: false, v2alpha1.DetectionOff: false,
	} {
		require.Equal(t, want, new(Preventer).Applies(newNode(mode, free).row), mode)
	}
}

func TestPreventTakesOtherAddresses(t *testing.T) {
	n := newNode(v2alpha1.DetectionPrevent, taken)
	n.row.Attachment, _ = newSegment(t)
	p := n.preventer()
	p.Probes = prober
	require.NoError(t, p.Run(t.Context(), n.row, n.save))
	require.Equal(t, free, n.row.Config.Joined.Addresses)
	require.Contains(t, n.events,
		"network lan: the host with MAC address "+peerMAC+" has 192.0.2.5, so device vf takes another address")
}

func TestPreventRefusesStaticAddress(t *testing.T) {
	n := newNode(v2alpha1.DetectionPrevent, taken[:1])
	n.row.Config.Addresses = []types.Address{{Addr: taken[0].Addr(), Bits: -1}}
	require.ErrorContains(t, n.preventer().Run(t.Context(), n.row, nil),
		peerMAC+" has 192.0.2.5, and the claim requests that address")
}

func TestPreventWithoutProbes(t *testing.T) {
	n := newNode(v2alpha1.DetectionPrevent, taken)
	n.err = packet.ErrNoBroadcast
	require.NoError(t, n.preventer().Run(t.Context(), n.row, nil))
	n.err = packet.ErrNoCarrier
	require.ErrorIs(t, n.preventer().Run(t.Context(), n.row, nil), packet.ErrNoCarrier)
}

type nextLease struct{}

func (nextLease) Replace(_ context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error {
	return save(row.Config.WithLease(&types.Lease{Address: free[0]}).Joined)
}

func TestPreventReplacesLease(t *testing.T) {
	n := newNode(v2alpha1.DetectionPrevent, free[1:])
	n.row.Config.Joined.DHCP = &v2alpha1.NetworkDHCP{}
	n.row.Config.Joined.Lease = &types.Lease{Address: taken[0]}
	n.answers = func(a netip.Addr) bool { return a == taken[0].Addr() }
	p := n.preventer()
	p.Leased = nextLease{}
	require.NoError(t, p.Run(t.Context(), n.row, n.save))
	require.Equal(t, []string{"192.0.2.5", "2001:db8::6", "192.0.2.6"}, n.probed)
}

func TestLimitsForHostWithManyAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(v2alpha1.DetectionPrevent, taken[:1])
		p := n.preventer()
		attach := func() error { return p.Run(t.Context(), n.row, n.save) }
		require.ErrorContains(t, attach(), "the 2 addresses tried before it were in use too")
		require.Equal(t, []string{"192.0.2.5", "192.0.2.6", "192.0.2.7"}, n.probed[:3])
		for range 2 * maxForeign {
			require.Error(t, attach())
		}
		require.ErrorContains(t, attach(), "answered for 64 more addresses")
		require.Len(t, n.events, maxForeign, "the replacements have stopped")

		// The records do not keep a pod from an address that is free.
		other := newNode(v2alpha1.DetectionPrevent, taken[:1])
		n.answers = func(a netip.Addr) bool {
			return a == n.row.Config.Joined.Addresses[0].Addr() && len(n.events) == maxForeign
		}
		require.NoError(t, p.Run(t.Context(), other.row, nil))

		time.Sleep(foreignTime)
		require.NoError(t, attach())
		require.Len(t, p.foreign.expires, 1)
	})
}

// report probes once and stores the result.
func (n *node) report(ctx context.Context) (final bool) {
	n.row.Probe, final = Reporter{Logger: prober.Logger, Probes: n, Events: n}.Report(ctx, n.row)
	return final
}

func TestLeasedConflictIsTheServersToFix(t *testing.T) {
	n := newNode("", taken[:1])
	n.row.Config.Joined.Addresses = nil
	n.row.Config = n.row.Config.WithLease(&types.Lease{Address: netip.MustParsePrefix("192.0.2.5/24")})
	n.report(t.Context())
	require.Contains(t, n.row.Probe.Conflicts, "on the DHCP server")
}

func TestReportUntilConflictEnds(t *testing.T) {
	n := newNode("", taken[:1])
	conflict := "network lan: the host with MAC address " + peerMAC + " has 192.0.2.5 too; to fix it: " +
		"exclude such addresses from the network, and recreate the pod"
	for range 2 {
		require.False(t, n.report(t.Context()))
		require.Equal(t, conflict, n.row.Probe.Conflicts)
	}
	n.answers = func(netip.Addr) bool { return false }
	require.True(t, n.report(t.Context()))
	require.Equal(t, []string{fmt.Sprint("device vf: ", conflict)}, n.events)
	require.Zero(t, n.row.Probe)
	require.Equal(t, taken[:1], n.row.Config.Joined.Addresses)
}

func TestNodesRouteAwaitsAResult(t *testing.T) {
	for failure, awaits := range map[error]bool{nil: false, packet.ErrNoBroadcast: false, packet.ErrNoCarrier: true} {
		n := newNode("", free)
		n.answers = func(netip.Addr) bool { return false }
		n.row.Config.Joined.ReachableFromNode = true
		n.err = failure
		require.True(t, n.row.AwaitsProbe())
		n.report(t.Context())
		require.Equal(t, awaits, n.row.AwaitsProbe(), failure)
		n.row.Config.Joined.Addresses = taken
		require.True(t, n.row.AwaitsProbe(), "the result is for other addresses")
	}
}

func TestReportWithoutProbes(t *testing.T) {
	n := newNode("", taken)
	n.err = packet.ErrNoBroadcast
	require.True(t, n.report(t.Context()))
	require.Equal(t, tables.ProbeResult{Skipped: n.err.Error()}, n.row.Probe)
	require.Empty(t, n.events)
}

func TestHostCannotUseUpDHCPPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(v2alpha1.DetectionPrevent, nil)
		n.row.Config.Joined.DHCP = &v2alpha1.NetworkDHCP{}
		n.row.Config.Joined.Lease = &types.Lease{Address: taken[0]}
		p := n.preventer()
		p.Leased = nextLease{}
		for start := time.Now(); time.Since(start) < time.Hour; time.Sleep(15 * time.Second) {
			require.Error(t, p.Run(t.Context(), n.row, n.save))
		}
		require.ErrorContains(t, p.Run(t.Context(), n.row, n.save), "could use up the DHCP server's pool")
		require.Len(t, n.events, maxDeclinesForHost, "each event is a declined lease")
	})
}
