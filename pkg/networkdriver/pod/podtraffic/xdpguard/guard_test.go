// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package xdpguard

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func newGuard(t testing.TB) *Guard {
	g := New(slog.New(slog.DiscardHandler), bpffs)
	g.loader = loaderHere()
	t.Cleanup(g.Close)
	return g
}

func only(pods ...kubetypes.UID) func() []kubetypes.UID {
	return func() []kubetypes.UID { return pods }
}

func socketIn(t testing.TB, netns string, family, kind int) int {
	fd, err := testenv.InNetNS(netns, func() (int, error) { return unix.Socket(family, kind|unix.SOCK_CLOEXEC, 0) })
	require.NoError(t, err)
	return fd
}

func pinnedProgram(t *testing.T) ebpf.ProgramID {
	pinned, err := link.LoadPinnedLink(filepath.Join(bpffs, pinDir, linkPin), nil)
	require.NoError(t, err)
	defer pinned.Close()
	info, err := pinned.Info()
	require.NoError(t, err)
	return info.Program
}

func requireGone(t *testing.T, id ebpf.ProgramID) {
	require.NoDirExists(t, filepath.Join(bpffs, pinDir))
	require.Eventually(t, func() bool {
		program, err := ebpf.NewProgramFromID(id)
		if err == nil {
			program.Close()
		}
		return errors.Is(err, os.ErrNotExist)
	}, 30*time.Second, 10*time.Millisecond)
}

func TestOnlyTheListedNamespaceIsRefused(t *testing.T) {
	mountBPFFS(t)
	g := newGuard(t)
	a := testenv.NetNS(t)
	b := testenv.NetNS(t)
	next := testenv.NetNS(t)
	g.Deny("a", a)
	require.NoError(t, g.Gap("a"))
	require.True(t, isRefused(t, a))
	require.False(t, isRefused(t, b))

	g.Deny("a", next)
	require.True(t, isRefused(t, next))
	require.False(t, isRefused(t, a), "the pod's former sandbox")
	g.Allow("a")
	require.False(t, isRefused(t, next) || g.Denies("a"))
}

func TestProgramGoesWithTheLastPod(t *testing.T) {
	mountBPFFS(t)
	g := newGuard(t)
	a := testenv.NetNS(t)
	b := testenv.NetNS(t)
	for _, restarts := range []bool{false, true} {
		g.Deny("a", a)
		g.Deny("b", b)
		attached := pinnedProgram(t)
		for _, left := range [][]kubetypes.UID{{"b"}, nil} {
			if restarts {
				g.Close()
				g = newGuard(t)
			}
			require.True(t, isRefused(t, b))
			g.Sweep(only(left...))
			require.False(t, isRefused(t, a))
		}
		require.False(t, isRefused(t, b))
		g.Close()
		requireGone(t, attached)
	}
}

func TestNextPodGetsTheLoadedProgram(t *testing.T) {
	mountBPFFS(t)
	g := newGuard(t)
	first := testenv.NetNS(t)
	next := testenv.NetNS(t)
	g.Deny("first", first)
	loaded := pinnedProgram(t)
	g.Sweep(only())
	require.Eventually(t, func() bool {
		second, err := g.loader.link(g.loader.loaded.Programs[programName])
		return err == nil && second.Close() == nil
	}, 30*time.Second, 10*time.Millisecond, "the program must be detached")

	g.Deny("next", next)
	require.Equal(t, loaded, pinnedProgram(t))
	require.True(t, isRefused(t, next))
	require.False(t, isRefused(t, first))

	lasting, err := link.LoadPinnedLink(filepath.Join(bpffs, pinDir, linkPin), nil)
	require.NoError(t, err)
	defer lasting.Close()
	g.Sweep(only())
	g.Deny("first", first)
	require.NoError(t, g.Gap("first"), "while the former link lasts")
	require.True(t, isRefused(t, first))
}

func TestRemovedPinsReturn(t *testing.T) {
	mountBPFFS(t)
	g := newGuard(t)
	pod := testenv.NetNS(t)
	g.Deny("pod", pod)
	attached := pinnedProgram(t)
	require.NoError(t, os.RemoveAll(filepath.Join(bpffs, pinDir)))
	require.False(t, g.Sweep(only("pod")))
	require.Equal(t, attached, pinnedProgram(t))
}

