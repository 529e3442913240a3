// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

func TestAllocate(t *testing.T) {
	objects := newObjects()
	n := newNode(objects, "node1")
	row := rowFor("a", subnet(t, "192.0.2.0/24", "192.0.2.1"), subnet(t, "198.51.100.0/24", ""), subnet(t, "2001:db8::/64", "2001:db8::1"))
	row.Config.Joined.Offer.Routes = []types.Route{
		{To: netip.MustParsePrefix("10.0.0.0/8")}, {To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("192.0.2.2"), Metric: 5},
		{To: netip.MustParsePrefix("11.0.0.0/8"), Via: netip.MustParseAddr("198.51.100.1")}, {To: netip.MustParsePrefix("2001:db8:1::/48")},
	}
	row.Config.Joined.Offer.Derive = &policyroute.Config{NexthopOffset: 3, DstPrefixLen: 16}
	taken, err := n.Allocate(t.Context(), row, n.save)
	require.NoError(t, err)
	joined := taken.Config.Joined
	require.NoError(t, taken.Config.Check())
	require.Len(t, joined.Addresses, 2)
	require.True(t, netip.MustParsePrefix("192.0.2.0/24").Contains(joined.Addresses[0].Addr()))
	require.Equal(t, 24, joined.Addresses[0].Bits())
	require.Equal(t, 64, joined.Addresses[1].Bits())
	require.Nil(t, joined.Offer)
	require.Equal(t, 7, joined.VLAN)
	require.Equal(t, []types.Route{
		{To: netip.MustParsePrefix("10.0.0.0/8"), Via: netip.MustParseAddr("192.0.2.1")},
		{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("192.0.2.2"), Metric: 5},
		{To: netip.MustParsePrefix("2001:db8:1::/48"), Via: netip.MustParseAddr("2001:db8::1")},
		{To: netip.MustParsePrefix("192.0.0.0/16"), Via: netip.MustParseAddr("192.0.2.3")},
	}, joined.Routes, "a next hop in another subnet than the device's is left out")
	require.Len(t, objects.calls, 2, "one write for each family: %v", objects.calls)
	require.NotNil(t, row.Config.Joined.Offer, "a row is immutable")
	require.True(t, n.inUse(n.object(taken, joined.Addresses[0].Addr()).Spec.FirstUser(), "storage", joined.Addresses[0].Addr()), "the journal is written before the API server")
	require.NoError(t, n.CheckOwnership(t.Context(), taken))
	require.Error(t, newNode(objects, "node2").CheckOwnership(t.Context(), taken))

	// A repeated call, as after a crash, returns the same addresses.
	again, err := n.Allocate(t.Context(), row, n.save)
	require.NoError(t, err)
	require.Equal(t, taken, again)
	require.Len(t, objects.names(), 2)

	// Another claim cannot release these addresses.
	n.Release(t.Context(), taken.With(func(r *tables.DRAAllocation) { r.ClaimUID = "b" }))
	require.Len(t, objects.names(), 2)
	n.Release(t.Context(), taken)
	require.Empty(t, objects.names())
	n.Release(t.Context(), taken)

	plain := &tables.DRAAllocation{Config: types.DeviceConfig{}}
	got, err := n.Allocate(t.Context(), plain, n.save)
	require.NoError(t, err)
	require.Same(t, plain, got)
}

// Two nodes concurrently allocate every address of a range, none twice. The next request has to wait.
func TestAllocateWholeRange(t *testing.T) {
	for _, hosts := range []int{14, 700} {
		t.Run(fmt.Sprint(hosts), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				objects := newObjects()
				nodes := []*node{newNode(objects, "node1"), newNode(objects, "node2")}
				from := netip.MustParseAddr("10.0.0.250")
				to := from
				for range hosts - 1 {
					to = to.Next()
				}
				s := subnet(t, "10.0.0.0/16", "", v2alpha1.AddressRange{From: from.String(), To: to.String()})
				var wg sync.WaitGroup
				var mu sync.Mutex
				has := map[netip.Addr]string{}
				var some *tables.DRAAllocation
				for i := range hosts {
					wg.Go(func() {
						n := nodes[i%2]
						row, err := n.Allocate(t.Context(), rowFor(fmt.Sprint("claim", i), s), n.save)
						mu.Lock()
						defer mu.Unlock()
						require.NoError(t, err)
						addr := row.Config.Joined.Addresses[0].Addr()
						require.Empty(t, has[addr], "%s twice", addr)
						has[addr] = row.ClaimName
						if i == 0 {
							some = row
						}
					})
				}
				wg.Wait()
				require.Len(t, has, hosts)

				start := time.Now()
				_, err := nodes[1].Allocate(t.Context(), rowFor("first", s), nodes[1].save)
				require.ErrorIs(t, err, ErrUnavailable)
				require.ErrorIs(t, err, errFull)
				require.EqualError(t, err, "network storage: no address is left in 10.0.0.0/16")
				require.Zero(t, time.Since(start))
				nodes[0].Release(t.Context(), some)
				time.Sleep(10 * time.Second) // the other node forgets that the subnet is full
				got, err := nodes[1].Allocate(t.Context(), rowFor("later", s), nodes[1].save)
				require.NoError(t, err)
				require.Equal(t, some.Config.Joined.Addresses, got.Config.Joined.Addresses)
			})
		})
	}
}

