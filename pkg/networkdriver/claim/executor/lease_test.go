// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dhcp"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func (w *fakeNode) RemoveAddress(_ *types.Attachment, address netip.Prefix) error {
	return w.enter("remove " + address.String())
}

func (w *fakeNode) AddServiceAddresses(_ *types.Attachment, addresses []netip.Prefix) error {
	return w.enter(fmt.Sprint("add ", addresses))
}

func (w *fakeNode) ApplyLease(a *types.Attachment, config types.DeviceConfig) error {
	return w.enter("apply " + config.Lease().Address.String() + " to " + a.IfName)
}

func (w *fakeNode) RemoveFormerRoutes(*types.Attachment, types.DeviceConfig, types.DeviceConfig) error {
	return w.enter("remove former routes")
}

type fakeLeases struct{ *fakeNode }

func (l fakeLeases) Release(_ context.Context, row *tables.DRAAllocation) error {
	return l.enter("release " + row.Config.Lease().Address.String())
}

func (l fakeLeases) Successor(context.Context, *tables.DRAAllocation) (*types.Lease, error) {
	return leaseOf("192.0.2.60/24"), nil
}

func (l fakeLeases) Adopt(_ context.Context, row *tables.DRAAllocation, _ func(*types.Network) error) error {
	return l.enter("adopt the lease in " + row.Attachment.NetNS)
}

func (l fakeLeases) AwaitCarrier(_ context.Context, a *types.Attachment) error {
	return l.enter("carrier in " + a.NetNS)
}

func (w *fakeNode) InTemporaryNetNS(_ string, use func(string) error) error { return use("/temporary") }

func leaseOf(address string) *types.Lease {
	return &types.Lease{Address: netip.MustParsePrefix(address), Renew: time.Now().Add(time.Minute)}
}

// fakeServers lease 192.0.2.50, unless they have an error.
type fakeServers struct {
	fakeLeases
	err error
}

func (s fakeServers) Acquire(context.Context, *tables.DRAAllocation) (*types.Lease, error) {
	return leaseOf("192.0.2.50/24"), s.err
}

func (s fakeServers) Renew(ctx context.Context, row *tables.DRAAllocation) (*types.Lease, error) {
	return s.Acquire(ctx, row)
}

func (fakeServers) AwaitCarrier(context.Context, *types.Attachment) error  { return nil }
func (s fakeServers) Decline(context.Context, *tables.DRAAllocation) error { return s.err }

// newLeaseFixture prepares device a in a network with DHCP, whose server leases 192.0.2.50.
func newLeaseFixture(t *testing.T) *fixture {
	f := newFixture(t)
	f.deps.Leases = fakeLeases{f.node}
	f.deps.Interfaces = f.node
	f.deps.AddressSteps = []AddressStep{dhcp.Step{Servers: fakeServers{fakeLeases: fakeLeases{f.node}}}}
	f.prepare("pod", "a", 1)
	f.insert(f.row("a").With(func(r *tables.DRAAllocation) {
		r.Config.PodIfName = "net1"
		r.Config.Joined = &types.Network{DHCP: &v2alpha1.NetworkDHCP{}}
	}))
	return f
}

func TestLifeOfLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLeaseFixture(t)
		pod := newSandbox("pod", "s1")
		current := func() podinterface.Interface { return podinterface.Of([]*tables.DRAAllocation{f.row("a")})[0] }
		require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
		require.Contains(t, f.node.takeCalls(), "apply 192.0.2.50/24 to net1")
		first := current()

		require.NoError(t, f.setLease(t.Context(), first, nil))
		require.Contains(t, f.node.takeCalls(), "remove 192.0.2.50/24")
		require.True(t, f.row("a").LostLease())
		require.ErrorIs(t, f.setLease(t.Context(), first, leaseOf("192.0.2.50/24")), errInterfaceChanged)

		require.NoError(t, f.setLease(t.Context(), current(), leaseOf("192.0.2.51/24")))
		require.False(t, f.row("a").LostLease())
		require.Equal(t, []string{"192.0.2.51/24"}, f.row("a").Attachment.IPs)
		f.node.takeCalls()
		last := current()

		require.NoError(t, f.Detach(t.Context(), pod))
		require.Equal(t, []string{"remove 192.0.2.51/24", "release 192.0.2.51/24", "detach a"}, f.node.takeCalls())
		require.Nil(t, f.row("a").Config.Lease())
		require.False(t, f.row("a").LostLease())
		require.ErrorIs(t, f.setLease(t.Context(), last, leaseOf("192.0.2.51/24")), errInterfaceChanged)
	})
}

