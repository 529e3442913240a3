// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dad

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const peerMAC = "02:00:00:00:00:99"

var (
	prober = Prober{Logger: slog.New(slog.DiscardHandler)}
	// The peer has the taken addresses.
	taken = prefixes("192.0.2.5/24", "2001:db8::5/64")
	free  = prefixes("192.0.2.6/24", "2001:db8::6/64")
)

func prefixes(texts ...string) (all []netip.Prefix) {
	for _, text := range texts {
		all = append(all, netip.MustParsePrefix(text))
	}
	return all
}

func addAddresses(tb testing.TB, netns, link string, addresses []netip.Prefix) {
	for _, a := range addresses {
		testenv.IP(tb, netns, fmt.Sprintf("address add %s dev %s nodad", a, link))
	}
}

// newSegment returns an interface whose peer has the taken addresses, and the peer's namespace.
func newSegment(tb testing.TB) (a *types.Attachment, peer string) {
	pod, peer := testenv.Segment(tb)
	testenv.IP(tb, peer, "link set lan address "+peerMAC)
	addAddresses(tb, peer, "lan", taken)
	return &types.Attachment{NetNS: pod, IfName: "net1"}, peer
}

func requireConflicts(t *testing.T, probe func([]netip.Prefix) ([]Conflict, error)) {
	t.Helper()
	conflicts, err := probe(append(taken[:2:2], free...))
	require.NoError(t, err)
	require.Equal(t,
		"[the host with MAC address "+peerMAC+" has 192.0.2.5 the host with MAC address "+peerMAC+" has 2001:db8::5]",
		fmt.Sprint(conflicts))
}

func TestProbe(t *testing.T) {
	a, peer := newSegment(t)
	probe := func(addresses []netip.Prefix) ([]Conflict, error) {
		return prober.Probe(t.Context(), a, addresses, thorough)
	}
	requireConflicts(t, probe)
	require.NotContains(t, testenv.IP(t, peer, "neighbour show"), "192.0.2.", "a probe changes no ARP cache")

	// The result is the same once the pod has the addresses.
	addAddresses(t, a.NetNS, "net1", append(taken[:2:2], free...))
	requireConflicts(t, probe)
}

func TestPodDoesNotConflictWithItself(t *testing.T) {
	a, peer := newSegment(t)
	testenv.IP(t, a.NetNS, "link add name net2 up type veth peer name lan2 netns "+peer)
	testenv.IP(t, peer, "link add name switch up type bridge",
		"link set lan master switch", "link set lan2 up master switch")
	addAddresses(t, a.NetNS, "net1", free)
	// net2 must be able to answer before its silence means anything.
	_, err := prober.Probe(t.Context(), &types.Attachment{NetNS: a.NetNS, IfName: "net2"}, free, thorough)
	require.NoError(t, err)
	conflicts, err := prober.Probe(t.Context(), a, free, thorough)
	require.NoError(t, err)
	require.Empty(t, conflicts)
}

// A bridge with ARP suppression answers for a host that no longer has the address.
func TestStaleSwitchEntryIsNoConflict(t *testing.T) {
	pod, bridge := testenv.Segment(t)
	a := &types.Attachment{NetNS: pod, IfName: "net1"}
	far := testenv.NetNS(t)
	testenv.IP(t, bridge, "link add name switch up type bridge", "link set lan master switch",
		"link add name vtep up master switch type veth peer name far address "+peerMAC+" netns "+far,
		"link set vtep type bridge_slave neigh_suppress on", "neighbour add 192.0.2.5 lladdr "+peerMAC+" dev switch")
	testenv.IP(t, far, "link set far up")
	out, err := testenv.Command(t, bridge, "bridge", "fdb", "replace", peerMAC, "dev", "vtep", "master", "static").CombinedOutput()
	require.NoError(t, err, "%s", out)
	from, err := prober.originOf(t.Context(), a, thorough)
	require.NoError(t, err)
	q := arpProbe(from.mac, taken[0].Addr())
	ask := func() net.HardwareAddr {
		owner, _, err := from.ask(t.Context(), q)
		require.NoError(t, err)
		return owner
	}
	q.to = ask()
	if q.to == nil || ask() != nil {
		t.Skip("needs a kernel whose bridge answers broadcast probes and forwards unicast ones")
	}

	conflicts, err := prober.Probe(t.Context(), a, taken[:1], thorough)
	require.NoError(t, err)
	require.Empty(t, conflicts)
	addAddresses(t, far, "far", taken[:1])
	conflicts, err = prober.Probe(t.Context(), a, taken[:1], thorough)
	require.NoError(t, err)
	require.Len(t, conflicts, 1)
}

// Not every kernel's bridge can play that switch. Here a host that ignores unicast frames stands for it.
func TestModelOfStaleSwitchEntryIsNoConflict(t *testing.T) {
	a, peer := newSegment(t)
	conflicts, err := prober.Probe(t.Context(), a, taken[:1], thorough)
	require.NoError(t, err)
	require.Len(t, conflicts, 1)

	out, err := testenv.Command(t, peer, "nft",
		"table netdev t { chain c { type filter hook ingress device lan priority 0; meta pkttype host drop; }; }").CombinedOutput()
	require.NoError(t, err, "%s", out)
	conflicts, err = prober.Probe(t.Context(), a, taken[:1], thorough)
	require.NoError(t, err)
	require.Empty(t, conflicts)
}