// Until the operator has checked a network, the agent skips addresses that devices got from a deleted network.
func TestOverlapCheck(t *testing.T) {
	objects := newObjects()
	n := newNode(objects, "node1")
	row := func(claim, network string, vlan int, unchecked bool) *tables.DRAAllocation {
		row := rowFor(claim, subnet(t, "192.0.2.6/31", ""))
		row.Config.Network = network
		row.Config.Joined.VLAN = vlan
		row.Config.Joined.Offer.NeedsOverlapCheck = unchecked
		return row
	}
	gone, err := n.Allocate(t.Context(), row("a", "gone", 7, false), n.save)
	require.NoError(t, err)
	used := gone.Config.Joined.Addresses[0].Addr()
	taken, err := n.Allocate(t.Context(), row("b", "storage", 7, true), n.save)
	require.NoError(t, err)
	require.NotEqual(t, used, taken.Config.Joined.Addresses[0].Addr())
	_, err = n.Allocate(t.Context(), row("c", "storage", 7, true), n.save)
	require.ErrorIs(t, err, errFull)

	static := row("d", "storage", 7, true)
	static.Config.Joined.Offer.Subnets = []types.Subnet{subnet(t, used.String()+"/32", "")}
	static.Config.Joined.Offer.Subnets[0].Certain = true
	_, err = n.Allocate(t.Context(), static, n.save)
	require.ErrorContains(t, err, "address "+used.String()+" is used by pod default/pod-a (claim a) on node node1, which got it from another network")
	require.NotErrorIs(t, err, ErrUnavailable)

	// Another VLAN is another L2 segment, and a network that the operator has checked needs no further check.
	_, err = n.Allocate(t.Context(), row("e", "other", 8, true), n.save)
	require.NoError(t, err)
	_, err = n.Allocate(t.Context(), row("f", "storage", 7, false), n.save)
	require.NoError(t, err)
}

// The overlap check lists a block once per attempt, not once per address.
func TestOverlapCheckListsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		n := newNode(objects, "node1")
		row := func(claim, network string, unchecked bool) *tables.DRAAllocation {
			row := rowFor(claim, subnet(t, "192.0.2.0/28", ""))
			row.Config.Network = network
			row.Config.Joined.Offer.NeedsOverlapCheck = unchecked
			return row
		}
		var last *tables.DRAAllocation
		for i := range 14 {
			var err error
			last, err = n.Allocate(t.Context(), row(fmt.Sprint(i), "gone", false), n.save)
			require.NoError(t, err)
		}
		_, err := n.Allocate(t.Context(), row("a", "storage", true), n.save)
		require.ErrorIs(t, err, ErrUnavailable)
		reads := func() (reads int) {
			synctest.Wait()
			objects.mu.Lock()
			defer objects.mu.Unlock()
			for _, call := range objects.calls {
				if strings.HasPrefix(call, "list  ") {
					reads++
				}
			}
			return reads
		}
		require.Equal(t, 1, reads())
		n.Release(t.Context(), last)
		taken, err := n.Allocate(t.Context(), row("a", "storage", true), n.save)
		require.Equal(t, 2, reads())
		require.NoError(t, err)
		require.Equal(t, last.Config.Joined.Addresses, taken.Config.Joined.Addresses)
	})
}

