// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package testenv

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// NetNS creates a network namespace and returns its path. Only the bind mount at that path keeps the namespace alive.
// The mount is removed when the test finishes, unless the test has already unmounted it.
func NetNS(tb testing.TB) string {
	tb.Helper()
	Privileged(tb)
	path := filepath.Join(tb.TempDir(), "netns")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		tb.Fatal(err)
	}
	if err := mountNewNetNS(path); err != nil {
		tb.Fatalf("create a network namespace: %v", err)
	}
	tb.Cleanup(func() {
		if err := unix.Unmount(path, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) {
			tb.Errorf("unmount %s: %v", path, err)
		}
	})
	return path
}

// HeldNetNS creates a network namespace that has no path, and returns a file descriptor that keeps it alive until the
// test finishes. A scan of /proc can find the namespace through that descriptor.
func HeldNetNS(tb testing.TB) int {
	tb.Helper()
	path := NetNS(tb)
	ns, err := netns.GetFromPath(path)
	if err := errors.Join(err, unix.Unmount(path, unix.MNT_DETACH)); err != nil {
		tb.Fatalf("hold a network namespace: %v", err)
	}
	tb.Cleanup(func() { _ = ns.Close() })
	return int(ns)
}

// mountNewNetNS creates a network namespace, bind-mounts it at path and returns the thread to its original namespace.
func mountNewNetNS(path string) error {
	runtime.LockOSThread()
	before, err := netns.Get()
	if err != nil {
		return err
	}
	defer func() { _ = before.Close() }()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return err
	}
	err = unix.Mount("/proc/thread-self/ns/net", path, "", unix.MS_BIND, "")
	if backErr := netns.Set(before); backErr != nil {
		return backErr // keep the thread locked, so that no other goroutine runs in the wrong namespace
	}
	runtime.UnlockOSThread()
	return err
}
