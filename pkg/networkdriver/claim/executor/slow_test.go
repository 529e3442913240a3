// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// slowLinks takes a fixed time for each move, and reports the addresses that Attach configures.
type slowLinks struct {
	Links
	delay time.Duration
}

func (l slowLinks) Attach(ctx context.Context, netns string, dev types.Device, link int, config types.DeviceConfig, undo func(),
) (*types.Attachment, error) {
	time.Sleep(l.delay)
	attachment, err := l.Links.Attach(ctx, netns, dev, link, config, undo)
	if err == nil && config.Joined != nil {
		for _, address := range config.Joined.Addresses {
			attachment.IPs = append(attachment.IPs, address.String())
		}
	}
	return attachment, err
}

func (l slowLinks) Detach(ctx context.Context, netns string, dev types.Device) error {
	time.Sleep(l.delay)
	return l.Links.Detach(ctx, netns, dev)
}

func TestDevicesMoveConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 400 * time.Millisecond
		f := newFixture(t)
		f.deps.Links = slowLinks{f.node, delay}
		for i := range 8 {
			f.prepare("pod", fmt.Sprint("rail", i), i+1)
		}
		pod := newSandbox("pod", "s1")
		start := time.Now()
		require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
		require.True(t, f.InPlace("pod", "s1"))
		require.Equal(t, delay, time.Since(start))
		require.NoError(t, f.Detach(t.Context(), pod))
		require.Equal(t, 2*delay, time.Since(start))
	})
}

func TestDeviceIsDetachedOnce(t *testing.T) {
	f := newFixture(t)
	f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
	f.node.takeCalls()
	require.NoError(t, f.Detach(t.Context(), pod))
	require.Equal(t, []string{"detach a"}, f.node.takeCalls())
	require.NoError(t, f.release(t.Context(), "pod"))
	calls := f.node.takeCalls()
	require.Contains(t, calls, "free a")
	require.NotContains(t, calls, "detach a")
}

// stepFunc is an [AddressStep] for all devices.
type stepFunc func(context.Context, *tables.DRAAllocation, func(*types.Network) error) error

func (stepFunc) Applies(*tables.DRAAllocation) bool { return true }

func (f stepFunc) Run(ctx context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error {
	return f(ctx, row, save)
}

func networkWith(address string) *types.Network {
	return &types.Network{Addresses: []netip.Prefix{netip.MustParsePrefix(address)}}
}

// newStepFixture prepares devices a and b of one pod, in a network that the step applies to.
func newStepFixture(t *testing.T, step stepFunc) (f *fixture, a, b fakeDevice) {
	f = newFixture(t)
	f.deps.Links = slowLinks{Links: f.node}
	f.deps.AddressSteps = []AddressStep{step}
	f.deps.Interfaces = f.node
	a, b = f.prepare("pod", "a", 1), f.prepare("pod", "b", 2)
	for _, row := range f.rows() {
		f.insert(row.With(func(r *tables.DRAAllocation) { r.Config.Joined = networkWith("192.0.2.1/24") }))
	}
	return f, a, b
}

func TestAddressStepRunsBeforeAddressesAndGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seen := make(chan *types.Attachment, 2)
		proceed := make(chan struct{})
		f, _, _ := newStepFixture(t, func(_ context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error {
			seen <- row.Attachment
			<-proceed
			if row.DeviceName == "a" {
				return nil
			}
			return save(networkWith("192.0.2.9/24"))
		})
		done := make(chan error)
		go func() { done <- f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}) }()
		for range 2 {
			attachment := <-seen
			require.Equal(t, "/run/netns/s1", attachment.NetNS)
			require.Empty(t, attachment.IPs)
		}
		synctest.Wait()
		require.True(t, f.Attaching("pod"))
		require.False(t, f.InPlace("pod", "s1"))
		require.Empty(t, f.node.gates)

		close(proceed)
		require.NoError(t, <-done)
		require.False(t, f.Attaching("pod"))
		require.Len(t, f.node.gates, 1)
		require.Equal(t, []string{"192.0.2.1/24"}, f.row("a").Attachment.IPs)
		require.Equal(t, []string{"192.0.2.9/24"}, f.row("b").Attachment.IPs)
		require.Equal(t, networkWith("192.0.2.9/24"), f.row("b").Config.Joined)
		require.Equal(t, map[string]bool{"b": true}, f.node.journaled)
		require.Contains(t, f.node.takeCalls(), "remove 192.0.2.1/24", "an interrupted attach may have added it")
	})
}

