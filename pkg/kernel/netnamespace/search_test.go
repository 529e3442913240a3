// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netnamespace

import (
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func all(t *testing.T, search iter.Seq2[*Namespace, error]) (ids []ID) {
	t.Helper()
	for ns, err := range search {
		require.NoError(t, err)
		ids = append(ids, ns.ID)
	}
	return ids
}

func TestReachable(t *testing.T) {
	held, named := testenv.NetNS(t), testenv.NetNS(t)
	ids := map[string]ID{"held": idOf(t, held), "named": idOf(t, named)}
	// The first namespace is unmounted, so only a descriptor of this process refers to it.
	fd, err := unix.Open(held, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	require.NoError(t, err)
	defer unix.Close(fd)
	require.NoError(t, unix.Unmount(held, unix.MNT_DETACH))
	// The second namespace is mounted in the directory that runtimes use.
	require.NoError(t, os.MkdirAll("/run/netns", 0o755))
	name := filepath.Join("/run/netns", "netnamespace-test-"+filepath.Base(filepath.Dir(t.TempDir())))
	require.NoError(t, os.WriteFile(name, nil, 0o600))
	defer os.Remove(name)
	require.NoError(t, unix.Mount(named, name, "", unix.MS_BIND, ""))
	defer func() { _ = unix.Unmount(name, unix.MNT_DETACH) }()

	skip := idOf(t, "/proc/thread-self/ns/net")
	seen := map[ID]int{}
	before := openFDs(t)
	for _, id := range all(t, Reachable(t.Context(), skip)) {
		seen[id]++
	}
	require.Equal(t, before, openFDs(t))
	for what, id := range ids {
		require.Equal(t, 1, seen[id], what)
	}
	require.Zero(t, seen[skip])
}

func TestNamedSince(t *testing.T) {
	name := func() ID {
		path := testenv.NetNS(t)
		require.NoError(t, os.MkdirAll("/run/netns", 0o755))
		name := fmt.Sprintf("/run/netns/netnamespace-test-%d", idOf(t, path).Ino)
		require.NoError(t, os.Symlink(path, name))
		t.Cleanup(func() { _ = os.Remove(name) })
		return idOf(t, path)
	}
	old := name()
	before, err := NamedIDs()
	require.NoError(t, err)
	require.Contains(t, before, old)
	added := name()

	seen := all(t, NamedSince(before)(t.Context(), ID{}))
	require.Contains(t, seen, added)
	require.NotContains(t, seen, old)
	again := slices.DeleteFunc(all(t, Twice(t.Context(), ID{})), func(id ID) bool { return id != old })
	require.Len(t, again, 2)
}

// withDescriptors calls do while the process can open only spare more descriptors.
func withDescriptors(t *testing.T, spare int, do func()) {
	var before unix.Rlimit
	require.NoError(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &before))
	require.NoError(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 256, Max: before.Max}))
	defer func() { require.NoError(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &before)) }()
	var taken []int
	for fd, err := unix.Dup(0); err == nil; fd, err = unix.Dup(0) {
		taken = append(taken, fd)
	}
	for _, fd := range taken[:spare] {
		require.NoError(t, unix.Close(fd))
	}
	do()
	for _, fd := range taken[spare:] {
		require.NoError(t, unix.Close(fd))
	}
}

// However few descriptors are left, a search finds the namespace or reports that it may have missed one.
func TestSearchWithoutDescriptors(t *testing.T) {
	want := idOf(t, fmt.Sprint("/proc/self/fd/", testenv.HeldNetNS(t)))
	for spare := range 4 {
		var found bool
		var failed error
		withDescriptors(t, spare, func() {
			for ns, err := range Reachable(t.Context(), ID{}) {
				found = found || err == nil && ns.ID == want
				failed = errors.Join(failed, err)
			}
		})
		require.Equal(t, spare >= 2, found, "with %d", spare)
		require.Equal(t, !found, errors.Is(failed, unix.EMFILE), "with %d: %v", spare, failed)
	}
}

// A pod can give its files any name. The search must not open them: opening a device has side effects, and opening a
// file on a file system that the pod serves may block indefinitely.
func TestSearchDoesNotOpenPodFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "netns", "pipe")
	require.NoError(t, os.Mkdir(filepath.Dir(path), 0o700))
	require.NoError(t, unix.Mkfifo(path, 0o600))
	bait, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	require.NoError(t, err)
	defer unix.Close(bait)
	opened := make(chan struct{})
	go func() { // the writer blocks until the pipe has a reader
		defer close(opened)
		if fd, err := unix.Open(path, unix.O_WRONLY|unix.O_CLOEXEC, 0); err == nil {
			_ = unix.Close(fd)
		}
	}()
	for range 20 {
		all(t, Reachable(t.Context(), ID{}))
	}
	select {
	case <-opened:
		t.Fatal("the search has opened the pipe")
	default:
	}
	reader, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	require.NoError(t, err)
	defer unix.Close(reader)
	<-opened
}

// A pod's root user can take a write lease on its namespace, so that nobody else can open it. The search must then skip
// that namespace without an error. Newer kernels refuse leases on namespaces, and there the search must find it.
func TestSearchSkipsLeasedNamespace(t *testing.T) {
	held := testenv.HeldNetNS(t)
	path := fmt.Sprint("/proc/self/fd/", held)
	id := idOf(t, path)
	err := takeLease(t, held)
	if errors.Is(err, unix.EINVAL) {
		t.Log("This kernel refuses leases on namespaces")
		require.Contains(t, all(t, Reachable(t.Context(), ID{})), id)
		return
	}
	require.NoError(t, err)
	_, err = Open(path)
	require.ErrorIs(t, err, unix.EWOULDBLOCK, "the lease blocks other opens")
	require.NotContains(t, all(t, Reachable(t.Context(), ID{})), id)
}

// The error of an open that a lease blocks is not one that a search reports. A regular file yields the same error as a
// namespace, and it accepts a lease on every kernel.
func TestLeaseIsNoShortage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "leased")
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CREAT|unix.O_CLOEXEC, 0o600)
	require.NoError(t, err)
	defer unix.Close(fd)
	require.NoError(t, takeLease(t, fd))
	_, err = Open(path)
	require.ErrorIs(t, err, unix.EWOULDBLOCK)
	require.NoError(t, shortage(err))
}

// takeLease takes a write lease. It retries while the kernel refuses that because the file is open elsewhere, as it is
// for a moment when another process searches the namespaces.
func takeLease(t *testing.T, fd int) (err error) {
	t.Helper()
	require.Eventually(t, func() bool {
		_, err = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_WRLCK)
		return !errors.Is(err, unix.EAGAIN)
	}, 30*time.Second, 10*time.Millisecond, "the file stays open elsewhere")
	return err
}

func TestDescriptorBudgetIsShared(t *testing.T) {
	want := idOf(t, fmt.Sprint("/proc/self/fd/", testenv.HeldNetNS(t)))
	processes := append(slices.Repeat([]string{t.TempDir()}, 999), "/proc/self")
	finds := func(descriptors int) bool {
		return slices.Contains(all(t, func(yield func(*Namespace, error) bool) {
			w := newWalk(t.Context(), ID{}, yield)
			w.held(w.held(processes, descriptors))
		}), want)
	}
	require.True(t, finds(1000), "the last process gets the budget that the others did not use")
	require.False(t, finds(1))
}

// BenchmarkReachable is one search of the machine as it is.
func BenchmarkReachable(b *testing.B) {
	for b.Loop() {
		for _, err := range Reachable(b.Context(), ID{}) {
			require.NoError(b, err)
		}
	}
}
