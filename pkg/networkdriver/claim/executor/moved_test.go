// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// prepareVF inserts a prepared VF into the table.
func (f *fixture) prepareVF(name, addr string) fakeDevice {
	row, dev := f.newRow("pod", name, 1)
	dev.ID = nic.PCI(addr)
	f.node.put(dev.ID, "")
	f.insert(row.With(func(r *tables.DRAAllocation) { r.PreparedDevice = dev }))
	return dev
}

// A link that its pod moved to an inner network namespace stays there, also after a reconnect or a restart of the
// agent. It returns to the host when the pod terminates.
func TestLinkInInnerNamespace(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		f := newFixture(t)
		vf := f.prepareVF("vf", "0000:03:00.1")
		pod := newSandbox("pod", "s1")
		require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
		f.node.put(vf.ID, "nested")
		if restarted {
			f.insert(f.row("vf").With(unlocate))
		}
		f.node.takeCalls()

		pod.Populated = true
		for range 2 {
			f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
			require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
			require.Empty(t, f.node.takeCalls(), "the pod's link is touched")
			row := f.row("vf")
			require.True(t, f.InPlace("pod", "s1"))
			require.Equal(t, "Moved", row.Summary())
			require.Empty(t, row.Error)
			require.Equal(t, pod.NetNS, row.Attachment.NetNS)
			if !restarted {
				require.Equal(t, "net-vf", row.Attachment.IfName, "the last known name")
			}
		}
		f.node.put(vf.ID, pod.NetNS)
		f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
		require.Equal(t, "Attached", f.row("vf").Summary(), "the pod has moved it back")
		f.node.put(vf.ID, "nested")
		f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})

		require.NoError(t, f.Detach(t.Context(), pod))
		f.at(vf, "", "")
	}
}

// A sandbox without containers cannot have moved the link, so the link is a leftover and is moved into the sandbox. The
// same applies if the sandbox that moved it is gone.
func TestLinkInLeftoverNamespace(t *testing.T) {
	f := newFixture(t)
	vf := f.prepareVF("vf", "0000:03:00.1")
	f.node.put(vf.ID, "elsewhere")
	pod := newSandbox("pod", "s1")
	f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
	f.at(vf, pod.NetNS, "s1")

	f.node.put(vf.ID, "nested")
	f.node.gone[pod.NetNS] = true
	setUpAgain := newSandbox("pod", "s2")
	setUpAgain.Populated = true
	f.SynchronizeFor(t.Context(), []types.Sandbox{pod, setUpAgain}, func() {})
	f.at(vf, setUpAgain.NetNS, "s2")
}

// A VF that is missing or has lost its driver does not count as attached, so no container starts.
func TestLostVF(t *testing.T) {
	f := newFixture(t)
	vf := f.prepareVF("vf", "0000:03:00.1")
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.node.end(vf.ID)
	f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
	require.Equal(t, "reason Failed: the device is lost: the device has no driver", f.row("vf").Error)
	require.False(t, f.InPlace("pod", "s1"))

	f.node.put(vf.ID, "")
	f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
	f.at(vf, pod.NetNS, "s1")
	require.Empty(t, f.row("vf").Error)
}

// If the agent exits just after it moves a link, the link may lack its addresses, whether from a network or inline. The
// link counts as attached after a second attach, or if the gate was opened for it. A running container proves nothing,
// because containers that do not list the claim start earlier.
func TestLinkThatMayLackItsAddresses(t *testing.T) {
	network := types.DeviceConfig{Network: "storage", Joined: &types.Network{Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.7/24")}}}
	byHand := types.DeviceConfig{Addresses: []types.Address{{Addr: netip.MustParseAddr("192.0.2.7"), Bits: 24}}}
	for _, tt := range []struct {
		config                     types.DeviceConfig
		populated, opened, inPlace bool
	}{
		{config: network}, {config: network, opened: true}, {config: network, populated: true}, {config: network, populated: true, opened: true, inPlace: true},
		{config: byHand, populated: true}, {config: byHand, populated: true, opened: true, inPlace: true},
	} {
		f := newFixture(t)
		vf := f.prepareVF("vf", "0000:03:00.1")
		f.insert(f.row("vf").With(func(r *tables.DRAAllocation) {
			r.Config = tt.config
		}))
		pod := newSandbox("pod", "s1")
		pod.Populated = tt.populated
		if tt.opened {
			f.node.gates[f.row("vf").ClaimUID] = pod.ID + " net"
		}
		f.node.put(vf.ID, pod.NetNS)
		f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
		f.at(vf, pod.NetNS, "s1")
		require.Equal(t, !tt.inPlace, slices.Contains(f.node.takeCalls(), "attach vf"))
	}
}

// unlocate makes a row look as it does after a restart of the agent.
func unlocate(row *tables.DRAAllocation) {
	row.Attachment = nil
	row.State = tables.StateUnlocated
}

func TestRestoredDeviceIsUnlocatedUntilItsPodHasASandbox(t *testing.T) {
	f := newFixture(t)
	f.prepareVF("vf", "0000:03:00.1")
	f.insert(f.row("vf").With(unlocate))

	f.SynchronizeFor(t.Context(), nil, func() {})
	require.Equal(t, tables.StateUnlocated, f.row("vf").State, "CRI-O can omit a sandbox from its list")

	// With two sandboxes that have no containers, the agent cannot tell where the device belongs.
	f.SynchronizeFor(t.Context(), []types.Sandbox{newSandbox("pod", "s1"), newSandbox("pod", "s2")}, func() {})
	require.Equal(t, tables.StateHeld, f.row("vf").State)
	require.Nil(t, f.row("vf").Attachment)
}
