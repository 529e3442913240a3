// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"fmt"
	"strings"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// seeGuests tells the node that all its pods run the virtual machine. A pod whose claim is named "target" awaits it.
func (m *migrationTest) seeGuests(nodes ...*node) {
	for _, n := range nodes {
		n.vmOf = func(pod kubetypes.UID) kubevirt.VM {
			return kubevirt.VM{Name: "db", UID: "first", Target: strings.HasSuffix(string(pod), "target")}
		}
	}
}

// podOwned returns a row on a network without addressOwner.
func (m *migrationTest) podOwned(claim string) *tables.DRAAllocation {
	row := m.row(claim, false)
	row.Config.Joined.VirtualMachine = nil
	return row
}

func (m *migrationTest) allocateToPod(n *node, claim string) *tables.DRAAllocation {
	m.Helper()
	row, err := n.Allocate(m.Context(), m.podOwned(claim), n.save)
	require.NoError(m, err)
	require.Nil(m, row.Config.VirtualMachine(), "the record is that of any other pod")
	return row
}

func (m *migrationTest) requireLeft(row *tables.DRAAllocation) {
	m.Helper()
	for _, a := range row.Config.Joined.Addresses {
		object := m.object(a)
		require.NotNil(m, object, a)
		require.True(m, kubevirt.IsLeftToGuest(object.Labels), a)
	}
}

func leaveAddressToGuest(m *migrationTest) {
	source := m.allocateToPod(m.one, "a") // An earlier release has prepared it, so its addresses have no label.
	m.seeGuests(m.one, m.two, m.three)
	second := m.allocateToPod(m.two, "b")
	m.one.release(m.T, source)
	require.NoError(m, m.one.reconcile(m.Context()))
	m.requireLeft(source)

	// The next source is deleted while its agent is down.
	m.allocateToPod(m.three, "c")
	m.two.vmOf = func(kubetypes.UID) kubevirt.VM { return kubevirt.VM{} }
	clear(m.two.journal)
	require.NoError(m, m.two.reconcile(m.Context()))
	m.requireLeft(second)

	taken := subnet(m, source.Config.Joined.Addresses[0].Addr().String()+"/32", "")
	m.subnets = append(m.subnets[:0], taken)
	require.ErrorIs(m, m.refused(m.two, m.podOwned("stranger")), errFull)
}

func releaseAddressOfStoppedGuest(m *migrationTest) {
	m.seeGuests(m.one, m.two)
	source := m.allocateToPod(m.one, "a")
	aborted := m.allocateToPod(m.two, "target")
	m.two.release(m.T, aborted)
	m.requireUsers(aborted)
	m.one.release(m.T, source)
	m.requireUsers(source)
}

func limitFormerPods(m *migrationTest) {
	m.seeGuests(m.one)
	source := m.allocateToPod(m.one, "a")
	for i := range maxFormerPods {
		next := m.allocateToPod(m.one, fmt.Sprint("a", i))
		m.one.release(m.T, source)
		source = next
	}
	require.ErrorContains(m, m.refused(m.one, m.podOwned("target")), "already keeps the addresses of 8 former pods")
}