// The first failure cancels the other device's step, and a second caller shares the result instead of trying again.
func TestAddressStepFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errConflict := errors.New("another host has the address")
		f, a, b := newStepFixture(t, func(ctx context.Context, row *tables.DRAAllocation, _ func(*types.Network) error) error {
			if row.DeviceName == "a" {
				<-ctx.Done()
				return ctx.Err()
			}
			time.Sleep(time.Second)
			return errConflict
		})
		pod := newSandbox("pod", "s1")
		start := time.Now()
		first := make(chan error)
		go func() { first <- f.AttachFor(t.Context(), pod, Caller{}) }()
		synctest.Wait()
		require.ErrorIs(t, f.AttachFor(t.Context(), pod, Caller{}), errConflict)
		require.ErrorIs(t, <-first, errConflict)
		require.Equal(t, time.Second, time.Since(start))
		f.at(a, "", "")
		f.at(b, "", "")
		require.Empty(t, f.node.gates)
		require.Empty(t, f.row("a").Error)
		require.Equal(t, "reason Failed: "+errConflict.Error(), f.row("b").Error)
		require.True(t, f.row("b").PodFault)
	})
}

// A runtime on an overloaded node reconnects every few seconds.
func TestReconnectsDoNotRepeatAttachThatWaitsForNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int32
		f, _, _ := newStepFixture(t, func(ctx context.Context, row *tables.DRAAllocation, _ func(*types.Network) error) error {
			if row.DeviceName == "a" {
				attempts.Add(1)
			}
			<-ctx.Done()
			return errors.New("no server answered")
		})
		for range 10 {
			go f.SynchronizeFor(t.Context(), []types.Sandbox{newSandbox("pod", "s1")}, func() {})
			time.Sleep(7 * time.Second)
		}
		time.Sleep(MoveTimeout)
		require.EqualValues(t, 1, attempts.Load())
		require.Len(t, f.ScanForDrift(t.Context()), 1, "the work queue must find the pod")
	})
}

func TestStopCancelsAttach(t *testing.T) {
	pod := newSandbox("pod", "s1")
	for name, attach := range map[string]func(*fixture){
		"of a hook":      func(f *fixture) { _ = f.AttachFor(context.Background(), pod, Caller{}) },
		"of Synchronize": func(f *fixture) { f.SynchronizeFor(context.Background(), []types.Sandbox{pod}, func() {}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, a, b := newStepFixture(t, func(ctx context.Context, _ *tables.DRAAllocation, _ func(*types.Network) error) error {
					<-ctx.Done()
					return ctx.Err()
				})
				start := time.Now()
				go attach(f)
				synctest.Wait()
				require.NoError(t, f.Detach(t.Context(), pod))
				require.Zero(t, time.Since(start))
				f.at(a, "", "")
				f.at(b, "", "")
				require.Equal(t, "Prepared", f.row("a").Summary())
				require.Equal(t, "Prepared", f.row("b").Summary())
			})
		})
	}
}

// The agent was killed between the move of a link and that of its RDMA device.
func TestInterruptedRDMAAttachIsFinished(t *testing.T) {
	f := newFixture(t)
	a := f.prepare("pod", "a", 1)
	pod := newSandbox("pod", "s1")
	f.insert(f.row("a").With(func(r *tables.DRAAllocation) { r.Config.RDMA = true }))
	f.node.put(a.ID, pod.NetNS)
	f.SynchronizeFor(t.Context(), []types.Sandbox{pod}, func() {})
	require.Contains(t, f.node.takeCalls(), "attach a")
}

// upDevice is a physical device whose link is up on the host.
type upDevice struct{ fakeDevice }

func (d upDevice) HostState() nic.State { return nic.State{Name: d.Name, Up: true} }

func TestRollbackRestoresLinkThatSetupTookDown(t *testing.T) {
	f := newFixture(t)
	row, dev := f.newRow("pod", "a", 1)
	dev.ID = nic.PCI("0000:03:00.0")
	row.PreparedDevice = upDevice{dev}
	require.NoError(t, f.rollBackSetUp(t.Context(), row))
	require.Subset(t, f.node.takeCalls(), []string{"detach a", "free a"})
}
