// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// podRow returns a row of a per-pod claim on a network that reserves addresses.
func podRow(pod, claim string, subnets ...types.Subnet) *tables.DRAAllocation {
	row := rowFor(claim, subnets...)
	row.PodName = pod
	row.Config.Joined.Offer.Reserve = true
	row.Config.Joined.Reservation = &v2alpha1.AddressReservation{Claim: "net", Request: "net"}
	return row
}

// release releases the row's addresses in the order that the agent uses.
func (n *node) release(t *testing.T, row *tables.DRAAllocation) {
	require.NoError(t, n.save(row.With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease) })))
	n.Release(t.Context(), row)
	n.remove(row)
}

// A pod gets its addresses again on another node, with one list and one write per address. No other pod gets them.
func TestReuse(t *testing.T) {
	objects := newObjects()
	one, two := newNode(objects, "node1"), newNode(objects, "node2")
	subnets := []types.Subnet{subnet(t, "192.0.2.0/30", ""), subnet(t, "2001:db8::/64", "")}
	first, err := one.Allocate(t.Context(), podRow("db-0", "first", subnets...), one.save)
	require.NoError(t, err)
	one.release(t, first)
	require.Len(t, objects.names(), 2)
	for _, object := range objects.objects {
		require.Equal(t, v2alpha1.AddressReleased, object.Spec.State)
		require.False(t, object.Spec.ReleasedAt.IsZero())
		require.Equal(t, "node1", object.Spec.Node)
	}
	require.NoError(t, one.reconcile(t.Context()))
	require.Len(t, objects.names(), 2, "released reservations are kept")
	require.Error(t, one.CheckOwnership(t.Context(), first))

	other, err := two.Allocate(t.Context(), podRow("db-1", "other", subnets...), two.save)
	require.NoError(t, err)
	require.NotEqual(t, first.Config.Joined.Addresses, other.Config.Joined.Addresses)
	_, err = two.Allocate(t.Context(), podRow("db-2", "more", subnets...), two.save)
	require.ErrorIs(t, err, errFull, "one of two is used, the other one is reserved")

	objects.calls = nil
	second := podRow("db-0", "second", subnets...)
	second.DeviceName = "vf5"
	second.Pool = "other-pool"
	second.Request = "net/vf"
	objects.answer = func(call string, done bool) error {
		if name, ok := strings.CutPrefix(call, "update "); ok && !done {
			addr := netip.MustParseAddr(objects.objects[name].Spec.Address)
			require.True(t, two.inUse(two.object(second, addr).Spec.FirstUser(), "storage", addr), "the journal is written before the API server")
		}
		return nil
	}
	again, err := two.Allocate(t.Context(), second, two.save)
	require.NoError(t, err)
	require.Equal(t, first.Config.Joined.Addresses, again.Config.Joined.Addresses)
	require.NoError(t, two.CheckOwnership(t.Context(), again))
	require.Len(t, objects.calls, 3+2, "%v", objects.calls)
	require.Equal(t, "reserved storage", objects.calls[0])
	object := objects.objects[v2alpha1.AddressName("storage", first.Config.Joined.Addresses[0].Addr())]
	require.Equal(t, two.object(again, first.Config.Joined.Addresses[0].Addr()).Spec, object.Spec)
	require.Equal(t, one.object(first, first.Config.Joined.Addresses[0].Addr()).Labels, object.Labels)

	// The previous node comes back and releases what it had.
	one.release(t, first)
	require.NoError(t, one.reconcile(t.Context()))
	require.NoError(t, two.CheckOwnership(t.Context(), again))
}

