// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file tests the deprecated API of the packages claims and attachments.

package claims

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/containerfiles/cdi"
	"github.com/cilium/networkdriver/internal/agent/device/inventory/inventorytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/attachments"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// oldNode implements the released interfaces for one dummy device, and records the calls that change it.
type oldNode struct {
	attachments.World
	Pools
	calls     []string
	marked    []Ref
	sandboxes []attachments.Sandbox
	claim     *resourceapi.ResourceClaim
	freeErr   error
}

func (n *oldNode) record(call string) { n.calls = append(n.calls, call) }

func (n *oldNode) Setup(_ context.Context, dev types.Device, _ types.DeviceConfig) (types.Device, error) {
	n.record("setup")
	return dev, nil
}

func (n *oldNode) Attach(_ context.Context, netns string, _ types.Device, _ int, _ types.DeviceConfig,
) (*types.Attachment, error) {
	n.record("attach " + netns)
	return &types.Attachment{}, nil
}

func (n *oldNode) Free(context.Context, types.Device, types.DeviceConfig) error {
	n.record("free")
	return n.freeErr
}

func (n *oldNode) Remember(_ context.Context, dev types.Device, _ types.DeviceConfig) (types.Device, error) {
	return dev, nil
}

func (n *oldNode) Take(_ context.Context, row *tables.DRAAllocation, _ func(*tables.DRAAllocation) error,
) (*tables.DRAAllocation, error) {
	return row, nil
}

func (n *oldNode) Renew(_ context.Context, row *tables.DRAAllocation, _ func(*tables.DRAAllocation, string) error,
) (*tables.DRAAllocation, error) {
	return row, nil
}

func (n *oldNode) Check(_ context.Context, rows []*tables.DRAAllocation) []error {
	return make([]error, len(rows))
}

func (n *oldNode) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, d)
}

func (n *oldNode) GetClaim(context.Context, string, string) (*resourceapi.ResourceClaim, error) {
	return n.claim, nil
}
func (n *oldNode) Of(*tables.DRADevice, iter.Seq[*tables.DRAAllocation]) string { return "pool" }
func (n *oldNode) ClaimParameters(string) (string, bool)                        { return v2alpha1.ClaimsAny, true }
func (n *oldNode) AllocateOnly(string) bool                                     { return false }
func (n *oldNode) Sandboxes(string) []attachments.Sandbox                       { return slices.Clone(n.sandboxes) }
func (n *oldNode) OweClaim(claim Ref) error                                     { n.marked = []Ref{claim}; return nil }
func (n *oldNode) SettleClaim(kubetypes.UID) error                              { n.marked = nil; return nil }
func (n *oldNode) OwedClaims() []Ref                                            { return slices.Clone(n.marked) }
func (n *oldNode) IsHeld(context.Context, *tables.DRAAllocation) (bool, error)  { return false, nil }
func (n *oldNode) Validate(types.Device, types.DeviceConfig) error              { return nil }
func (n *oldNode) HostIndex(context.Context, types.Device) (int, error)         { return 1, nil }
func (n *oldNode) Detach(context.Context, string, types.Device) error           { return nil }
func (n *oldNode) Tidy(string, types.Device, types.DeviceConfig) error          { return nil }
func (n *oldNode) Announce(*types.Attachment, types.DeviceConfig)               {}
func (n *oldNode) CheckNetNS(string) error                                      { return nil }
func (n *oldNode) Note(*tables.DRAAllocation, bool) error                       { return nil }
func (n *oldNode) Forget(*tables.DRAAllocation) error                           { return nil }
func (n *oldNode) Return(context.Context, *tables.DRAAllocation)                {}
func (n *oldNode) ReturnLeft(kubetypes.UID)                                     {}
func (n *oldNode) Apply(context.Context, Ref, []*tables.DRAAllocation) error    { return nil }
func (n *oldNode) Withdraw(Ref)                                                 {}
func (n *oldNode) OpenGate(cdi.Gate) error                                      { return nil }
func (n *oldNode) CloseGate(kubetypes.UID)                                      {}
func (n *oldNode) Describe([]*tables.DRAAllocation) error                       { return nil }
func (n *oldNode) Undescribe(Ref)                                               {}
func (n *oldNode) Now() time.Time                                               { return time.Now() }

// linked is a device that has an interface.
type linked struct{ types.Device }

func (linked) Link() nic.Identity { return nic.Identity{Kind: "dummy", Index: 7} }

