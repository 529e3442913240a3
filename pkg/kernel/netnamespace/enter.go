// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package netnamespace

import (
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"
)

// ofThread is the path of the calling thread's network namespace.
const ofThread = "/proc/thread-self/ns/net"

// Do calls fn with the calling thread in the namespace, which costs far less than a thread of its own. Goroutines that
// fn starts are not in the namespace.
func (ns *Namespace) Do(fn func() error) error {
	runtime.LockOSThread()
	leave, err := ns.enter()
	if err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("enter network namespace %q: %w", ns.Path, err)
	}
	defer func() {
		// Only a lack of memory causes this. The thread stays locked, so no other goroutine runs in the namespace.
		if err := leave(); err != nil {
			panic(fmt.Errorf("leave network namespace %q: %w", ns.Path, err))
		}
		runtime.UnlockOSThread()
	}()
	return fn()
}

// enter needs a locked thread. It does nothing if that is in the namespace already.
func (ns *Namespace) enter() (leave func() error, _ error) {
	former, err := unix.Open(ofThread, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if err := unix.Fstat(former, &st); err != nil || ns.ID == (ID{Dev: st.Dev, Ino: st.Ino}) {
		_ = unix.Close(former)
		return func() error { return nil }, err
	}
	if err := unix.Setns(ns.FD, unix.CLONE_NEWNET); err != nil {
		_ = unix.Close(former)
		return nil, err
	}
	return func() error {
		defer unix.Close(former)
		return unix.Setns(former, unix.CLONE_NEWNET)
	}, nil
}
