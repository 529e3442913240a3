// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package testenv

import (
	"testing"

	"golang.org/x/sys/unix"
)

// MountedDir returns an empty directory that is mounted with the given flags, such as [unix.MS_NOEXEC].
func MountedDir(tb testing.TB, flags uintptr) string {
	tb.Helper()
	Privileged(tb)
	dir := tb.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", flags, ""); err != nil {
		tb.Fatalf("mount %s: %v", dir, err)
	}
	tb.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			tb.Errorf("unmount %s: %v", dir, err)
		}
	})
	return dir
}
