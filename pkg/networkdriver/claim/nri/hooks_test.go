// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/statedb"
	"github.com/containerd/nri/pkg/api"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestHooks(t *testing.T) {
	f := newFixture(t)
	f.pods.prepare("pod")
	pod := newSandbox("pod", "s1")
	want := types.Sandbox{ID: "s1", PodUID: "pod", PodNamespace: "default", PodName: "pod", NetNS: "/run/netns/s1"}
	ctx := t.Context()

	require.NoError(t, f.hooks.RunPodSandbox(ctx, pod))
	require.Equal(t, []types.Sandbox{want}, f.pods.seen)
	_, _, err := f.hooks.CreateContainer(ctx, pod, &api.Container{})
	require.NoError(t, err)
	require.Equal(t, []string{"attach s1"}, f.pods.takeCalls(), "what is in place needs nothing")

	late := newSandbox("pod", "s2")
	_, _, err = f.hooks.CreateContainer(ctx, late, &api.Container{})
	require.NoError(t, err)
	require.Equal(t, []string{"attach s2"}, f.pods.takeCalls())
	f.pods.failWith("attach s1", errors.New("device a: busy"))
	_, _, err = f.hooks.CreateContainer(ctx, pod, &api.Container{Name: "app"})
	require.EqualError(t, err, "reason ContainerRefused: container app cannot start until its pod has its devices: device a: busy")

	// A container uses another pod's claim, in a pod without devices.
	f.pods.takeCalls()
	f.pods.admit = errors.New("claim is in use")
	second := newSandbox("second", "s3")
	_, _, err = f.hooks.CreateContainer(ctx, second, &api.Container{
		Name: "app", Env: []string{"A=b"}, CDIDevices: []*api.CDIDevice{{Name: "d/claim=x"}},
	})
	require.EqualError(t, err, "reason ContainerRefused: container app cannot start until its pod has its devices: claim is in use")
	require.Equal(t, []string{"admit s3 A=b d/claim=x"}, f.pods.takeCalls())

	f.pods.failWith("detach s1", errors.New("busy"))
	require.NoError(t, f.hooks.StopPodSandbox(ctx, pod), "a pod must be able to end")
	require.NoError(t, f.hooks.RemovePodSandbox(ctx, pod))
	f.hooks.Wait()
	require.Equal(t, []string{"detach s1", "detach s1"}, f.pods.takeCalls())
}

// Only a container with a userspace driver may lock its memory.
func TestLocksMemory(t *testing.T) {
	f := newFixture(t)
	for _, tt := range []struct {
		env  []string
		want *api.ContainerAdjustment
	}{
		{[]string{"DPDK=no"}, nil},
		{[]string{"DPDK=yes"}, &api.ContainerAdjustment{Rlimits: []*api.POSIXRlimit{{Type: "RLIMIT_MEMLOCK", Hard: 1<<64 - 1, Soft: 1<<64 - 1}}}},
	} {
		adjustment, updates, err := f.hooks.CreateContainer(t.Context(), newSandbox("pod", "s1"), &api.Container{Name: "app", Env: tt.env})
		require.NoError(t, err)
		require.Nil(t, updates)
		require.Equal(t, tt.want, adjustment)
	}
	adjustment, _, err := f.hooks.CreateContainer(t.Context(), newSandbox("pod", "s1"), &api.Container{
		Env: []string{"DPDK=yes"}, Rlimits: []*api.POSIXRlimit{{Type: "RLIMIT_MEMLOCK", Hard: 1<<64 - 1, Soft: 1<<64 - 1}},
	})
	require.NoError(t, err)
	require.Empty(t, adjustment.GetRlimits(), "another plugin has lifted the limit")
	f.pods.admit = errors.New("claim is in use")
	adjustment, _, err = f.hooks.CreateContainer(t.Context(), newSandbox("pod", "s1"), &api.Container{Env: []string{"DPDK=yes"}})
	require.Error(t, err)
	require.Nil(t, adjustment)
}

