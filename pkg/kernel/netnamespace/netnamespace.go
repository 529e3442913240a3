// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package netnamespace opens and identifies network namespaces, and finds all that are in use on the node.
package netnamespace

import (
	"errors"
	"fmt"
	"strconv"

	"golang.org/x/sys/unix"
)

// ErrNone reports that a path does not refer to a network namespace, or no longer does.
var ErrNone = errors.New("is not a network namespace")

// Namespace is an open network namespace. The kernel keeps a namespace alive while it is open, so close it after each
// operation.
type Namespace struct {
	// Path is the path that the namespace was opened with.
	Path string
	// FD is the namespace's file descriptor. It is valid until Close.
	FD int
	// ID identifies the namespace.
	ID ID
}

// ID identifies a namespace regardless of the path that it was opened with (st_dev and st_ino, see ioctl_ns(2)). The
// kernel may reuse the ID of a destroyed namespace.
type ID struct {
	Dev uint64 `json:"dev"`
	Ino uint64 `json:"ino"`
}

// Open opens the network namespace at the path. The error wraps [ErrNone] if the path does not refer to one.
func Open(path string) (*Namespace, error) {
	// The path comes from the runtime. O_NONBLOCK keeps a path to a named pipe from blocking the caller.
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		// The path was removed, or it belonged to a process that has exited.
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
		return nil, fmt.Errorf("stat network namespace %q: %w", path, err)
	}
	// The mount point of a named namespace remains as a regular file after the namespace is unmounted.
	kind, err := unix.IoctlRetInt(fd, unix.NS_GET_NSTYPE)
	if fs.Type != unix.NSFS_MAGIC || err != nil || kind != unix.CLONE_NEWNET {
		ns.Close()
		return nil, fmt.Errorf("%q %w", path, ErrNone)
	}
	ns.ID = ID{Dev: st.Dev, Ino: st.Ino}
	return ns, nil
}

// Owner returns the ID of the user namespace that owns the network namespace (NS_GET_USERNS).
func (ns *Namespace) Owner() (ID, error) {
	var st unix.Stat_t
	fd, err := unix.IoctlRetInt(ns.FD, unix.NS_GET_USERNS)
	if err == nil {
		err = errors.Join(unix.Fstat(fd, &st), unix.Close(fd))
	}
	if err != nil {
		return ID{}, fmt.Errorf("get the user namespace of network namespace %q: %w", ns.Path, err)
	}
	return ID{Dev: st.Dev, Ino: st.Ino}, nil
}

// Clone returns the same namespace with a file descriptor of its own.
func (ns *Namespace) Clone() (*Namespace, error) {
	fd, err := unix.FcntlInt(uintptr(ns.FD), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("keep %s open: %w", ns.Path, err)
	}
	return &Namespace{Path: ns.Path, FD: fd, ID: ns.ID}, nil
}

// OwnPath returns a path to the namespace that is valid in this process until Close, whatever happens to Path.
func (ns *Namespace) OwnPath() string { return descriptorPath(ns.FD) }

func descriptorPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

// Close releases the namespace.
func (ns *Namespace) Close() { _ = unix.Close(ns.FD) }
