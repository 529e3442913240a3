// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package footprint

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface/vlanfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const parentIndex = 77

// node is a network namespace with the NIC nic, and an agent that has restored its journal.
type node struct {
	*testing.T
	netns    string
	owner    *Owner
	table    statedb.RWTable[*tables.DRAAllocation]
	macvlan  device.Manager
	complete chan struct{}
	guard    fakeGuard
	changed  chan string
}

// fakeGuard reports that a gap has changed in each call.
type fakeGuard struct {
	kept     atomic.Pointer[[]kubetypes.UID]
	isClosed atomic.Bool
}

func (g *fakeGuard) Sweep(needed func() []kubetypes.UID) bool {
	g.kept.Store(new(needed()))
	return true
}

func (*fakeGuard) CloseGaps() bool { return true }
func (g *fakeGuard) Close()        { g.isClosed.Store(true) }

func newNode(t *testing.T) *node {
	n := &node{T: t, netns: testenv.NetNS(t), complete: make(chan struct{}), changed: make(chan string)}
	testenv.IP(t, n.netns, fmt.Sprint("link add name nic index ", parentIndex, " up type veth peer name switch"),
		"link set switch up")
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	db := statedb.New()
	var err error
	n.table, err = tables.NewAllocationTable(db)
	require.NoError(t, err)
	n.macvlan = subinterface.Macvlan(nil, nil).Start(types.Node{Logger: log})(nil)
	n.owner = New(Params{
		Logger: log, DB: db, Allocations: n.table, Complete: n.complete, Sysctls: "/proc/sys/net",
		Managers: []device.Manager{n.macvlan}, XDP: &n.guard,
		FilteredPods: func(rows []*tables.DRAAllocation) (pods []kubetypes.UID) {
			for _, row := range rows {
				pods = append(pods, row.PodUID)
			}
			return pods
		},
		GapsChanged: func(namespace string) {
			select {
			case n.changed <- namespace:
			default:
			}
		},
	})
	return n
}