// prepareOne prepares a claim for the pod "first" through the released API.
func prepareOne(t *testing.T) (*oldNode, *Preparer) {
	db, log := statedb.New(), slog.New(slog.DiscardHandler)
	devices, err := tables.NewDeviceTable(db)
	require.NoError(t, err)
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	dev := linked{inventorytest.VF(0)}
	txn := db.WriteTxn(devices)
	_, _, err = devices.Insert(txn, &tables.DRADevice{Name: dev.IfName(), Dev: dev})
	require.NoError(t, err)
	txn.Commit()
	metrics, err := attachments.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)

	n := &oldNode{claim: &resourceapi.ResourceClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "c", UID: "c"},
		Status: resourceapi.ResourceClaimStatus{
			ReservedFor: []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: "first", UID: "first"}},
			Allocation: &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{
				Results: []resourceapi.DeviceRequestAllocationResult{
					{Request: "net", Driver: "d", Pool: "n/pool", Device: dev.IfName()},
				},
			}},
		},
	}}
	p := NewPreparer(Params{
		Logger: log, DB: db, Devices: devices, Allocations: allocations, DriverName: "d", NodeName: "n",
		Room: attachments.New(log, db, allocations, n, metrics), Sandboxes: n, Pools: n,
		SandboxesOf: func(kubetypes.UID) ([]attachments.Sandbox, error) { return nil, nil },
	})
	result, err := p.Prepare(t.Context(), n.claim)
	require.NoError(t, err)
	require.Equal(t, []PreparedDevice{{Request: "net", Pool: "n/pool", Device: dev.IfName()}}, result.Devices)
	return n, p
}

func TestRunRetriesFailedUnprepare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := prepareOne(t)
		n.freeErr = errors.New("busy")
		require.ErrorIs(t, p.Unprepare(t.Context(), "c"), n.freeErr)
		n.freeErr = nil
		go func() { _ = p.Room.Run(t.Context(), p.SandboxesOf) }()
		synctest.Wait()
		require.Equal(t, []string{"setup", "free", "free"}, n.calls)
		require.False(t, p.Room.HasDevices("first"))
		require.Equal(t, []Ref{RefOf(n.claim)}, p.Room.OwedClaims())
	})
}

func TestReleaseUnclaimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := prepareOne(t)
		go func() { _ = p.Room.ReleaseUnclaimed(t.Context()) }()
		time.Sleep(time.Minute)
		synctest.Wait()
		require.Equal(t, []string{"setup", "free"}, n.calls)
	})
}

func TestHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := prepareOne(t)
		n.claim.Status.ReservedFor[0].UID = "second"
		n.sandboxes = []attachments.Sandbox{{ID: "s2", PodUID: "second", PodNamespace: "default", NetNS: "/s2"}}
		go func() { _ = NewHandOver(p.Logger, p, n, n).Run(t.Context()) }()
		time.Sleep(time.Minute)
		synctest.Wait()
		require.Equal(t, []string{"setup", "free", "setup", "attach /s2"}, n.calls)
		require.True(t, p.Room.InPlace("second", "s2"))
	})
}

// slowNode takes a second for each move, and can be used concurrently.
type slowNode struct{ *oldNode }

func (slowNode) CloseOtherGates([]kubetypes.UID) {}
func (slowNode) KeepDescriptions()               {}

func (slowNode) Attach(context.Context, string, types.Device, int, types.DeviceConfig) (*types.Attachment, error) {
	time.Sleep(time.Second)
	return &types.Attachment{IfName: "net1"}, nil
}

// attachTwo attaches two devices with the configuration to a pod whose network namespace does not exist.
func attachTwo(t *testing.T, config types.DeviceConfig) error {
	db := statedb.New()
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	metrics, err := attachments.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	released := attachments.New(slog.New(slog.DiscardHandler), db, allocations, slowNode{&oldNode{}}, metrics)
	require.NoError(t, released.Restore([]*tables.DRAAllocation{
		{DeviceName: "a", PreparedDevice: linked{inventorytest.VF(0)}, PodUID: "pod", ClaimUID: "c", Config: config},
		{DeviceName: "b", PreparedDevice: linked{inventorytest.VF(1)}, PodUID: "pod", ClaimUID: "c", Config: config},
	}))
	return released.Attach(t.Context(), attachments.Sandbox{ID: "s", PodUID: "pod", NetNS: "/nonexistent"})
}

func TestWorldMovesOneDeviceAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		require.NoError(t, attachTwo(t, types.DeviceConfig{}))
		require.Equal(t, 2*time.Second, time.Since(start))
	})
}

func TestWorldDoesNotAttachWithoutLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := types.DeviceConfig{Network: "lan", Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{}}}
		require.ErrorContains(t, attachTwo(t, config), "network lan: get a lease")
	})
}