// A pod waits for its reserved address while the previous pod's node has it, even though other addresses are free. The
// message names that node and claim.
func TestReuseWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := newObjects()
		one, two := newNode(objects, "node1"), newNode(objects, "node2")
		s := subnet(t, "192.0.2.0/24", "")
		first, err := one.Allocate(t.Context(), podRow("db-0", "first", s), one.save)
		require.NoError(t, err)
		addr := first.Config.Joined.Addresses[0].Addr()

		start := time.Now()
		_, err = two.Allocate(t.Context(), podRow("db-0", "second", s), two.save)
		require.ErrorIs(t, err, ErrUnavailable)
		require.ErrorIs(t, err, errHeld)
		require.EqualError(t, err, fmt.Sprintf("network storage: address %s is reserved for the pod and is not released yet: "+
			"claim default/first still uses it on node node1; to fix it: "+
			"if that node is permanently gone, delete the Node or taint it with node.kubernetes.io/out-of-service", addr))
		require.Len(t, objects.names(), 1)
		require.Zero(t, time.Since(start))

		one.release(t, first)
		second, err := two.Allocate(t.Context(), podRow("db-0", "second", s), two.save)
		require.NoError(t, err)
		require.Equal(t, first.Config.Joined.Addresses, second.Config.Joined.Addresses)

		// The same holds on a single node, and for a pod with several devices.
		next, err := one.Allocate(t.Context(), podRow("db-0", "third", s).With(func(r *tables.DRAAllocation) {
			joined := *r.Config.Joined
			joined.Reservation = &v2alpha1.AddressReservation{Claim: "net", Request: "net", Ordinal: 1}
			r.Config.Joined = &joined
		}), one.save)
		require.NoError(t, err)
		require.NotEqual(t, addr, next.Config.Joined.Addresses[0].Addr())
		_, err = two.Allocate(t.Context(), podRow("db-0", "third", s), two.save)
		require.ErrorIs(t, err, errHeld)
		two.release(t, second)
		_, err = two.Allocate(t.Context(), podRow("db-0", "third", s), two.save)
		require.NoError(t, err)
	})
}

// Two nodes that allocate for the same pod concurrently pick the same address, and one has to wait. A released address
// that another node has just taken over stays with that node.
func TestReuseRaced(t *testing.T) {
	objects := newObjects()
	one, two := newNode(objects, "node1"), newNode(objects, "node2")
	s := subnet(t, "192.0.2.0/24", "")
	var first *tables.DRAAllocation
	meanwhile := func() {
		objects.mu.Unlock()
		defer objects.mu.Lock()
		var err error
		first, err = one.Allocate(t.Context(), podRow("db-0", "first", s), one.save)
		require.NoError(t, err)
	}
	once := func(prefix string) {
		objects.answer = func(call string, done bool) error {
			if done && strings.HasPrefix(call, prefix) {
				objects.answer = nil
				meanwhile()
			}
			return nil
		}
	}
	once("reserved")
	_, err := two.Allocate(t.Context(), podRow("db-0", "second", s), two.save)
	require.ErrorIs(t, err, errHeld)
	require.Len(t, objects.names(), 1)

	one.release(t, first)
	once("reserved")
	_, err = two.Allocate(t.Context(), podRow("db-0", "second", s), two.save)
	require.ErrorIs(t, err, errHeld)
	require.NoError(t, one.CheckOwnership(t.Context(), first))
	require.Len(t, objects.names(), 1)
}

// A pod gets another address if its reserved one is not assignable, because the node has other subnets or the network
// changed. Both reservations remain.
func TestReuseElsewhere(t *testing.T) {
	objects := newObjects()
	n := newNode(objects, "node1")
	here, there := subnet(t, "192.0.2.0/24", ""), subnet(t, "198.51.100.0/24", "")
	first, err := n.Allocate(t.Context(), podRow("db-0", "first", here), n.save)
	require.NoError(t, err)
	second, err := n.Allocate(t.Context(), podRow("db-0", "second", there), n.save)
	require.NoError(t, err, "the pod does not wait for an address that is not assignable here")
	n.release(t, first)
	n.release(t, second)
	for _, tt := range []struct {
		subnet types.Subnet
		want   *tables.DRAAllocation
	}{{here, first}, {there, second}} {
		row, err := n.Allocate(t.Context(), podRow("db-0", "third", tt.subnet), n.save)
		require.NoError(t, err)
		require.Equal(t, tt.want.Config.Joined.Addresses, row.Config.Joined.Addresses)
		n.release(t, row)
	}

	// The subnet's range has grown, so a new allocation would pick another address.
	narrow := v2alpha1.AddressRange{From: "10.0.9.1", To: "10.0.9.9"}
	held, err := n.Allocate(t.Context(), podRow("db-1", "fourth", subnet(t, "10.0.0.0/16", "", narrow)), n.save)
	require.NoError(t, err)
	wide := subnet(t, "10.0.0.0/16", "")
	_, err = n.Allocate(t.Context(), podRow("db-1", "fifth", wide), n.save)
	require.ErrorIs(t, err, errHeld)
	n.release(t, held)
	row, err := n.Allocate(t.Context(), podRow("db-1", "fifth", wide), n.save)
	require.NoError(t, err)
	require.Equal(t, held.Config.Joined.Addresses, row.Config.Joined.Addresses)
}