// Every pod's sandbox is remembered while it runs, and a pod without a claim costs nothing else.
func TestSandboxesAreRemembered(t *testing.T) {
	f := newFixture(t)
	ctx := t.Context()
	for _, id := range []string{"s1", "s2", "s3"} {
		require.NoError(t, f.hooks.RunPodSandbox(ctx, newSandbox("pod-"+id, id)))
	}
	_, _, err := f.hooks.CreateContainer(ctx, newSandbox("pod-s1", "s1"), nil)
	require.NoError(t, err)
	require.NoError(t, f.hooks.StopPodSandbox(ctx, newSandbox("pod-s1", "s1")))
	require.NoError(t, f.hooks.RemovePodSandbox(ctx, newSandbox("pod-s2", "s2")))
	require.Equal(t, []string{"s3"}, f.hooks.known())
	require.Empty(t, f.pods.takeCalls())

	_, err = f.hooks.Synchronize(ctx, []*api.PodSandbox{newSandbox("p", "s4"), newSandbox("q", "s5")}, []*api.Container{{PodSandboxId: "s5"}})
	require.NoError(t, err)
	require.Equal(t, []string{"s4", "s5"}, f.hooks.known())
	require.False(t, f.pods.seen[0].Populated)
	require.True(t, f.pods.seen[1].Populated)

	// The runtime omits the network namespace from the stop event.
	f.pods.prepare("q")
	bare := newSandbox("q", "s5")
	bare.Linux = nil
	require.NoError(t, f.hooks.StopPodSandbox(ctx, bare))
	f.hooks.Wait()
	require.Equal(t, "held /run/netns/s5", f.pods.seen[0].NetNS)
	require.Equal(t, []string{"s4"}, f.hooks.known())
}

// A slow attach lets the sandbox start, outlasts the runtime's request, and blocks the pod's containers until it ends.
func TestSlowAttachContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.pods.prepare("pod")
		f.pods.prepare("other")
		release := f.pods.hold("attach s1")
		pod := newSandbox("pod", "s1")
		start := time.Now()
		request, endRequest := context.WithCancel(t.Context())
		require.NoError(t, f.hooks.RunPodSandbox(request, pod))
		endRequest()
		require.Equal(t, HookTimeout, time.Since(start))
		require.Equal(t, []string{"s1"}, f.hooks.known())
		require.Contains(t, f.hooks.Stuck(0), "attach for pod default/pod")
		require.Empty(t, f.hooks.Stuck(time.Hour))

		require.NoError(t, f.hooks.RunPodSandbox(t.Context(), newSandbox("other", "s2")))
		require.Equal(t, "s2", f.pods.where("other"), "a slow pod does not delay others")

		release()
		f.hooks.Wait()
		require.Equal(t, "s1", f.pods.where("pod"))
		require.Equal(t, []string{"attach s1", "attach s2"}, f.pods.takeCalls())
	})
}

func TestHooksDoNotWaitForLateAttach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.pods.prepare("pod")
		release := f.pods.hold("attach s1")
		pod := newSandbox("pod", "s1")
		sidecar := &api.Container{Name: "lists-no-claim"}
		require.NoError(t, f.hooks.RunPodSandbox(t.Context(), pod))
		start := time.Now()
		_, _, err := f.hooks.CreateContainer(t.Context(), pod, sidecar)
		require.ErrorIs(t, err, executor.ErrStillAttaching)
		require.Zero(t, time.Since(start))

		release()
		f.hooks.Wait()
		_, _, err = f.hooks.CreateContainer(t.Context(), pod, sidecar)
		require.NoError(t, err)
	})
}

func TestAllPodsShareOneBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		start := time.Now()
		for i := range 50 {
			id := fmt.Sprint("s", i)
			f.pods.prepare(kubetypes.UID(id))
			defer f.pods.hold("attach " + id)()
			defer f.pods.hold("detach " + id)()
			require.NoError(t, f.hooks.RunPodSandbox(t.Context(), newSandbox(id, id)))
			require.NoError(t, f.hooks.StopPodSandbox(t.Context(), newSandbox(id, id)))
		}
		require.InDelta(t, 2*time.Second, time.Since(start), float64(time.Millisecond))
		time.Sleep(6 * time.Second)
		require.InDelta(t, HookTimeout, f.hooks.maxWait(), float64(time.Millisecond))
	})
}

