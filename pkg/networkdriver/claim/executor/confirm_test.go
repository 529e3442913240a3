// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dhcp"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netdev"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const probeTime = 200 * time.Millisecond

// probeFixture has device a, whose address steps end with a probe. The pod's containers can wait in the gate hook.
type probeFixture struct {
	*fixture
	// probedIn has the network namespace of each probe. result is what a probe returns.
	probedIn []string
	result   error
}

func newProbeFixture(t *testing.T, usesDHCP bool) *probeFixture {
	f := &probeFixture{fixture: newLeaseFixture(t)}
	if !usesDHCP {
		f.deps.AddressSteps = nil
		f.insert(f.row("a").With(func(r *tables.DRAAllocation) { r.Config.Joined = networkWith("192.0.2.1/24") }))
	}
	f.deps.Links = slowLinks{Links: f.node}
	f.deps.Clock = SystemClock{}
	f.deps.Restarts = func(kubetypes.UID) bool { return true }
	f.deps.AddressSteps = append(f.deps.AddressSteps, stepFunc(
		func(ctx context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error {
			f.probedIn = append(f.probedIn, row.Attachment.NetNS)
			select {
			case <-time.After(probeTime):
			case <-ctx.Done():
				return ctx.Err()
			}
			if f.result != nil || usesDHCP {
				return f.result
			}
			return save(networkWith("192.0.2.9/24"))
		}))
	return f
}

// confirm returns how long kubelet has waited.
func (f *fixture) confirm(t *testing.T, sandboxes ...types.Sandbox) (time.Duration, error) {
	began := time.Now()
	err := f.ConfirmAddresses(t.Context(), "claim-of-pod",
		func(kubetypes.UID) ([]types.Sandbox, error) { return sandboxes, nil })
	synctest.Wait()
	return time.Since(began), err
}

func (f *fixture) mustConfirm(t *testing.T, sandboxes ...types.Sandbox) time.Duration {
	waited, err := f.confirm(t, sandboxes...)
	require.NoError(t, err)
	return waited
}

func TestAttachFindsTheAnswer(t *testing.T) {
	for name, c := range map[string]struct {
		arrange func(*Dependencies)
		waits   time.Duration
	}{
		"a Deployment":   {func(*Dependencies) {}, 0},
		"a Job":          {func(d *Dependencies) { d.Restarts = func(kubetypes.UID) bool { return false } }, probeTime},
		"old containerd": {func(d *Dependencies) { d.HookGivesUp = func() bool { return true } }, probeTime},
	} {
		for usesDHCP, address := range map[bool]string{false: "192.0.2.9/24", true: "192.0.2.50/24"} {
			synctest.Test(t, func(t *testing.T) {
				f := newProbeFixture(t, usesDHCP)
				pod := newSandbox("pod", "s1")
				c.arrange(&f.deps)
				require.Equal(t, c.waits, f.mustConfirm(t), name)
				require.NoError(t, f.Redescribe(t.Context(), "claim-of-pod"))
				time.Sleep(probeTime - c.waits)
				synctest.Wait()
				f.at(f.row("a").PreparedDevice, "", "")
				require.True(t, f.node.journaled["a"])
				require.Empty(t, f.node.gates)

				delayed := func() { t.Errorf("%s: the attach waits for the network", name) }
				require.NoError(t, f.AttachFor(t.Context(), pod, Caller{StopWaiting: delayed, Timeout: time.Millisecond}))
				require.Equal(t, []string{address}, configuredIPs(f.row("a")))
				require.True(t, f.InPlace("pod", "s1"))
				require.Equal(t, []string{"/temporary"}, f.probedIn)

				require.NoError(t, f.Detach(t.Context(), pod))
				require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s2"), Caller{}))
				require.Equal(t, []string{"/temporary", "/run/netns/s2"}, f.probedIn, "an answer serves one attach")
			})
		}
	}
}

func TestVFMovesAheadOnlyIfItsPodNeedsThat(t *testing.T) {
	for name, c := range map[string]struct {
		usesDHCP, isJob bool
		probedIn        string
	}{
		"a Deployment": {probedIn: "/run/netns/s1"},
		"a Job":        {isJob: true, probedIn: "/temporary"},
		"a lease":      {usesDHCP: true, probedIn: "/temporary"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newProbeFixture(t, c.usesDHCP)
			f.insert(f.row("a").With(func(r *tables.DRAAllocation) { r.Manager = types.DeviceManagerTypeSRIOV }))
			f.deps.Restarts = func(kubetypes.UID) bool { return !c.isJob }
			f.mustConfirm(t)
			require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}), name)
			require.Equal(t, []string{c.probedIn}, f.probedIn, name)
		})
	}
}

func TestAttachJoinsARunningProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newProbeFixture(t, false)
		pod := newSandbox("pod", "s1")
		began := time.Now()
		f.mustConfirm(t)
		time.Sleep(probeTime / 2)
		goesOn := make(chan struct{})
		done := make(chan error)
		go func() { done <- f.AttachFor(t.Context(), pod, Caller{StopWaiting: func() { close(goesOn) }}) }()
		<-goesOn
		require.Equal(t, probeTime/2, time.Since(began), "the runtime must not wait for the network")
		hooks, err := f.HoldContainer(pod, nil)
		require.NoError(t, err)
		require.Len(t, hooks, 1)
		require.NoError(t, <-done)
		require.Equal(t, probeTime, time.Since(began))
		require.Equal(t, []string{"192.0.2.9/24"}, f.row("a").Attachment.IPs)
		require.Zero(t, f.row("a").Progress)
	})
}

func TestAttachProbesWithoutAnAnswer(t *testing.T) {
	for name, arrange := range map[string]func(*testing.T, *probeFixture){
		"a conflict": func(t *testing.T, f *probeFixture) {
			f.result = errors.New("taken")
			f.mustConfirm(t)
			time.Sleep(time.Second)
		},
		"an old answer": func(t *testing.T, f *probeFixture) { f.mustConfirm(t); time.Sleep(confirmedTime + time.Second) },
		"spanning tree": func(t *testing.T, f *probeFixture) {
			f.node.fail["carrier in /temporary"] = packet.ErrSpanningTree
			f.mustConfirm(t)
		},
		"a failed move": func(t *testing.T, f *probeFixture) {
			f.node.fail["attach a"] = errors.New("injected")
			f.mustConfirm(t)
		},
		"a shutdown": func(t *testing.T, f *probeFixture) { f.mustConfirm(t); f.EndConfirmations() },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newProbeFixture(t, true)
			arrange(t, f)
			synctest.Wait()
			f.at(f.row("a").PreparedDevice, "", "")
			clear(f.node.fail)
			f.result = nil
			f.probedIn = nil
			require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}), name)
			require.Equal(t, []string{"/run/netns/s1"}, f.probedIn, name)
		})
	}
}

func TestProbeWithoutCarrierIsNoAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newProbeFixture(t, false)
		f.node.fail["carrier in /temporary"] = packet.ErrNoCarrier
		f.mustConfirm(t)
		require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
		require.Equal(t, []string{"/run/netns/s1"}, f.probedIn)
	})
}

func TestListFromBeforeTheSandboxTakesNoDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newProbeFixture(t, false)
		f.mustConfirm(t)
		began := time.Now()
		f.SynchronizeFor(t.Context(), nil, func() {})
		require.Zero(t, time.Since(began), "the list is out of date by the end of the probe")
		require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
		require.True(t, f.InPlace("pod", "s1"))
	})
}

func TestLeaseWithoutSandboxIsReleased(t *testing.T) {
	for _, result := range []error{nil, errors.New("taken")} {
		synctest.Test(t, func(t *testing.T) {
			f := newProbeFixture(t, true)
			f.result = result
			f.mustConfirm(t)
			require.NoError(t, f.release(t.Context(), "pod"), "the release waits for the probe")
			require.Subset(t, f.node.takeCalls(), []string{"release 192.0.2.50/24", "free a"})
			require.Empty(t, f.node.journaled)
		})
	}
}

