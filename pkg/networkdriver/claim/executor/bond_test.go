// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/gatehook"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

func (w *fakeNode) SteerBond(working, failed []*types.Attachment) (bool, error) {
	return false, w.enter(fmt.Sprintf("steer to %d from %d", len(working), len(failed)))
}

// bondFixture has a running pod with a bond of the VFs a and b, and a lease.
type bondFixture struct {
	*fixture
	pod  types.Sandbox
	a, b fakeDevice
}

func newBondFixture(t *testing.T) bondFixture {
	f := bondFixture{newLeaseFixture(t), newSandbox("pod", "s1"),
		fakeDevice{Name: "a", ID: nic.PCI("0000:03:10.0")}, fakeDevice{Name: "b", ID: nic.PCI("0000:04:10.0")}}
	for number, dev := range []fakeDevice{f.a, f.b} {
		f.node.put(dev.ID, "")
		f.insert(f.row("a").With(func(r *tables.DRAAllocation) {
			r.DeviceName = dev.Name
			r.PreparedDevice = dev
			r.Config.Bond = &types.Bond{}
			r.Config.BondMember = number
		}))
	}
	require.NoError(t, f.AttachFor(t.Context(), f.pod, Caller{}))
	f.pod.Populated = true
	f.node.takeCalls()
	return f
}

func (f bondFixture) bond() podinterface.Interface { return podinterface.Of(f.rows())[0] }

// requireAfterRepair checks the bond's state, and that containers may start unless the bond has failed.
func (f bondFixture) requireAfterRepair(want podinterface.State) {
	f.tb.Helper()
	f.scanAndRepair(f.tb.Context(), func(kubetypes.UID) []types.Sandbox { return []types.Sandbox{f.pod} })
	state, _ := f.bond().Status()
	require.Equal(f.tb, want, state)
	usable := want != podinterface.Failed
	require.Equal(f.tb, usable, f.InPlace("pod", "s1"))
	require.Equal(f.tb, usable, len(f.node.gates) == 1, "the gate is open")
	require.Equal(f.tb, usable, f.bond().Check(f.node, f.pod) == nil)
}

func TestBondIsInPlaceWhileOneMemberIs(t *testing.T) {
	f := newBondFixture(t)
	f.node.end(f.a.ID)
	f.requireAfterRepair(podinterface.Degraded)
	require.Empty(t, f.node.opened.Hardware)
	require.Equal(t, [][]gatehook.BusDevice{{{Bus: "pci", Name: "0000:04:10.0"}}}, f.node.opened.Bonds)
	require.NoError(t, f.MaintainLease(t.Context(), f.bond()))
	require.Contains(t, f.node.takeCalls(), "apply 192.0.2.60/24 to net1")

	f.node.end(f.b.ID)
	f.requireAfterRepair(podinterface.Failed)

	f.node.put(f.b.ID, "")
	f.requireAfterRepair(podinterface.Degraded)
	require.Contains(t, f.node.takeCalls(), "apply 192.0.2.50/24 to net1", "any member can bring the bond back")
	lease := f.bond().Config().Lease()

	f.node.put(f.a.ID, "")
	f.requireAfterRepair(podinterface.Up)
	require.Same(t, lease, f.bond().Config().Lease(), "a member that returns does not disturb the lease")
}

// The pod was force-deleted while the agent was down, and a PF reset has put the first member back on the host.
func TestBondKeepsItsAddressesWhileAMemberIsInThePod(t *testing.T) {
	f := newBondFixture(t)
	for _, row := range f.rows() {
		f.insert(row.With(func(r *tables.DRAAllocation) { r.Attachment = nil; r.Advance(tables.BeginRelease) }))
	}
	f.node.put(f.a.ID, "")
	claim := f.row("a").ClaimUID
	running := []types.Sandbox{f.pod}
	sandboxesOf := func(kubetypes.UID) ([]types.Sandbox, error) { return running, nil }
	require.ErrorContains(t, f.RetryRelease(t.Context(), claim, sandboxesOf), "its bond still has device b")
	require.Len(t, f.rows(), 2)

	running = nil
	f.node.put(f.b.ID, "")
	require.NoError(t, f.RetryRelease(t.Context(), claim, sandboxesOf))
	require.Empty(t, f.rows())
}

func TestRestartWithoutFirstMember(t *testing.T) {
	f := newBondFixture(t)
	for _, row := range f.rows() {
		f.insert(row.With(func(r *tables.DRAAllocation) { r.Attachment = nil }))
	}
	f.node.end(f.a.ID)
	f.SynchronizeFor(t.Context(), []types.Sandbox{f.pod}, func() {})
	f.requireAfterRepair(podinterface.Degraded)
	require.NotContains(t, f.node.takeCalls(), "attach b")

	require.NoError(t, f.Detach(t.Context(), f.pod))
	require.Contains(t, f.node.takeCalls(), "release 192.0.2.50/24")
}

func TestFailOverTakesTheClaimLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBondFixture(t)
		claim, err := f.Lock(t.Context(), "claim-of-pod")
		require.NoError(t, err)
		done := make(chan error)
		go func() { done <- f.FailOver(t.Context(), f.bond(), sets.New("a")) }()
		synctest.Wait()
		require.Empty(t, f.node.takeCalls())
		claim.Unlock()
		require.NoError(t, <-done)
		require.Equal(t, []string{"steer to 1 from 1"}, f.node.takeCalls())
		f.requireAfterRepair(podinterface.Degraded)
	})
}
