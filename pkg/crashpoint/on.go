// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

//go:build crashpoints

package crashpoint

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// poll is how often a blocked goroutine checks whether it may continue.
const poll = 20 * time.Millisecond

// Here performs the point's action if the point is armed.
func Here(p Point) {
	path := filepath.Join(Dir, string(p))
	order, err := os.ReadFile(path)
	if err != nil || os.Rename(path, path+Reached) != nil {
		return // not armed, or another goroutine reached the point first
	}
	action, delay, _ := strings.Cut(strings.TrimSpace(string(order)), " ")
	if delay == "" {
		act(action, path+Reached)
		return
	}
	after, err := time.ParseDuration(delay)
	if err != nil {
		panic(fmt.Sprintf("crash point %s: %v", p, err))
	}
	time.AfterFunc(after, func() { act(action, path+Reached) })
}

func act(action, reached string) {
	switch action {
	case Kill:
		_ = unix.Kill(os.Getpid(), unix.SIGKILL)
		select {} // until the signal arrives
	case Stop:
		_ = unix.Kill(os.Getpid(), unix.SIGSTOP)
	case Panic:
		panic("provoked at " + filepath.Base(strings.TrimSuffix(reached, Reached)))
	case Block:
		for {
			if _, err := os.Stat(reached); err != nil {
				return
			}
			time.Sleep(poll)
		}
	default:
		panic(fmt.Sprintf("crash point: unknown action %q", action))
	}
}