func TestPodWaitsForServerWithoutSandbox(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLeaseFixture(t)
		server := f.deps.AddressSteps
		f.deps.AddressSteps = []AddressStep{dhcp.Step{Servers: fakeServers{err: errors.New("no DHCP server answered")}}}
		_, err := f.confirm(t)
		require.ErrorContains(t, err, "no DHCP server answered")
		f.at(f.row("a").PreparedDevice, "", "")
		require.Contains(t, f.row("a").Error, "no DHCP server answered")
		require.True(t, f.row("a").PodFault, "a missing server must not mark the node Degraded")

		f.deps.AddressSteps = server
		f.mustConfirm(t)
		f.at(f.row("a").PreparedDevice, "", "")
		require.Empty(t, f.row("a").Error)
		require.False(t, f.row("a").State.Held())
		require.NoError(t, f.AttachFor(t.Context(), newSandbox("pod", "s1"), Caller{}))
		require.Subset(t, f.node.takeCalls(), []string{"adopt the lease in /run/netns/s1", "apply 192.0.2.50/24 to net1"})
	})
}

func TestDevicesThatAreNotConfirmedAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod := newSandbox("pod", "s1")
		edit := func(change func(*tables.DRAAllocation)) func(*fixture) []types.Sandbox {
			return func(f *fixture) []types.Sandbox { f.insert(f.row("a").With(change)); return nil }
		}
		for name, arrange := range map[string]func(*fixture) []types.Sandbox{
			"no network":     edit(func(r *tables.DRAAllocation) { r.Config.Joined = nil }),
			"a physical NIC": edit(func(r *tables.DRAAllocation) { r.Manager = netdev.Type }),
			"a bond":         edit(func(r *tables.DRAAllocation) { r.Config.Bond = &types.Bond{} }),
			"its own address": edit(func(r *tables.DRAAllocation) {
				r.Config.Joined = networkWith("192.0.2.1/24")
				r.Config.CNI = &types.CNIConfig{}
				r.Config.Network = "lan"
				r.Config.Addresses = []types.Address{{Addr: netip.MustParseAddr("192.0.2.1"), Bits: 24}}
			}),
			"a sandbox": func(*fixture) []types.Sandbox { return []types.Sandbox{pod} },
			"in a pod": func(f *fixture) []types.Sandbox {
				require.NoError(t, f.AttachFor(t.Context(), pod, Caller{}))
				return nil
			},
		} {
			f := newLeaseFixture(t)
			sandboxes := arrange(f)
			f.node.takeCalls()
			f.mustConfirm(t, sandboxes...)
			require.Empty(t, f.node.takeCalls(), name)
		}

		f := newLeaseFixture(t)
		f.node.gone[pod.NetNS] = true
		f.mustConfirm(t, pod)
		require.NotNil(t, f.row("a").Config.Lease(), "the runtime also lists the sandboxes from before a reboot")
	})
}

func TestFailedReturnFromTemporaryNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLeaseFixture(t)
		f.node.fail["detach a"] = errors.New("injected")
		f.mustConfirm(t)
		require.Contains(t, f.row("a").Error, "injected")
		require.Nil(t, f.row("a").Attachment, "the path of a temporary namespace is reused")
		require.False(t, f.row("a").State.Returned())
	})
}

func TestUnusedLeaseIsReleasedAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLeaseFixture(t)
		f.mustConfirm(t)
		f.insert(f.row("a").With(func(r *tables.DRAAllocation) {
			unlocate(r)
			r.Progress = tables.Progress{}
		}))
		f.node.takeCalls()
		f.releaseUnusedLease(t.Context(), f.row("a"))
		require.Contains(t, strings.Join(f.node.takeCalls(), "\n"), "release 192.0.2.50")
		require.Nil(t, f.row("a").Config.Lease())
	})
}
