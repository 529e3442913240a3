// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// migrationTest has three nodes and one virtual machine on a network of its own.
type migrationTest struct {
	*testing.T
	objects         Objects
	one, two, three *node
	network         string
	subnets         []types.Subnet
	vm              v2alpha1.AddressVirtualMachine
}

func (m *migrationTest) row(claim string, target bool) *tables.DRAAllocation {
	row := rowFor(claim, m.subnets...)
	row.Config.Network = m.network
	row.Config.Joined.VirtualMachine = &types.VirtualMachine{AddressVirtualMachine: m.vm, Target: target}
	return row
}

func (m *migrationTest) allocate(n *node, claim string, target bool) *tables.DRAAllocation {
	m.Helper()
	row, err := n.Allocate(m.Context(), m.row(claim, target), n.save)
	require.NoError(m, err)
	require.NoError(m, n.CheckOwnership(m.Context(), row))
	return row
}

func (m *migrationTest) refused(n *node, row *tables.DRAAllocation) error {
	m.Helper()
	_, err := n.Allocate(m.Context(), row, n.save)
	n.remove(row)
	require.Error(m, err)
	return err
}

// migrate prepares a target, which must get the addresses of the source.
func (m *migrationTest) migrate(source *tables.DRAAllocation, n *node, claim string) *tables.DRAAllocation {
	m.Helper()
	target := m.allocate(n, claim, true)
	require.Equal(m, source.Config.Joined.Addresses, target.Config.Joined.Addresses)
	require.True(m, target.Config.VirtualMachine().Inherited)
	return target
}

func (m *migrationTest) object(a netip.Prefix) *v2alpha1.CiliumNetworkDriverAddress {
	object, err := m.objects.Get(m.Context(), v2alpha1.AddressName(m.network, a.Addr()))
	if apierrors.IsNotFound(err) {
		return nil
	}
	require.NoError(m, err)
	return object
}

// requireUsers checks which nodes have each address of the row.
func (m *migrationTest) requireUsers(row *tables.DRAAllocation, want ...string) {
	m.Helper()
	for _, a := range row.Config.Joined.Addresses {
		var nodes []string
		if object := m.object(a); object != nil {
			for _, user := range object.Spec.Users() {
				nodes = append(nodes, user.Node)
			}
		}
		require.Equal(m, want, nodes, a)
	}
}

// testMigrations needs a real API server, because the CRD's rules decide which changes of an address are valid.
func testMigrations(t *testing.T, objects Objects) {
	for name, scenario := range map[string]func(*migrationTest){
		"complete": completeMigrations, "aborted": abortMigration, "crashes": crashDuringMigration,
		"reuse": stopAndStart, "static": migrateStaticIP, "refusals": refuseOtherPods, "rules": breakSharingRules,
		"left": leaveAddressToGuest, "unleft": releaseAddressOfStoppedGuest, "limit": limitFormerPods,
	} {
		t.Run(name, func(t *testing.T) {
			scenario(&migrationTest{
				T: t, objects: objects, network: name,
				one: newNode(objects, name+"1"), two: newNode(objects, name+"2"), three: newNode(objects, name+"3"),
				subnets: []types.Subnet{subnet(t, "192.0.2.0/24", ""), subnet(t, "2001:db8::/64", "")},
				vm:      v2alpha1.AddressVirtualMachine{Name: "db", UID: "first", Interface: "pod0"},
			})
		})
	}
}

func completeMigrations(m *migrationTest) {
	source := m.allocate(m.one, "a", false)
	target := m.migrate(source, m.two, "b")
	m.requireUsers(source, m.one.node, m.two.node)
	require.ErrorIs(m, m.refused(m.three, m.row("c", true)), ErrUnavailable, "at most two pods share an address")
	m.one.release(m.T, source)
	m.one.release(m.T, source)
	m.requireUsers(source, m.two.node)
	require.NoError(m, m.two.CheckOwnership(m.Context(), target))

	next := m.migrate(source, m.three, "c")
	m.two.release(m.T, target)
	m.requireUsers(source, m.three.node)
	m.three.release(m.T, next)
	require.Nil(m, m.object(source.Config.Joined.Addresses[0]))
	m.requireUsers(source)
}

func abortMigration(m *migrationTest) {
	source := m.allocate(m.one, "a", false)
	m.two.release(m.T, m.migrate(source, m.two, "b"))
	m.requireUsers(source, m.one.node)

	// The target's node has a subnet for only one of the addresses, and rolls the other back.
	m.subnets[1] = subnet(m, "2001:db8:1::/64", "")
	require.ErrorContains(m, m.refused(m.two, m.row("c", true)), "no subnet of this node has it")
	m.requireUsers(source, m.one.node)
}