// The agent is killed before or after each write, and its next run cleans up. The address is then either in use by the
// journal's device or released, and the next attempt gets it.
func TestReuseKilled(t *testing.T) {
	killed := errors.New("killed")
	for _, call := range []string{"create", "update"} {
		for _, done := range []bool{false, true} {
			t.Run(fmt.Sprint(call, done), func(t *testing.T) {
				objects := newObjects()
				s := subnet(t, "192.0.2.0/24", "")
				if call == "update" {
					before := newNode(objects, "node0")
					row, err := before.Allocate(t.Context(), podRow("db-0", "before", s), before.save)
					require.NoError(t, err)
					before.release(t, row)
				}
				n := newNode(objects, "node1")
				objects.answer = func(c string, d bool) error {
					if strings.HasPrefix(c, call) && d == done {
						return killed
					}
					return nil
				}
				_, err := n.Allocate(t.Context(), podRow("db-0", "first", s), n.save)
				require.ErrorIs(t, err, killed)
				objects.answer = nil

				// Uncommitted journal entries are rolled back.
				next := newNode(objects, "node1")
				next.journal = n.journal
				require.NoError(t, next.reconcile(t.Context()))
				for _, row := range slices.Collect(maps.Values(next.journal)) {
					next.release(t, row)
				}
				for _, object := range objects.objects {
					require.Equal(t, v2alpha1.AddressReleased, object.Spec.State)
				}
				for _, claim := range []string{"first", "second"} {
					row, err := next.Allocate(t.Context(), podRow("db-0", claim, s), next.save)
					require.NoError(t, err)
					require.Len(t, objects.names(), 1)
					// The agent is killed again before it releases the address, and the next run releases it.
					next.remove(row)
					require.NoError(t, next.reconcile(t.Context()))
					require.Equal(t, v2alpha1.AddressReleased, objects.objects[objects.names()[0]].Spec.State)
				}
			})
		}
	}
}

// The agent allocates an address again that the operator released while a device uses it. It logs an error if the next
// pod already has the address.
func TestReuseReleasedByOthers(t *testing.T) {
	objects := newObjects()
	one, two := newNode(objects, "node1"), newNode(objects, "node2")
	log := &testenv.LogBuffer{}
	one.log = slog.New(slog.NewTextHandler(log, nil))
	s := subnet(t, "192.0.2.7/32", "")
	taken, err := one.Allocate(t.Context(), podRow("db-0", "first", s), one.save)
	require.NoError(t, err)
	release := func() {
		object := objects.objects["storage.192.0.2.7"]
		object.Spec.State = v2alpha1.AddressReleased
		object.Spec.ReleasedAt = metav1.Now()
		require.NoError(t, objects.Update(t.Context(), &object))
	}
	release()
	require.NoError(t, one.reconcile(t.Context()))
	require.NoError(t, one.CheckOwnership(t.Context(), taken))
	require.Contains(t, log.String(), "allocated it again")

	release()
	second, err := two.Allocate(t.Context(), podRow("db-0", "second", s), two.save)
	require.NoError(t, err)
	require.NoError(t, one.reconcile(t.Context()))
	require.Contains(t, log.String(), "two devices use it")
	require.NoError(t, two.CheckOwnership(t.Context(), second))
	one.release(t, taken)
	require.NoError(t, two.CheckOwnership(t.Context(), second))
}

// An object from an earlier attempt is replaced, so that a release in flight cannot take the address from its holder.
// If the pod's successor takes the address over in between, the successor keeps it.
func TestReuseDuringRelease(t *testing.T) {
	objects := newObjects()
	n, other := newNode(objects, "node1"), newNode(objects, "node2")
	row := podRow("db-0", "first", subnet(t, "192.0.2.7/32", ""))
	_, err := n.Allocate(t.Context(), row, n.save)
	require.NoError(t, err)
	first := objects.objects["storage.192.0.2.7"]
	_, err = n.Allocate(t.Context(), row, n.save)
	require.NoError(t, err)
	require.Error(t, n.releaseObject(t.Context(), &first, first.Spec.FirstUser()))
	require.Equal(t, v2alpha1.AddressInUse, objects.objects["storage.192.0.2.7"].Spec.State)

	var successor *tables.DRAAllocation
	_, err = n.Allocate(t.Context(), row, func(row *tables.DRAAllocation) error {
		if successor == nil {
			now := objects.objects["storage.192.0.2.7"]
			require.NoError(t, n.releaseObject(t.Context(), &now, now.Spec.FirstUser()))
			successor, err = other.Allocate(t.Context(), podRow("db-0", "second", subnet(t, "192.0.2.7/32", "")), other.save)
			require.NoError(t, err)
		}
		return n.save(row)
	})
	require.Error(t, err)
	require.NoError(t, other.CheckOwnership(t.Context(), successor))
}