func TestCloseGapsForgetsNoPod(t *testing.T) {
	mountBPFFS(t)
	g := newGuard(t)
	unknown := testenv.NetNS(t)
	g.Deny("unknown", unknown)
	g.Close()

	g = newGuard(t)
	require.False(t, g.CloseGaps())
	late := filepath.Join(t.TempDir(), "netns")
	g.Deny("late", late)
	require.Error(t, g.Gap("late"))
	require.NoError(t, os.Symlink(testenv.NetNS(t), late))
	require.True(t, g.CloseGaps())
	require.True(t, isRefused(t, late))
	require.True(t, isRefused(t, unknown))
	g.Sweep(only())
}

func TestOnlyAnEarlierSocketIsAGap(t *testing.T) {
	mountBPFFS(t)
	g := newGuard(t)
	early := testenv.NetNS(t)
	late := testenv.NetNS(t)
	fd := socketIn(t, early, unix.AF_XDP, unix.SOCK_RAW)
	g.Deny("early", early)
	g.Deny("late", late)
	defer unix.Close(socketIn(t, late, unix.AF_XDP, unix.SOCK_RAW))
	for range 2 {
		require.ErrorContains(t, g.Gap("early"), "recreate the pod")
		require.NoError(t, g.Gap("late"))
		g.Close()
		g = newGuard(t)
		g.Deny("early", early)
		g.Deny("late", late)
	}
	require.False(t, g.Sweep(only("early", "late")))
	require.NoError(t, unix.Close(fd))
	require.True(t, g.Sweep(only("early", "late")))
	require.NoError(t, g.Gap("early"))
}

func TestFailuresAreGaps(t *testing.T) {
	mountBPFFS(t)
	for failure, isRetried := range map[error]bool{ebpf.ErrNotSupported: false, unix.ENOMEM: true} {
		g := newGuard(t)
		pod := testenv.NetNS(t)
		attempts := 0
		load := g.loader.load
		g.loader.load = func() (*ebpf.Collection, error) {
			attempts++
			if attempts == 1 {
				return nil, failure
			}
			return load()
		}
		g.Load()
		g.Deny("pod", pod)
		require.ErrorIs(t, g.Gap("pod"), failure)
		require.False(t, isRefused(t, pod))
		require.Equal(t, isRetried, g.Sweep(only("pod")))
		require.Equal(t, isRetried, isRefused(t, pod))
		g.Deny("gone", filepath.Join(t.TempDir(), "netns"))
		require.ErrorIs(t, g.Gap("gone"), os.ErrNotExist)
		g.Sweep(only())
	}
}

func TestOnlyATemporaryFailureEndsWithTheLastPod(t *testing.T) {
	for failure, want := range map[error]int{ebpf.ErrNotSupported: 1, unix.ENOMEM: 2} {
		g := New(slog.New(slog.DiscardHandler))
		attempts := 0
		g.loader.load = func() (*ebpf.Collection, error) {
			attempts++
			return nil, failure
		}
		g.Load()
		g.Sweep(only())
		g.Load()
		require.Equal(t, want, attempts, "%v", failure)
	}
}

func TestKernelTypesAreNotKept(t *testing.T) {
	onNode(t)
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // The first cycle may only run finalizers.
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	g := newGuard(t)
	before := heap()
	g.loader = newLoader()
	g.Load()
	require.Equal(t, hasHook(), g.failure == nil, "%v", g.failure) // A refused attempt has read the types too.
	require.Less(t, heap()-before, 256<<10)
	require.Eventually(t, func() bool {
		runtime.GC()
		mapped, err := os.ReadFile("/proc/self/maps")
		return err == nil && !bytes.Contains(mapped, []byte("btf/vmlinux"))
	}, 30*time.Second, 10*time.Millisecond)
}

// BenchmarkDeny measures what the attach of a pod pays, and BenchmarkLoad what the first pod's Prepare pays.
func BenchmarkDeny(b *testing.B) {
	onNode(b)
	g := newGuard(b)
	pod := testenv.NetNS(b)
	g.Load()
	for b.Loop() {
		g.Deny("pod", pod)
		g.Allow("pod")
	}
}

func BenchmarkLoad(b *testing.B) {
	requireHook(b)
	for g := newGuard(b); b.Loop(); g.Close() {
		g.Load()
	}
}
