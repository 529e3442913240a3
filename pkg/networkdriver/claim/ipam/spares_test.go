// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// spareNode is a node that searches for spares, in a subnet that another node has filled.
type spareNode struct {
	*BackgroundAllocator
	t       *testing.T
	objects *fakeObjects
	subnet  types.Subnet
}

func discardRow(*tables.DRAAllocation) error { return nil }

func newSpareNode(t *testing.T, name string, objects *fakeObjects, s types.Subnet) *spareNode {
	n := &spareNode{t: t, objects: objects, subnet: s}
	params := Params{Logger: slog.New(slog.DiscardHandler), Objects: objects, Node: name, Metrics: NewMetrics()}
	n.BackgroundAllocator = NewBackgroundAllocator(fakenode.Complete(params))
	go n.keepSpares(t.Context())
	return n
}

func filledNode(t *testing.T, cidr string, percent int) *spareNode {
	objects := newObjects()
	s := subnet(t, cidr, "")
	other := newNode(objects, "other")
	for i := range percent << (32 - s.Prefix.Bits()) / 100 {
		_, err := other.Allocate(t.Context(), rowFor(fmt.Sprint("other", i), s), discardRow)
		require.NoError(t, err)
	}
	objects.takeVerbs()
	return newSpareNode(t, "node1", objects, s)
}

// start allocates an address, and returns the requests during and after the allocation.
func (n *spareNode) start(row *tables.DRAAllocation) (addr netip.Addr, during, after map[string]int) {
	row, err := n.Allocate(n.t.Context(), row, discardRow)
	require.NoError(n.t, err)
	during = n.objects.takeVerbs()
	time.Sleep(time.Second)
	synctest.Wait() // This orders the search before the test's own access to the spares.
	return row.Config.Joined.Addresses[0].Addr(), during, n.objects.takeVerbs()
}

// warmUp starts pods until the node has a spare, and returns that spare.
func (n *spareNode) warmUp() netip.Addr {
	for i := 0; ; i++ {
		n.start(rowFor(fmt.Sprint("first", i), n.subnet))
		if free := n.spares.subnets[networkSubnet{"storage", n.subnet.Prefix}].free; len(free) > 0 {
			return free[0]
		}
	}
}

func TestSearchLeavesThePodsStart(t *testing.T) {
	for cidr, lists := range map[string]bool{"10.0.0.0/22": true, "10.0.0.0/19": false} {
		synctest.Test(t, func(t *testing.T) {
			n := filledNode(t, cidr, 80)
			n.warmUp()
			const pods = 200
			searched := 0
			all := map[string]int{}
			for i := range pods {
				addr, during, after := n.start(rowFor(fmt.Sprint("claim", i), n.subnet))
				searched += min(1, during["get"]+during["list"])
				for _, verb := range []string{"get", "list", "create"} {
					all[verb] += during[verb] + after[verb]
				}
				delete(n.objects.objects, v2alpha1.AddressName("storage", addr))
			}
			require.Less(t, searched, pods/20, cidr)
			require.Less(t, all["get"]+all["list"]+all["create"], 7*pods, "one in five addresses is free")
			require.Equal(t, lists, all["list"] > 0, cidr)
			time.Sleep(2 * sparesLifetime)
			require.Empty(t, n.objects.takeVerbs(), "an idle node makes no request")
		})
	}
}

func TestSubnetWithRoomNeedsNoSpares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := filledNode(t, "10.0.0.0/16", 0)
		for i := range 10 {
			_, during, after := n.start(rowFor(fmt.Sprint("claim", i), n.subnet))
			require.Equal(t, map[string]int{"create": 1}, during)
			require.Empty(t, after)
		}
	})
}

func TestSpareIsOnlyAFirstChoice(t *testing.T) {
	for name, change := range map[string]func(*spareNode, *tables.DRAAllocation, netip.Addr){
		"control": nil,
		"another node has taken it": func(n *spareNode, _ *tables.DRAAllocation, spare netip.Addr) {
			require.NoError(n.t, n.objects.Create(n.t.Context(), n.object(rowFor("rival"), spare)))
		},
		"the node has it now": func(n *spareNode, _ *tables.DRAAllocation, spare netip.Addr) {
			n.nodeAddresses = func() ([]netip.Addr, error) { return []netip.Addr{spare}, nil }
		},
		"another network has it": func(n *spareNode, row *tables.DRAAllocation, spare netip.Addr) {
			rival := rowFor("rival")
			rival.Config.Network = "overlapping"
			row.Config.Joined.Offer.NeedsOverlapCheck = true
			require.NoError(n.t, n.objects.Create(n.t.Context(), n.object(rival, spare)))
		},
		"the device has an owner": func(_ *spareNode, row *tables.DRAAllocation, _ netip.Addr) {
			row.Config.Joined.Reservation = &v2alpha1.AddressReservation{}
		},
		"the device was prepared before": func(n *spareNode, row *tables.DRAAllocation, _ netip.Addr) {
			n.held = func() []*tables.DRAAllocation { return []*tables.DRAAllocation{row} }
		},
		"an attempt has failed": func(n *spareNode, row *tables.DRAAllocation, spare netip.Addr) {
			n.objects.answers(func(call string, _ bool) error {
				if strings.HasPrefix(call, "create") {
					return errors.New("no answer")
				}
				return nil
			})
			_, err := n.Allocate(n.t.Context(), row, discardRow)
			require.Error(n.t, err)
			n.objects.answers(nil)
			n.spares.subnets[networkSubnet{"storage", n.subnet.Prefix}].free = []netip.Addr{spare}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := filledNode(t, "10.0.0.0/22", 80)
			row := rowFor("claim", n.subnet)
			spare := n.warmUp()
			if change != nil {
				change(n, row, spare)
			}
			addr, _, _ := n.start(row)
			require.Equal(t, change == nil, addr == spare, name)
		})
	}
}

func TestNodesWithSparesShareTheLastAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		s := subnet(t, "10.0.0.0/22", "")
		var running sync.WaitGroup
		const nodes, podsPerNode = 7, 146 // as many as the subnet has addresses
		for i := range nodes {
			n := newSpareNode(t, fmt.Sprint("node", i), objects, s)
			running.Go(func() {
				for j := range podsPerNode {
					_, err := n.Allocate(t.Context(), rowFor(fmt.Sprint(i, "-", j), s), discardRow)
					require.NoError(t, err)
					time.Sleep(searchDelay / 3)
				}
			})
		}
		running.Wait()
		require.Len(t, objects.names(), nodes*podsPerNode)
	})
}