// Pods move between nodes in random order, and agents are killed at random calls. Two configured devices never have the
// same address, and no address is in use at the end.
func TestReuseAtRandom(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		objects := newObjects()
		killed := errors.New("killed")
		objects.answer = func(string, bool) error {
			if random.IntN(8) == 0 {
				return killed
			}
			return nil
		}
		s := subnet(t, "192.0.2.0/29", "")
		nodes := []*node{newNode(objects, "node1"), newNode(objects, "node2"), newNode(objects, "node3")}
		// set holds the rows of devices that are set up and may send traffic.
		set := map[string]*tables.DRAAllocation{}
		restart := func(i int) {
			next := newNode(objects, nodes[i].node)
			next.journal = nodes[i].journal
			nodes[i] = next
			for key, row := range next.journal {
				if set[key] == nil {
					next.Release(t.Context(), row)
					delete(next.journal, key)
				}
			}
		}
		for step := range 120 {
			i := random.IntN(len(nodes))
			n := nodes[i]
			switch random.IntN(6) {
			case 0, 1, 2: // a pod is recreated with the same name
				pod := fmt.Sprint("db-", random.IntN(4))
				row := podRow(pod, fmt.Sprint(seed, "-", step), s)
				if random.IntN(5) == 0 { // sometimes without a reservation
					row = rowFor(fmt.Sprint(seed, "-", step), s)
				}
				taken, err := n.Allocate(t.Context(), row, n.save)
				if err != nil {
					if random.IntN(2) == 0 {
						restart(i)
					} else {
						n.remove(row)
					}
					continue
				}
				require.NoError(t, n.save(taken))
				addr := taken.Config.Joined.Addresses[0].Addr()
				for _, other := range set {
					require.NotEqual(t, addr, other.Config.Joined.Addresses[0].Addr(), "seed %d step %d", seed, step)
				}
				set[taken.ClaimName+"/"+taken.DeviceName] = taken
			case 3: // a pod terminates
				for _, key := range slices.Sorted(maps.Keys(n.journal)) {
					row := n.journal[key]
					if set[key] != nil {
						delete(set, key)
						require.NoError(t, n.save(row.With(func(r *tables.DRAAllocation) { r.Advance(tables.BeginRelease) })))
						if random.IntN(3) > 0 {
							n.Release(t.Context(), row)
							n.remove(row)
						}
						break
					}
				}
			case 4:
				restart(i)
			case 5:
				_ = n.reconcile(t.Context()) // the agent may be killed during this call
			}
		}
		objects.answer = nil
		for i := range nodes {
			for key, row := range nodes[i].journal {
				nodes[i].Release(t.Context(), row)
				delete(nodes[i].journal, key)
			}
			restart(i)
			require.NoError(t, nodes[i].reconcile(t.Context()))
		}
		for name, object := range objects.objects {
			require.Equal(t, v2alpha1.AddressReleased, object.Spec.State, "seed %d: %s", seed, name)
		}
	}
}

// The network moves to the L2 segment of a deleted network, one of whose pods has the reserved address.
func TestReuseChecksOverlap(t *testing.T) {
	n := newNode(newObjects(), "node1")
	s := subnet(t, "192.0.2.6/32", "")
	first, err := n.Allocate(t.Context(), podRow("db-0", "first", s), n.save)
	require.NoError(t, err)
	n.release(t, first)
	other := rowFor("other", s)
	other.Config.Network = "gone"
	other.Config.Joined.VLAN = 20
	_, err = n.Allocate(t.Context(), other, n.save)
	require.NoError(t, err)
	second := podRow("db-0", "second", s)
	second.Config.Joined.VLAN = 20
	second.Config.Joined.Offer.NeedsOverlapCheck = true
	_, err = n.Allocate(t.Context(), second, n.save)
	require.ErrorIs(t, err, errUsed)
}