func TestLeaseIsReleasedOnlyAfterItsAddressIsGone(t *testing.T) {
	f := newLeaseFixture(t)
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	f.node.fail["remove 192.0.2.50/24"] = errors.New("injected")
	require.NoError(t, f.release(t.Context(), "pod"))
	calls := f.node.takeCalls()
	require.Contains(t, calls, "remove 192.0.2.50/24")
	require.NotContains(t, calls, "release 192.0.2.50/24")
}

func TestFailedAttachReleasesLease(t *testing.T) {
	f := newLeaseFixture(t)
	f.node.fail["apply 192.0.2.50/24 to net1"] = errors.New("injected")
	require.ErrorContains(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}), "injected")
	require.Contains(t, f.node.takeCalls(), "release 192.0.2.50/24")
}

// CRI-O deletes the network namespace, and with it a virtual link, before it reports the stop.
func TestLeaseIsReleasedWithoutThePod(t *testing.T) {
	f := newLeaseFixture(t)
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.node.gone[pod.NetNS] = true
	f.node.fail["remove 192.0.2.50/24"] = errors.New("no such namespace")
	f.node.end(f.row("a").PreparedDevice.Link())
	require.NoError(t, f.Detach(t.Context(), pod))
	calls := f.node.takeCalls()
	require.Equal(t, []string{"attach a", "carrier in /temporary", "release 192.0.2.50/24", "detach a"}, calls[len(calls)-4:])
	f.at(f.row("a").PreparedDevice, "", "")
	require.Empty(t, f.node.gates)
}

func TestProbeResultEndsWithAttachment(t *testing.T) {
	f := newLeaseFixture(t)
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.node.takeCalls()
	result := tables.ProbeResult{Conflicts: "another host has it"}
	require.NoError(t, f.setProbeResult(t.Context(), podinterface.Of([]*tables.DRAAllocation{f.row("a")})[0], result))
	require.Equal(t, result, f.row("a").Probe)
	require.Empty(t, f.node.takeCalls(), "a result changes nothing in the pod")
	require.NoError(t, f.Detach(t.Context(), pod))
	require.Zero(t, f.row("a").Probe)
}

// The successor of such a pod may hold the same lease on another node.
func TestLeaseOfChosenMACIsNeverReleased(t *testing.T) {
	for _, isNamespaceGone := range []bool{false, true} {
		f := newLeaseFixture(t)
		pod := newSandbox("pod", "s1")
		f.insert(f.row("a").With(func(r *tables.DRAAllocation) { r.Config.MAC = "02:00:5e:10:00:07" }))
		require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
		if isNamespaceGone {
			f.node.gone[pod.NetNS] = true
			f.node.fail["remove 192.0.2.50/24"] = errors.New("no such namespace")
			f.node.end(f.row("a").PreparedDevice.Link())
		}
		require.NoError(t, f.Detach(t.Context(), pod))
		calls := f.node.takeCalls()
		require.Contains(t, calls, "remove 192.0.2.50/24")
		require.NotContains(t, calls, "release 192.0.2.50/24")
	}
}

func TestRenewalIsApplied(t *testing.T) {
	f := newLeaseFixture(t)
	require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
	renew := func(lease *types.Lease) []string {
		f.node.takeCalls()
		require.NoError(t, f.setLease(t.Context(), podinterface.Of([]*tables.DRAAllocation{f.row("a")})[0], lease))
		return f.node.takeCalls()
	}
	require.NotContains(t, renew(leaseOf("192.0.2.50/24")), "remove former routes")
	wider := leaseOf("192.0.2.50/23")
	wider.NotApplied = "the MTU is too large"
	require.Subset(t, renew(wider), []string{"remove 192.0.2.50/24", "remove former routes", "apply 192.0.2.50/23 to net1"})
	require.Equal(t, []string{"192.0.2.50/23"}, f.row("a").Attachment.IPs)
	renew(new(*wider))
	require.Equal(t, 1, strings.Count(strings.Join(f.node.events, "\n"), claimdevices.ReasonLeaseNotApplied))
}

func TestLogHasATrailOfAddresses(t *testing.T) {
	f := newLeaseFixture(t)
	pod := newSandbox("pod", "s1")
	var log strings.Builder
	f.log = slog.New(slog.NewTextHandler(&log, nil))
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	require.NoError(t, f.MaintainLease(t.Context(), podinterface.Of([]*tables.DRAAllocation{f.row("a")})[0]))
	require.NoError(t, f.Detach(t.Context(), pod))
	require.Regexp(t, `"Pod has addresses" pod=\S+ .*network=.* ips=192.0.2.50/24 mac=`, log.String())
	require.Regexp(t, `"Pod has other addresses" .* ips=192.0.2.60/24 .*formerIPs=192.0.2.50/24`, log.String())
	require.Regexp(t, `"Pod has released its addresses" .* ips=192.0.2.60/24`, log.String())
}
