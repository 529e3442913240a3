// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package netnamespace opens network namespaces, tells them apart, and finds all that are in use on the node.
package netnamespace

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// ErrNone says that a path leads to no network namespace (any more).
var ErrNone = errors.New("is not a network namespace")

// Namespace is an open network namespace. The kernel keeps it as long as it is open, so keep it for one operation only.
type Namespace struct {
	// Path is what it was opened by.
	Path string
	// FD is a descriptor of it, until it is closed.
	FD int
	// ID identifies the namespace.
	ID ID
}

// ID tells namespaces apart whatever path they were opened by (ioctl_ns(2), st_dev and st_ino). The kernel may use the
// ID of a dead namespace again.
type ID struct {
	Dev uint64 `json:"dev"`
	Ino uint64 `json:"ino"`
}

// Open opens the network namespace that the path leads to. The error is or wraps [ErrNone] when it leads to none.
func Open(path string) (*Namespace, error) {
	// Paths come from the runtime; not blocking keeps one that leads to a named pipe from hanging the caller.
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		// The path was removed, or was one of a process that has ended.
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESRCH) {
			return nil, fmt.Errorf("%q %w: %w", path, ErrNone, err)
		}
		return nil, fmt.Errorf("open network namespace %q: %w", path, err)
	}
	ns := &Namespace{Path: path, FD: fd}
	var fs unix.Statfs_t
	var st unix.Stat_t
	if err := errors.Join(unix.Fstatfs(fd, &fs), unix.Fstat(fd, &st)); err != nil {
		ns.Close()
		return nil, fmt.Errorf("look at network namespace %q: %w", path, err)
	}
	// The file that a named namespace was mounted on remains when the namespace was unmounted.
	kind, err := unix.IoctlRetInt(fd, unix.NS_GET_NSTYPE)
	if fs.Type != unix.NSFS_MAGIC || err != nil || kind != unix.CLONE_NEWNET {
		ns.Close()
		return nil, fmt.Errorf("%q %w", path, ErrNone)
	}
	ns.ID = ID{Dev: st.Dev, Ino: st.Ino}
	return ns, nil
}

// Owner returns the ID of the user namespace whose capabilities count in the namespace (NS_GET_USERNS).
func (ns *Namespace) Owner() (ID, error) {
	var st unix.Stat_t
	fd, err := unix.IoctlRetInt(ns.FD, unix.NS_GET_USERNS)
	if err == nil {
		err = errors.Join(unix.Fstat(fd, &st), unix.Close(fd))
	}
	if err != nil {
		return ID{}, fmt.Errorf("ask for the user namespace of network namespace %q: %w", ns.Path, err)
	}
	return ID{Dev: st.Dev, Ino: st.Ino}, nil
}

// Close releases the namespace.
func (ns *Namespace) Close() { _ = unix.Close(ns.FD) }