// start runs the owner until the result is called.
func (n *node) start(interval time.Duration) (stop func()) {
	n.owner.interval = interval
	ctx, cancel := context.WithCancel(n.Context())
	var running sync.WaitGroup
	running.Go(func() {
		_, _ = testenv.InNetNS(n.netns, func() (any, error) {
			n.owner.Run(ctx)
			return nil, nil
		})
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	n.Cleanup(stop)
	return stop
}

// restore adds a macvlan subinterface that is not found in its pod yet.
func (n *node) restore(pod string, network types.Network) *tables.DRAAllocation {
	dev, err := n.macvlan.RestoreDevice(fmt.Appendf(nil,
		`{"name":"macvlan-nic-%s","of":"macvlan-nic","ifIndex":5,"mtu":1500,"mac":"02:00:00:00:00:01"}`, pod))
	require.NoError(n, err)
	row := &tables.DRAAllocation{
		DeviceName: dev.IfName(), PreparedDevice: dev, PodUID: kubetypes.UID(pod), ClaimNamespace: "tenant",
		State: tables.StateUnlocated, Config: types.DeviceConfig{Network: "lan", Joined: &network},
	}
	txn := n.owner.DB.WriteTxn(n.table)
	defer txn.Commit()
	_, _, err = n.table.Insert(txn, row)
	require.NoError(n, err)
	return row
}

func (n *node) release(row *tables.DRAAllocation) {
	txn := n.owner.DB.WriteTxn(n.table)
	defer txn.Commit()
	_, _, err := n.table.Delete(txn, row)
	require.NoError(n, err)
}

// leavePath adds the path of an earlier agent.
func (n *node) leavePath(addresses ...string) {
	name := fmt.Sprintf("%s%x", linkmark.NodeLinkPrefix, parentIndex)
	testenv.IP(n, n.netns, "link add name "+name+" link nic up type macvlan mode bridge",
		"link set "+name+" alias "+linkmark.AliasPrefix+"node")
	for _, address := range addresses {
		testenv.IP(n, n.netns, fmt.Sprint("route add ", address, " dev ", name, " table ", linkmark.NodeTable))
	}
}

// leaveFilter adds the VLAN filter of an earlier agent.
func (n *node) leaveFilter(users ...vlanfilter.User) vlanfilter.Filter {
	ns, err := netnamespace.Open(n.netns)
	require.NoError(n, err)
	n.Cleanup(ns.Close)
	filter := vlanfilter.Filter{Kernel: &vlanfilter.Kernel{}, Name: "nd_vlan_macvlan", NS: ns, Index: parentIndex}
	for _, user := range users {
		require.NoError(n, filter.Join(user))
	}
	return filter
}

func (n *node) shows(command, text string) func() bool {
	return func() bool { return strings.Contains(testenv.IP(n, n.netns, command), text) }
}

func (n *node) waitFor(condition func() bool) {
	n.Helper()
	require.Eventually(n, condition, time.Minute, 10*time.Millisecond)
}

func not(condition func() bool) func() bool { return func() bool { return !condition() } }

func reachable(address string) types.Network {
	return types.Network{ReachableFromNode: true, Addresses: []netip.Prefix{netip.MustParsePrefix(address + "/24")}}
}

const allRoutes = "route show table all"

func TestStartRemovesLeftoversOnceTableIsComplete(t *testing.T) {
	n := newNode(t)
	running := vlanfilter.UserOf(n.restore("running", reachable("192.0.2.10")).DeviceName)
	router := vlanfilter.UserOf(n.restore("router", types.Network{AllowSpoofing: true}).DeviceName)
	n.leavePath("192.0.2.10", "192.0.2.11")
	filter := n.leaveFilter(running, router)
	users := func() sets.Set[vlanfilter.User] {
		users, err := filter.Users()
		require.NoError(t, err)
		return users
	}

	n.start(10 * time.Millisecond)
	require.Equal(t, "tenant", <-n.changed)
	require.Len(t, users(), 2)
	require.Condition(t, n.shows(allRoutes, "192.0.2.11"))
	require.Nil(t, n.guard.kept.Load())

	close(n.complete)
	n.waitFor(func() bool { return n.guard.kept.Load() != nil })
	require.ElementsMatch(t, []kubetypes.UID{"router", "running"}, *n.guard.kept.Load())
	require.Equal(t, sets.New(running), users())
	require.Condition(t, not(n.shows(allRoutes, "192.0.2.11")))
	require.Condition(t, n.shows(allRoutes, "192.0.2.10"))
}

func TestStartRemovesFilterThatNoPodNeeds(t *testing.T) {
	n := newNode(t)
	router := n.restore("router", types.Network{AllowSpoofing: true})
	filter := n.leaveFilter(vlanfilter.UserOf(router.DeviceName))
	close(n.complete)
	n.start(time.Hour)
	n.waitFor(func() bool { return n.guard.kept.Load() != nil })
	users, err := filter.Users()
	require.NoError(t, err)
	require.Nil(t, users, "the program is detached")
}

func TestPathsAreRepairedWhileTableIsIncomplete(t *testing.T) {
	n := newNode(t)
	n.restore("running", reachable("192.0.2.10"))
	n.leavePath("192.0.2.10")
	n.start(10 * time.Millisecond)
	n.waitFor(n.shows("rule", "iif lo"))
	testenv.IP(t, n.netns, "rule del iif lo")
	n.waitFor(n.shows("rule", "iif lo"))
}

func TestPathEndsAtOnceAndPinsAtTheStop(t *testing.T) {
	n := newNode(t)
	row := n.restore("last", reachable("192.0.2.10"))
	n.leavePath("192.0.2.10")
	close(n.complete)
	stop := n.start(time.Hour)
	n.waitFor(func() bool { return n.guard.kept.Load() != nil })

	n.release(row)
	n.waitFor(not(n.shows("link", linkmark.NodeLinkPrefix)))
	require.Len(t, *n.guard.kept.Load(), 1)
	stop()
	require.Empty(t, *n.guard.kept.Load())
	require.True(t, n.guard.isClosed.Load())
}