func TestAttachFailure(t *testing.T) {
	for name, tt := range map[string]struct {
		slow, stopped bool
		want          []string
	}{
		"in time, the sandbox is refused":    {want: []string{"attach s1", "detach s1"}},
		"later, the pod gets an event":       {slow: true, want: []string{"attach s1", "event FailedAttach: reason Failed: no"}},
		"after the stop, nothing is emitted": {slow: true, stopped: true, want: []string{"attach s1", "detach s1"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				f.pods.prepare("pod")
				f.pods.failWith("attach s1", errors.New("no"))
				pod := newSandbox("pod", "s1")
				release := func() {}
				if tt.slow {
					release = f.pods.hold("attach s1")
				}
				require.Equal(t, tt.slow, f.hooks.RunPodSandbox(t.Context(), pod) == nil)
				if tt.stopped {
					require.NoError(t, f.hooks.StopPodSandbox(t.Context(), pod))
				}
				release()
				f.hooks.Wait()
				require.Equal(t, tt.want, f.pods.takeCalls())
			})
		})
	}
}

// A pod decides how long its detach takes, so the stop hook holds its network namespace and does not wait.
func TestStopDoesNotWaitForTheDetach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		start := time.Now()
		f.pods.prepare("pod")
		pod := newSandbox("pod", "s1")
		require.NoError(t, f.hooks.RunPodSandbox(t.Context(), pod))
		release := f.pods.hold("detach s1")
		require.NoError(t, f.hooks.StopPodSandbox(t.Context(), pod))
		synctest.Wait()
		waited := time.Since(start)
		place := f.pods.where("pod")
		held := f.pods.heldNetNS.Load()
		release()
		f.hooks.Wait()
		require.Zero(t, waited)
		require.Equal(t, "s1", place)
		require.EqualValues(t, 1, held)
		require.Empty(t, f.pods.where("pod"))
		require.Zero(t, f.pods.heldNetNS.Load())
	})
}

func TestNextSandboxDoesNotWaitForTheDetach(t *testing.T) {
	for pod, want := range map[string]time.Duration{"pod": 0, "other": HookTimeout} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			start := time.Now()
			f.pods.prepare("pod")
			f.pods.prepare("other")
			defer f.pods.hold("detach s1")()
			defer f.pods.hold("attach s2")()
			require.NoError(t, f.hooks.StopPodSandbox(t.Context(), newSandbox("pod", "s1")))
			require.NoError(t, f.hooks.RunPodSandbox(t.Context(), newSandbox(pod, "s2")))
			require.Equal(t, want, time.Since(start))
		})
	}
}

func TestSlowSynchronizeContinuesInBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		start := time.Now()
		f.pods.prepare("pod")
		release := f.pods.hold("synchronize")
		_, err := f.hooks.Synchronize(t.Context(), []*api.PodSandbox{newSandbox("pod", "s1")}, nil)
		require.NoError(t, err)
		require.Less(t, time.Since(start), time.Second, "an overloaded node needs most of the runtime's two seconds")
		require.Contains(t, f.hooks.Stuck(0), "synchronize with the runtime")
		require.Empty(t, f.pods.where("pod"))
		release()
		f.hooks.Wait()
		require.Equal(t, "s1", f.pods.where("pod"))
	})
}

// This measures the cost for every pod on the node: a sandbox start, one container and the removal. The table holds 256
// claims of other pods.
func BenchmarkHookWithoutClaim(b *testing.B) {
	db := statedb.New()
	table, err := tables.NewAllocationTable(db)
	require.NoError(b, err)
	metrics, err := executor.NewMetrics(prometheus.NewRegistry())
	require.NoError(b, err)
	log := slog.New(slog.DiscardHandler)
	deps := claimtest.NewNode(b).ExecutorDependencies()
	deps.Gate = cdi.NewFiles(cdi.Params{Logger: log, Dir: b.TempDir(), Driver: "driver"})
	exec := executor.New(log, db, table, deps, metrics)
	var rows []*tables.DRAAllocation
	for i := range 256 {
		rows = append(rows, &tables.DRAAllocation{
			DeviceName: "dev" + string(rune('a'+i)), Pool: "pool", PodUID: "pod", ClaimUID: kubetypes.UID("claim-of-pod"),
		})
	}
	require.NoError(b, exec.Restore(rows))
	hooks := New(fakenode.Complete(Params{Logger: log, Devices: exec}))
	pod := &api.PodSandbox{Id: "s", Uid: "2c4a1f3e-9f39-4d9c-9d6e-1f2a3b4c5d6e"}
	ctx := b.Context()
	container := &api.Container{Id: "c", Env: []string{"PATH=/bin"}}
	b.ReportAllocs()
	for b.Loop() {
		started := hooks.RunPodSandbox(ctx, pod)
		_, _, created := hooks.CreateContainer(ctx, pod, container)
		if err := errors.Join(started, created, hooks.StopPodSandbox(ctx, pod), hooks.RemovePodSandbox(ctx, pod)); err != nil {
			b.Fatal(err)
		}
	}
}

