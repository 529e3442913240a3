// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package kernel runs code that changes its thread. The packages below it read and change the kernel's network state.
package kernel

import (
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// OnOwnThread calls fn on a dedicated thread that exits afterwards. No other code runs on that thread, and whatever only the
// thread held, such as a namespace, is released. The thread is never the main thread, which Go keeps until the program
// exits. fn must return: OnOwnThread blocks indefinitely if fn exits its goroutine, as t.FailNow does.
func OnOwnThread(fn func() error) error {
	done := make(chan error)
	go panics.Guard(func() {
		runtime.LockOSThread() // the thread stays locked, so it exits with the goroutine
		if unix.Gettid() == unix.Getpid() {
			err := OnOwnThread(fn) // the main thread is locked here, so this runs on another thread
			runtime.UnlockOSThread()
			done <- err
			return
		}
		done <- fn()
	})()
	return <-done
}
