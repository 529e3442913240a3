// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package containerfiles

import (
	"errors"
	"sync"

	"golang.org/x/sys/unix"
)

const changes = unix.IN_MODIFY | unix.IN_ATTRIB | unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVE

// dirWatch lets a periodic repair skip directories in which nothing has changed. The kernel queues the events until the
// repair asks, so they wake nobody. Until the watch is started, or if the node has run out of inotify instances,
// everything counts as changed.
type dirWatch struct {
	mu sync.Mutex // guards the fields below; no call under it waits
	fd int
	// watches is nil without an inotify instance. It has the watch descriptor of each directory.
	watches map[string]int
}

// Start creates the inotify instance, which lasts until stop is called.
func (w *dirWatch) Start() (stop func()) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return func() {}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fd = fd
	w.watches = map[string]int{}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.watches = nil
		_ = unix.Close(fd)
	}
}

// Changed reports whether anything in the directories may have changed since the previous call.
func (w *dirWatch) Changed(dirs ...string) (changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.watches == nil {
		return true
	}
	for _, dir := range dirs {
		// The descriptor differs if the path now leads to another directory, which causes no event after a mount.
		watch, err := unix.InotifyAddWatch(w.fd, dir, changes)
		changed = changed || err != nil || watch != w.watches[dir]
		w.watches[dir] = watch
	}
	var events [4096]byte
	for {
		if _, err := unix.Read(w.fd, events[:]); err != nil {
			return changed || !errors.Is(err, unix.EAGAIN)
		}
		changed = true
	}
}
