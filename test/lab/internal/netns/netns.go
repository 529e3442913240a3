// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package netns creates and enters named network namespaces.
package netns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel"
)

// dir is where iproute2 keeps named namespaces, so `ip netns` also lists those of the lab.
const dir = "/run/netns"

// Path returns where the namespace of a name is mounted.
func Path(name string) string { return filepath.Join(dir, name) }

// Create creates a named namespace. It exists until Delete is called or the machine shuts down.
func Create(name string) error {
	if err := prepareDir(); err != nil {
		return fmt.Errorf("making %s a shared mount point: %w", dir, err)
	}
	f, err := os.OpenFile(Path(name), os.O_CREATE|os.O_EXCL, 0o444)
	if err != nil {
		return fmt.Errorf("network namespace %s: %w", name, err)
	}
	f.Close()
	err = kernel.OnOwnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		return unix.Mount("/proc/thread-self/ns/net", Path(name), "", unix.MS_BIND, "")
	})
	if err != nil {
		return errors.Join(fmt.Errorf("making network namespace %s: %w", name, err), os.Remove(Path(name)))
	}
	return nil
}

// prepareDir makes dir a shared mount point, in the same way and under the same lock as `ip netns add`. Otherwise the
// first such command would mount dir over itself, and hide the mounts that are already in it.
func prepareDir() error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	lock, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return err
	}
	share := func() error { return unix.Mount("", dir, "", unix.MS_SHARED|unix.MS_REC, "") }
	if err := share(); !errors.Is(err, unix.EINVAL) { // EINVAL means that dir is not a mount point
		return err
	}
	if err := unix.Mount(dir, dir, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return err
	}
	return share()
}

// Delete removes a named namespace if it exists. Its interfaces disappear when the last process in it exits.
func Delete(name string) error {
	err := remove(name)
	if !errors.Is(err, unix.EBUSY) {
		return err
	}
	// A mount on dir hides another mount of the namespace. A private mount namespace can uncover that mount without
	// disturbing other programs, and removing the file there detaches its mounts in all mount namespaces.
	return kernel.OnOwnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return err
		}
		if err := unix.Mount("", "/", "", unix.MS_PRIVATE|unix.MS_REC, ""); err != nil {
			return err
		}
		for errors.Is(err, unix.EBUSY) && unix.Unmount(dir, unix.MNT_DETACH) == nil {
			err = remove(name)
		}
		return err
	})
}

// remove unmounts the namespace and removes its file. Either may be gone already.
func remove(name string) error {
	if err := unix.Unmount(Path(name), unix.MNT_DETACH); err != nil && !errors.Is(err, unix.ENOENT) &&
		!errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("unmounting network namespace %s: %w", name, err)
	}
	if err := os.Remove(Path(name)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// Do calls fn in the namespace at a path.
func Do(path string, fn func() error) error {
	return kernel.OnOwnThread(func() error {
		if err := Enter(path); err != nil {
			return err
		}
		return fn()
	})
}

// Enter moves the calling thread into the namespace at a path. The caller must have locked the thread.
func Enter(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("network namespace: %w", err)
	}
	defer f.Close()
	if err := unix.Setns(int(f.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("entering network namespace %s: %w", path, err)
	}
	return nil
}

// DialContext connects from inside the namespace at a path. The address must be a literal IP address, because name
// resolution would run on other threads.
func DialContext(ctx context.Context, path, network, address string) (net.Conn, error) {
	var conn net.Conn
	err := Do(path, func() (err error) {
		conn, err = (&net.Dialer{}).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}
