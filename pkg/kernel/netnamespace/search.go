// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netnamespace

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// maxDescriptors limits how many file descriptors a search examines, because any pod can open millions. Each process
// gets an equal share, which covers its first descriptors.
const maxDescriptors = 1 << 18

// Search yields open network namespaces, except the one to skip, and closes each after yielding it. A yielded error
// means that a namespace may have been missed for lack of file descriptors or memory. A pod cannot cause an error: the
// search silently skips namespaces that no longer exist, that this process may not see, or that a lease (fcntl(2))
// blocks.
type Search func(ctx context.Context, skip ID) iter.Seq2[*Namespace, error]

// Reachable is the [Search] of all namespaces in use on the node. It yields each once: first the named ones, then those
// that processes run in, then those that a process only holds open. The last two kinds require the host's PID
// namespace.
func Reachable(ctx context.Context, skip ID) iter.Seq2[*Namespace, error] {
	return func(yield func(*Namespace, error) bool) {
		w := newWalk(ctx, skip, yield)
		w.named(nil)
		w.unnamed()
	}
}

// Twice runs [Reachable] and then yields the named namespaces again. If a link moves into a pod during the search, one
// of the two passes sees it.
func Twice(ctx context.Context, skip ID) iter.Seq2[*Namespace, error] {
	return func(yield func(*Namespace, error) bool) {
		for _, search := range []Search{Reachable, NamedSince(nil)} {
			for ns, err := range search(ctx, skip) {
				if !yield(ns, err) {
					return
				}
			}
		}
	}
}

// NamedSince returns the [Search] of the named namespaces, such as pod sandboxes, that are not in an earlier result of
// [NamedIDs].
func NamedSince(before []ID) Search {
	return func(ctx context.Context, skip ID) iter.Seq2[*Namespace, error] {
		return func(yield func(*Namespace, error) bool) { newWalk(ctx, skip, yield).named(before) }
	}
}

// NamedIDs returns the IDs of the namespaces that have a name now, without opening them.
func NamedIDs() ([]ID, error) {
	paths, err := names()
	var ids []ID
	for _, path := range paths {
		id, statErr := statID(path)
		if statErr == nil {
			ids = append(ids, id)
		}
		err = errors.Join(err, shortage(statErr))
	}
	return ids, err
}

func statID(path string) (ID, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return ID{}, &os.PathError{Op: "stat", Path: path, Err: err}
	}
	return ID{Dev: st.Dev, Ino: st.Ino}, nil
}

// shortage returns err if it reports a lack of file descriptors or memory, and nil otherwise.
func shortage(err error) error {
	if errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || errors.Is(err, unix.ENOMEM) {
		return err
	}
	return nil
}

// list returns the paths of the first limit entries of a directory, or of all entries if limit is 0. It returns only
// errors that are a [shortage].
func list(dir string, limit int) ([]string, error) {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, shortage(err)
	}
	defer f.Close()
	entries, err := f.Readdirnames(limit)
	for i, name := range entries {
		entries[i] = filepath.Join(dir, name)
	}
	return entries, shortage(err)
}

// names returns the paths of the named namespaces.
func names() ([]string, error) {
	const dir, older = "/run/netns", "/var/run/netns" // the same directory on most nodes
	paths, err := list(dir, 0)
	id, _ := statID(dir)
	if other, _ := statID(older); other == id || err != nil {
		return paths, err
	}
	more, err := list(older, 0)
	return append(paths, more...), err
}

// walk is one run of a [Search].
type walk struct {
	ctx   context.Context
	yield func(*Namespace, error) bool
	// seen holds the namespaces that were visited already, in the form of the symbolic links in /proc.
	seen    map[string]bool
	stopped bool
}

func newWalk(ctx context.Context, skip ID, yield func(*Namespace, error) bool) *walk {
	return &walk{ctx: ctx, yield: yield, seen: map[string]bool{linkTo(skip): true}}
}