// The sandboxes of a namespace are listed oldest first, without those that were refused or have stopped.
func TestSandboxesOfANamespace(t *testing.T) {
	f := newFixture(t)
	ctx := t.Context()
	_, err := f.hooks.Synchronize(ctx, []*api.PodSandbox{newSandbox("z", "s9"), {Id: "x", Namespace: "elsewhere"}}, nil)
	require.NoError(t, err)
	f.pods.prepare("refused")
	f.pods.failWith("attach s3", errors.New("no"))
	for _, id := range []string{"s8", "s1", "s7"} {
		require.NoError(t, f.hooks.RunPodSandbox(ctx, newSandbox("pod-"+id, id)))
	}
	require.Error(t, f.hooks.RunPodSandbox(ctx, newSandbox("refused", "s3")))
	require.NoError(t, f.hooks.StopPodSandbox(ctx, newSandbox("pod-s1", "s1")))
	var ids []string
	for _, s := range f.hooks.Sandboxes("default") {
		ids = append(ids, s.ID)
	}
	require.Equal(t, []string{"s9", "s8", "s7"}, ids)
}

// A pod counts as having no sandbox only after the runtime has listed its sandboxes.
func TestKnownSandboxesOf(t *testing.T) {
	hooks := newFixture(t).hooks
	_, err := hooks.KnownSandboxesOf("pod")
	require.ErrorContains(t, err, "has not connected to the runtime")
	_, err = hooks.Synchronize(t.Context(), nil, nil)
	require.NoError(t, err)
	sandboxes, err := hooks.KnownSandboxesOf("pod")
	require.NoError(t, err)
	require.Empty(t, sandboxes)
}

// Static pods, such as the API server itself, do not wait for the API server.
func TestStaticPodsSkipSpecCheck(t *testing.T) {
	hooks := newFixture(t).hooks
	hooks.AdmitBySpec = func(types.Sandbox, string, []string) ([]string, error) { return nil, context.Canceled }
	for source, want := range map[string]error{"api": context.Canceled, "file": nil} {
		pod := newSandbox("pod", "s")
		pod.Annotations = map[string]string{sourceAnnotation: source}
		_, _, err := hooks.CreateContainer(t.Context(), pod, &api.Container{})
		require.ErrorIs(t, err, want, source)
	}
}

// A container that is created but not running does not count, because the gate hook may still refuse it.
func TestRanNeedsRunningContainer(t *testing.T) {
	hooks := newFixture(t).hooks
	ran := map[string]bool{}
	hooks.AdmitBySpec = func(s types.Sandbox, _ string, _ []string) ([]string, error) {
		ran[s.ID] = s.Ran
		return nil, nil
	}
	pods := []*api.PodSandbox{newSandbox("a", "running"), newSandbox("b", "created"), newSandbox("c", "empty")}
	_, err := hooks.Synchronize(t.Context(), pods, []*api.Container{
		{PodSandboxId: "running", State: api.ContainerState_CONTAINER_RUNNING},
		{PodSandboxId: "running", State: api.ContainerState_CONTAINER_CREATED},
		{PodSandboxId: "created", State: api.ContainerState_CONTAINER_CREATED},
	})
	require.NoError(t, err)
	for _, pod := range pods {
		pod.Annotations = map[string]string{sourceAnnotation: "api"}
		_, _, err := hooks.CreateContainer(t.Context(), pod, &api.Container{})
		require.NoError(t, err)
	}
	require.Equal(t, map[string]bool{"running": true, "created": false, "empty": false}, ran)
	require.Len(t, hooks.Running(), 1)
	require.NoError(t, hooks.StopPodSandbox(t.Context(), pods[0]))
	require.Empty(t, hooks.Running())
}