// A failed allocation leaves nothing behind, even if the API server created an object without answering.
func TestFailedAllocationRollsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		n := newNode(objects, "node1")
		unreachable := errors.New("unreachable")
		lost := 0
		objects.answer = func(call string, done bool) error {
			if done && strings.Contains(call, "create storage.2001") {
				lost++
				return unreachable
			}
			return nil
		}
		row := rowFor("a", subnet(t, "192.0.2.0/24", ""), subnet(t, "2001:db8::/64", ""))
		_, err := n.Allocate(t.Context(), row, n.save)
		require.ErrorIs(t, err, unreachable)
		require.NotErrorIs(t, err, ErrUnavailable)
		require.Equal(t, 1, lost)
		require.Len(t, objects.names(), 1, "the IPv4 address is released")
		n.remove(row)
		objects.answer = nil
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- n.Run(ctx) }()
		time.Sleep(5 * time.Second)
		require.Empty(t, objects.names(), "Run releases the IPv6 address")
		cancel()
		require.NoError(t, <-done)
	})
}

// No address is allocated twice when the API server's cache lacks new objects and still has deleted ones.
func TestAllocateWithStaleCache(t *testing.T) {
	objects := newObjects()
	n, other := newNode(objects, "node1"), newNode(objects, "node2")
	s := subnet(t, "192.0.2.0/27", "")
	early, err := n.Allocate(t.Context(), rowFor("early", s), n.save)
	require.NoError(t, err)
	objects.cached = maps.Clone(objects.objects)
	n.remove(early)
	n.Release(t.Context(), early)
	has := map[netip.Addr]string{}
	for i := range 29 {
		claim := fmt.Sprint("claim", i)
		row, err := []*node{n, other}[i%2].Allocate(t.Context(), rowFor(claim, s), []*node{n, other}[i%2].save)
		require.NoError(t, err)
		addr := row.Config.Joined.Addresses[0].Addr()
		require.Empty(t, has[addr], "%s twice", addr)
		has[addr] = claim
	}
	require.Len(t, objects.names(), 29)
	// The last address is free, but the cache still lists it for this claim.
	again, err := n.Allocate(t.Context(), rowFor("early", s), n.save)
	require.NoError(t, err)
	require.Empty(t, has[again.Config.Joined.Addresses[0].Addr()])
	require.NoError(t, n.CheckOwnership(t.Context(), again))
}

// Each attempt is counted by its result. A device without a network is not counted.
func TestMetrics(t *testing.T) {
	objects := newObjects()
	n := newNode(objects, "node1")
	allocate := func(claim string) error {
		_, err := n.Allocate(t.Context(), rowFor(claim, subnet(t, "192.0.2.7/32", "")), n.save)
		return err
	}
	require.NoError(t, allocate("a"))
	objects.answer = func(string, bool) error { return errors.New("unreachable") }
	require.Error(t, allocate("b"))
	objects.answer = nil
	require.Error(t, allocate("c"))
	_, err := n.Allocate(t.Context(), &tables.DRAAllocation{}, n.save)
	require.NoError(t, err)
	for _, result := range []string{"success", "full", "error"} {
		require.Equal(t, 1.0, testutil.ToFloat64(n.Metrics.allocations.WithLabelValues(result)), result)
	}
	require.Equal(t, 1, testutil.CollectAndCount(n.Metrics.duration))
}

// addressAt finds each address by its index, and blocksOf yields each block once.
func TestCandidates(t *testing.T) {
	s := subnet(t, "10.0.0.0/16", "", v2alpha1.AddressRange{From: "10.0.0.255", To: "10.0.2.1"}, v2alpha1.AddressRange{From: "10.0.2.9", To: "10.0.2.9"})
	require.Equal(t, "10.0.0.255", addressAt(s.Addresses, big.NewInt(0)).String())
	require.Equal(t, "10.0.2.1", addressAt(s.Addresses, big.NewInt(258)).String())
	require.Equal(t, "10.0.2.9", addressAt(s.Addresses, big.NewInt(259)).String())
	var blocks []string
	for block := range blocksOf(s.Addresses) {
		blocks = append(blocks, block.String())
	}
	require.Equal(t, []string{"10.0.0.0/24", "10.0.1.0/24", "10.0.2.0/24"}, blocks)
	wide := subnet(t, "2001:db8::/32", "")
	n := 0
	for addr := range draws(wide.Addresses, "seed") {
		require.True(t, wide.Addresses.Contains(addr))
		n++
		if n == 100 {
			break
		}
	}
	last := subnet(t, "255.255.255.0/24", "", v2alpha1.AddressRange{From: "255.255.255.254", To: "255.255.255.255"})
	n = 0
	for range blocksOf(last.Addresses) {
		n++
	}
	require.Equal(t, 1, n)
}
