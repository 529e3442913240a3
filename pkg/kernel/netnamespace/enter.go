// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netnamespace

import (
	"fmt"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// ofThread is the path of the calling thread's network namespace.
const ofThread = "/proc/thread-self/ns/net"

const leaveRetryDelay = 100 * time.Millisecond

// Do calls fn with a borrowed thread in the namespace, which costs far less than a thread of its own. Goroutines that
// fn starts are not in the namespace.
func (ns *Namespace) Do(fn func() error) error {
	runtime.LockOSThread()
	// /proc/self shows the namespace of the main thread. While that is locked, a new goroutine runs on another.
	if unix.Gettid() == unix.Getpid() {
		defer runtime.UnlockOSThread()
		return ns.doElsewhere(fn)
	}
	leave, err := ns.enter()
	if err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("enter network namespace %q: %w", ns.Path, err)
	}
	defer func() {
		// Only a lack of memory makes this fail. The caller must not go on in the namespace.
		for leave() != nil {
			time.Sleep(leaveRetryDelay)
		}
		runtime.UnlockOSThread()
	}()
	return fn()
}

// doElsewhere is Do on a new goroutine. A panic continues in the caller, which knows how to handle it.
func (ns *Namespace) doElsewhere(fn func() error) (err error) {
	panicked := make(chan any)
	go panics.Guard(func() {
		defer func() { panicked <- recover() }()
		err = ns.Do(fn)
	})()
	if value := <-panicked; value != nil {
		panic(value)
	}
	return err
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
		err := unix.Setns(former, unix.CLONE_NEWNET)
		if err == nil {
			_ = unix.Close(former)
		}
		return err
	}, nil
}