func linkTo(id ID) string { return fmt.Sprintf("net:[%d]", id.Ino) }

func (w *walk) over() bool { return w.stopped || w.ctx.Err() != nil }

func (w *walk) report(err error) {
	if err != nil && !w.over() {
		w.stopped = !w.yield(nil, fmt.Errorf("search the network namespaces: %w", err))
	}
}

func (w *walk) named(except []ID) {
	paths, err := names()
	w.report(err)
	for _, path := range paths {
		if len(except) > 0 {
			if id, err := statID(path); err == nil && slices.Contains(except, id) {
				continue
			}
		}
		w.visit(path)
	}
}

func (w *walk) unnamed() {
	if w.over() {
		return
	}
	processes, err := list("/proc", 0)
	w.report(err)
	processes = slices.DeleteFunc(processes, func(path string) bool {
		_, err := strconv.Atoi(filepath.Base(path))
		return err != nil
	})
	for _, process := range processes {
		w.follow(process + "/ns/net")
	}
	w.held(w.held(processes, maxDescriptors))
}

// held divides a budget of descriptors equally among the processes and follows that many descriptors in each process.
// It returns the processes that may have more descriptors, and the budget that the other processes did not use.
func (w *walk) held(processes []string, descriptors int) (crowded []string, left int) {
	left = descriptors
	for _, process := range processes {
		if w.over() {
			break
		}
		share := 1 + descriptors/len(processes)
		fds, err := list(process+"/fd", share)
		w.report(err)
		for _, fd := range fds {
			w.follow(fd)
		}
		if len(fds) == share {
			crowded = append(crowded, process)
		} else {
			left -= len(fds)
		}
	}
	return crowded, left
}

// follow visits a symbolic link in /proc if it may refer to a new namespace. Reading the link does not access the
// target's file system, which might hang.
func (w *walk) follow(path string) {
	if w.over() {
		return
	}
	target, err := os.Readlink(path)
	w.report(shortage(err))
	// A namespace that was opened by its name and has been unmounted since shows as "/".
	if !w.seen[target] && (strings.HasPrefix(target, "net:[") || strings.Contains(target, "/netns/") || target == "/") {
		w.visit(path)
	}
}

func (w *walk) visit(path string) {
	if w.over() {
		return
	}
	ns, err := openUntrusted(path)
	w.report(err)
	if ns == nil {
		return
	}
	defer ns.Close()
	if link := linkTo(ns.ID); !w.seen[link] {
		w.seen[link] = true
		w.stopped = !w.yield(ns, nil)
	}
}

// openUntrusted is [Open] for a path that a pod may have chosen. It returns nil if the path does not refer to a network
// namespace. It never opens or queries any other file, because that could be a device, or a file on a file system that
// the pod serves and can block.
func openUntrusted(path string) (*Namespace, error) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, shortage(&os.PathError{Op: "open", Path: path, Err: err})
	}
	defer unix.Close(fd)
	var st unix.Statx_t
	if err := unix.Statx(fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, 0, &st); err != nil {
		return nil, shortage(&os.PathError{Op: "statx", Path: path, Err: err})
	}
	own, err := statID("/proc/self/ns/net")
	if err != nil {
		return nil, fmt.Errorf("stat the network namespace of this process: %w", err)
	}
	if unix.Mkdev(st.Dev_major, st.Dev_minor) != own.Dev {
		return nil, nil
	}
	ns, err := Open(descriptorPath(fd))
	if err != nil {
		return nil, shortage(fmt.Errorf("%s: %w", path, err))
	}
	// If an ancestor of this process's user namespace owns the namespace, this process can neither enter the namespace
	// nor move a link into it.
	if owner, err := unix.IoctlRetInt(ns.FD, unix.NS_GET_USERNS); err == nil {
		_ = unix.Close(owner)
	} else if errors.Is(err, unix.EPERM) {
		ns.Close()
		return nil, nil
	}
	ns.Path = path
	return ns, nil
}