func TestProbeFromMacvlan(t *testing.T) {
	parent, _ := newSegment(t)
	a := &types.Attachment{NetNS: testenv.NetNS(t), IfName: "sub"}
	testenv.IP(t, parent.NetNS, "link add link net1 name sub netns "+a.NetNS+" type macvlan mode bridge")
	testenv.IP(t, a.NetNS, "link set sub up")
	requireConflicts(t, func(all []netip.Prefix) ([]Conflict, error) {
		return prober.Probe(t.Context(), a, all, thorough)
	})
}

func TestProbeFromIPvlan(t *testing.T) {
	parent, _ := newSegment(t)
	a := &types.Attachment{NetNS: testenv.NetNS(t), IfName: "sub"}
	add := testenv.Command(t, parent.NetNS, "ip", "link", "add", "link", "net1", "name", "sub", "netns", a.NetNS,
		"type", "ipvlan", "mode", "l2")
	if out, err := add.CombinedOutput(); err != nil {
		t.Skipf("needs a kernel with ipvlan: %s", out)
	}
	testenv.IP(t, a.NetNS, "link set sub up")
	onHost := Prober{Logger: prober.Logger, hostNetNS: parent.NetNS}
	requireConflicts(t, func(all []netip.Prefix) ([]Conflict, error) {
		return onHost.Probe(t.Context(), a, all, thorough)
	})
}

func TestInterfaceThatCannotProbe(t *testing.T) {
	a, peer := newSegment(t)
	testenv.IP(t, peer, "link set lan down")
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err := prober.Probe(ctx, a, free, thorough)
	require.ErrorIs(t, err, packet.ErrNoCarrier)

	testenv.IP(t, a.NetNS, "link set net1 arp off")
	_, err = prober.Probe(t.Context(), a, free, thorough)
	require.ErrorIs(t, err, packet.ErrNoBroadcast)
}

// BenchmarkProbe measures what the mode Prevent adds to an attach.
func BenchmarkProbe(b *testing.B) {
	a, _ := newSegment(b)
	for name, addresses := range map[string][]netip.Prefix{"free": free, "free-report": free, "taken": taken} {
		b.Run(name, func(b *testing.B) {
			timeouts := thorough
			timeouts.Yields = name != "free-report"
			for b.Loop() {
				_, err := prober.Probe(b.Context(), a, addresses, timeouts)
				require.NoError(b, err)
			}
		})
	}
}

// The interface has a carrier while its bridge port still drops all frames.
func TestProbeWaitsForSpanningTree(t *testing.T) {
	pod, node := testenv.Segment(t)
	testenv.IP(t, node, "link add name switch address "+peerMAC+" type bridge forward_delay 200 stp_state 1",
		"link set lan master switch", "link set switch up")
	addAddresses(t, node, "switch", taken)
	a := &types.Attachment{NetNS: pod, IfName: "net1"}
	conflicts, err := prober.Probe(t.Context(), a, taken[:1], thorough)
	require.NoError(t, err)
	require.Len(t, conflicts, 1)
}

// A macvlan interface receives only the multicast groups that it has joined.
func TestHostsThatProbeTogether(t *testing.T) {
	parent, _ := newSegment(t)
	var pods []*types.Attachment
	for range 2 {
		a := &types.Attachment{NetNS: testenv.NetNS(t), IfName: "sub"}
		testenv.IP(t, parent.NetNS, "link add link net1 name sub netns "+a.NetNS+" type macvlan mode bridge")
		testenv.IP(t, a.NetNS, "link set sub up")
		pods = append(pods, a)
	}
	// passed counts the pods that find no conflict. Each probes for one address, and with takes, then uses it.
	passed := func(takes bool, addresses ...netip.Prefix) (count int) {
		timeouts := brief
		results := make(chan bool)
		timeouts.Yields = true
		for i, a := range pods {
			defer testenv.IP(t, a.NetNS, "address flush dev sub scope global")
			go func() {
				conflicts, err := prober.Probe(t.Context(), a, addresses[i:i+1], timeouts)
				assert.NoError(t, err)
				if takes && len(conflicts) == 0 {
					testenv.IP(t, a.NetNS, fmt.Sprint("address add ", addresses[i], " dev sub nodad"))
				}
				results <- len(conflicts) == 0
			}()
		}
		for range pods {
			if <-results {
				count++
			}
		}
		return count
	}
	for _, address := range free {
		require.Equal(t, 1, passed(true, address, address), address)
		require.Equal(t, 2, passed(true, address, netip.PrefixFrom(address.Addr().Next(), address.Bits())))
	}
	require.Equal(t, 2, passed(false, free[0], free[0]), "a host that only probes keeps no pod from its address")
}
