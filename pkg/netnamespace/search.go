// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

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

// maxDescriptors is how many descriptors a search looks at, in fair shares the first ones of each process. Any pod can have millions.
const maxDescriptors = 1 << 18

// Search opens network namespaces, except the one to skip. Each is closed after it was yielded. An error in the place of one says that
// one may be left out for want of descriptors or memory. It is never a pod's doing: what is gone, is not for this process to see, or is kept from
// it by a lease (fcntl(2)), is passed over.
type Search func(ctx context.Context, skip ID) iter.Seq2[*Namespace, error]

// Reachable is the [Search] of all that are in use on the node: named ones, then those of processes, then those that a process merely has open,
// each once. The latter two kinds need the host's PID namespace.
func Reachable(ctx context.Context, skip ID) iter.Seq2[*Namespace, error] {
	return func(yield func(*Namespace, error) bool) {
		w := newWalk(ctx, skip, yield)
		w.named(nil)
		w.unnamed()
	}
}

// Twice is [Reachable] and then the named ones again: of a link that is moved into a pod meanwhile, one of them tells.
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

// NamedSince is the [Search] of the named namespaces, which the sandboxes of pods are, without those that [NamedIDs] has told of before.
func NamedSince(before []ID) Search {
	return func(ctx context.Context, skip ID) iter.Seq2[*Namespace, error] {
		return func(yield func(*Namespace, error) bool) { newWalk(ctx, skip, yield).named(before) }
	}
}

// NamedIDs tells which namespaces have a name now. It opens none.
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

// shortage returns the error if it is for want of descriptors or memory, and nil for any other.
func shortage(err error) error {
	if errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || errors.Is(err, unix.ENOMEM) {
		return err
	}
	return nil
}

// list returns the paths of the first entries of a directory, of all if limit is 0. The error is a [shortage].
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
	const dir, older = "/run/netns", "/var/run/netns" // one and the same on most nodes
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
	// seen has the namespaces that need no other look, as the links in /proc spell them.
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

// held follows an equal share of so many descriptors in each process. It returns those that may have more, and what the others have left for them.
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

// follow visits a link of /proc that may lead to another namespace. To read it touches no file system that might not answer.
func (w *walk) follow(path string) {
	if w.over() {
		return
	}
	target, err := os.Readlink(path)
	w.report(shortage(err))
	// A namespace that was opened by its name and has lost it since shows as "/".
	if !w.seen[target] && (strings.HasPrefix(target, "net:[") || strings.Contains(target, "/netns/") || target == "/") {
		w.visit(path)
	}
}

func (w *walk) visit(path string) {
	if w.over() {
		return
	}
	ns, err := openForeign(path)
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

// openForeign is [Open] for a path that a pod may have chosen, and returns nil if it leads to no network namespace. Nothing else is opened or
// asked: it may be a device, or a file that the pod serves itself and keeps the caller waiting for.
func openForeign(path string) (*Namespace, error) {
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
		return nil, fmt.Errorf("look at the own network namespace: %w", err)
	}
	if unix.Mkdev(st.Dev_major, st.Dev_minor) != own.Dev {
		return nil, nil
	}
	ns, err := Open("/proc/self/fd/" + strconv.Itoa(fd))
	if err != nil {
		return nil, shortage(fmt.Errorf("%s: %w", path, err))
	}
	// One of a user namespace above this process's own cannot be entered, nor given a link.
	if owner, err := unix.IoctlRetInt(ns.FD, unix.NS_GET_USERNS); err == nil {
		_ = unix.Close(owner)
	} else if errors.Is(err, unix.EPERM) {
		ns.Close()
		return nil, nil
	}
	ns.Path = path
	return ns, nil
}