func crashDuringMigration(m *migrationTest) {
	source := m.allocate(m.one, "a", false)
	m.migrate(source, m.two, "b")
	stale := m.object(source.Config.Joined.Addresses[0])
	m.migrate(source, m.two, "b") // Prepare is repeated.
	require.True(m, apierrors.IsConflict(m.two.releaseObject(m.Context(), stale, stale.Spec.SecondUser)))
	for _, n := range []*node{m.one, m.two} {
		require.NoError(m, n.reconcile(m.Context()))
	}
	m.requireUsers(source, m.one.node, m.two.node)

	// The operator takes the target's node for lost, but the node returns.
	stale = m.object(source.Config.Joined.Addresses[0])
	require.NoError(m, m.two.leave(m.Context(), stale, stale.Spec.SecondUser))
	require.NoError(m, m.two.reconcile(m.Context()))
	m.requireUsers(source, m.one.node, m.two.node)

	// Pods disappear while their agents are down: first a target, then a source.
	clear(m.two.journal)
	require.NoError(m, m.two.reconcile(m.Context()))
	m.requireUsers(source, m.one.node)
	m.migrate(source, m.three, "c")
	clear(m.one.journal)
	require.NoError(m, m.one.reconcile(m.Context()))
	m.requireUsers(source, m.three.node)
}

func stopAndStart(m *migrationTest) {
	m.vm.Reserved = true
	source := m.allocate(m.one, "a", false)
	target := m.migrate(source, m.two, "b")
	m.one.release(m.T, source)
	m.vm.UID = "second"
	require.ErrorIs(m, m.refused(m.three, m.row("c", false)), errHeld)
	m.two.release(m.T, target)
	require.Equal(m, v2alpha1.AddressReleased, m.object(source.Config.Joined.Addresses[0]).Spec.State)
	started := m.allocate(m.three, "c", false)
	require.Equal(m, source.Config.Joined.Addresses, started.Config.Joined.Addresses)
	m.migrate(source, m.one, "d")
}

func migrateStaticIP(m *migrationTest) {
	request := func(addr string) {
		n, err := WithStaticIPs(&types.Network{Offer: &types.Offer{Subnets: []types.Subnet{subnet(m, "192.0.2.0/24", "")}}},
			[]types.Address{{Addr: netip.MustParseAddr(addr)}})
		require.NoError(m, err)
		m.subnets = n.Offer.Subnets
	}
	request("192.0.2.7")
	source := m.allocate(m.one, "a", false)
	m.two.release(m.T, m.migrate(source, m.two, "b"))
	request("192.0.2.8")
	require.ErrorContains(m, m.refused(m.two, m.row("c", true)), "requests another one")
}

func refuseOtherPods(m *migrationTest) {
	source := m.allocate(m.one, "a", false)
	require.ErrorIs(m, m.refused(m.two, m.row("copy", false)), errHeld, "only a target shares")
	for claim, change := range map[string]func(*tables.DRAAllocation){
		"namespace": func(r *tables.DRAAllocation) { r.ClaimNamespace = "other" },
		"instance":  func(r *tables.DRAAllocation) { r.Config.Joined.VirtualMachine.UID = "second" },
		"interface": func(r *tables.DRAAllocation) { r.Config.Joined.VirtualMachine.Interface = "pod1" },
	} {
		other, err := m.two.Allocate(m.Context(), m.row(claim, true).With(change), m.two.save)
		require.NoError(m, err)
		require.NotEqual(m, source.Config.Joined.Addresses[0], other.Config.Joined.Addresses[0], claim)
		require.False(m, other.Config.VirtualMachine().Inherited)
	}
	m.requireUsers(source, m.one.node)
}

func breakSharingRules(m *migrationTest) {
	m.vm.Reserved = true
	source := m.allocate(m.one, "a", false)
	m.migrate(source, m.two, "b")
	type spec = v2alpha1.CiliumNetworkDriverAddressSpec
	for message, change := range map[string]func(*spec){
		"release it one at a time": func(s *spec) { s.SecondUser.Node = "other" },
		"is its device's until it is Released": func(s *spec) {
			s.SecondUser = v2alpha1.AddressUser{}
			s.Node = "other"
		},
		"virtual machine of an address is immutable": func(s *spec) { s.VirtualMachine.UID = "other" },
		"that is InUse can have a second user":       func(s *spec) { s.State = v2alpha1.AddressReleased },
	} {
		object := m.object(source.Config.Joined.Addresses[0])
		change(&object.Spec)
		require.ErrorContains(m, m.objects.Update(m.Context(), object), message)
	}
}
