// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package journal

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/util/pause"
	"github.com/cilium/networkdriver/internal/util/statedir"
)

const (
	lockFile     = "agent.lock"
	lockInterval = 250 * time.Millisecond
	// stuckAfter is how long a killed process may take to exit before it counts as stuck in the kernel.
	stuckAfter = 30 * time.Second
)

// Lock waits until no other agent runs on the node, such as the agent of a force-deleted pod. It calls report with the
// reason for the wait, and with "" when the reason is gone. A killed process that is stuck in the kernel counts as
// gone, but is reported until it exits. The lock is held until unlock is called or the process exits.
func (j *Journal) Lock(ctx context.Context, report func(problem string)) (unlock func(), err error) {
	if err := statedir.Make(j.Dir); err != nil {
		return nil, fmt.Errorf("lock the journal: %w", err)
	}
	path := filepath.Join(j.Dir, lockFile)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the journal: %w", err)
	}
	var killed time.Time
	reported := ""
	for {
		held, err := tryLock(f)
		if err != nil {
			f.Close()
			return nil, fmt.Errorf("lock the journal: %s: %w", path, err)
		}
		if held {
			report("")
			return func() { f.Close() }, nil
		}
		pid := holderOf(f, j.Proc)
		switch {
		case pid == 0 || !isKilled(j.Proc, pid):
			killed = time.Time{}
		case killed.IsZero():
			killed = time.Now()
		case time.Since(killed) >= stuckAfter:
			problem := fmt.Sprintf("the previous agent, process %d, was killed but is stuck in the kernel; this agent continues, "+
				"but devices that the process was changing may hang or change: check dmesg, and reboot the node when possible", pid)
			j.Logger.Error("Continuing without the lock of a stuck agent", "reason", problem)
			report(problem)
			return j.keepTrying(ctx, f, report), nil
		}
		problem := fmt.Sprintf("another agent is running on this node and must exit first (%s, held by process %d)", path, pid)
		if problem != reported {
			reported = problem
			j.Logger.Warn("Waiting for another agent to exit", "reason", problem)
			report(problem)
		}
		if !pause.For(ctx, lockInterval) {
			f.Close()
			return nil, fmt.Errorf("lock the journal: %s: %w", problem, ctx.Err())
		}
	}
}

// keepTrying takes the lock in the background as soon as it is free, to keep the next agent out. The returned function
// stops trying and releases the lock.
func (j *Journal) keepTrying(ctx context.Context, f *os.File, report func(string)) (unlock func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for pause.For(ctx, lockInterval) {
			if held, err := tryLock(f); held || err != nil {
				report("")
				return
			}
		}
	}()
	return func() {
		cancel()
		<-done
		f.Close()
	}
}

func tryLock(f *os.File) (bool, error) {
	err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) || errors.Is(err, unix.EINTR) {
		return false, nil
	}
	return err == nil, err
}

// holderOf returns the PID that holds the file's lock, or 0 if that process is not visible.
func holderOf(f *os.File, proc string) int {
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return 0
	}
	file := fmt.Sprintf("%02x:%02x:%d", unix.Major(st.Dev), unix.Minor(st.Dev), st.Ino)
	locks, err := os.ReadFile(filepath.Join(proc, "locks"))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(locks)) {
		// A holder's line is "1: FLOCK ADVISORY WRITE 4711 00:1a:123 0 EOF". A waiter's line has "->" before FLOCK. See
		// lock_get_status in the kernel's fs/locks.c.
		fields := strings.Fields(line)
		if len(fields) >= 6 && fields[1] == "FLOCK" && fields[5] == file {
			pid, _ := strconv.Atoi(fields[4])
			return max(pid, 0)
		}
	}
	return 0
}

// isKilled reports whether a thread of the process has a pending SIGKILL.
func isKilled(proc string, pid int) bool {
	tasks, err := filepath.Glob(filepath.Join(proc, strconv.Itoa(pid), "task", "*", "status"))
	if err != nil {
		return false
	}
	return slices.ContainsFunc(tasks, func(path string) bool {
		status, err := os.ReadFile(path)
		return err == nil && hasPendingKill(string(status))
	})
}

func hasPendingKill(status string) bool {
	for line := range strings.Lines(status) {
		name, mask, _ := strings.Cut(line, ":")
		if name != "SigPnd" && name != "ShdPnd" {
			continue
		}
		signals, err := strconv.ParseUint(strings.TrimSpace(mask), 16, 64)
		if err == nil && signals&(1<<(unix.SIGKILL-1)) != 0 {
			return true
		}
	}
	return false
}
