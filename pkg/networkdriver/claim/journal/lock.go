// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/statedir"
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
//
// Lock takes the locks of both directories, because an agent may have no Backup, and Cilium's cleanup deletes Dir.
func (j *Journal) Lock(ctx context.Context, report func(problem string)) (unlock func(), err error) {
	f, err := openLock(j.Dir)
	if err != nil {
		return nil, fmt.Errorf("lock the journal: %w", err)
	}
	files := []*os.File{f}
	if j.Backup != "" {
		// The agent works without a backup. Repair reports why there is no backup.
		if f, err := openLock(j.Backup); err == nil {
			files = append(files, f)
		}
	}
	stopTrying := func() {}
	for _, f := range files {
		held, err := j.awaitLock(ctx, f, report)
		if err != nil {
			closeAll(files)
			return nil, fmt.Errorf("lock the journal: %w", err)
		}
		if !held {
			stopTrying = keepTrying(ctx, f, report)
			break // the stuck agent also holds the other lock; Repair takes it later
		}
	}
	j.swapLocks(files)
	return func() {
		stopTrying()
		closeAll(j.swapLocks(nil))
	}, nil
}

func (j *Journal) swapLocks(files []*os.File) (earlier []*os.File) {
	j.mu.Lock()
	defer j.mu.Unlock()
	earlier = j.locks
	j.locks = files
	return earlier
}

// IsLocked reports whether an agent holds the lock in a journal's directory. It needs no write access.
func IsLocked(dir string) bool {
	f, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	return errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK)
}

func openLock(dir string) (*os.File, error) {
	if err := statedir.Make(dir); err != nil {
		return nil, err
	}
	return os.OpenFile(filepath.Join(dir, lockFile), os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o600)
}

func closeAll(files []*os.File) {
	for _, f := range files {
		f.Close()
	}
}

// awaitLock waits for the file's lock. held is false if its holder is stuck in the kernel.
func (j *Journal) awaitLock(ctx context.Context, f *os.File, report func(string)) (held bool, err error) {
	var killed time.Time
	reported := ""
	for {
		held, err := tryLock(f)
		if err != nil {
			return false, fmt.Errorf("%s: %w", f.Name(), err)
		}
		if held {
			report("")
			return true, nil
		}
		pid := holderOf(f, j.Proc)
		switch {
		case pid == 0 || !isKilled(j.Proc, pid):
			killed = time.Time{}
		case killed.IsZero():
			killed = time.Now()
		case time.Since(killed) >= stuckAfter:
			message := problem.Sprintf("the previous agent, process %d, was killed but is stuck in the kernel; this "+
				"agent continues, but devices that the process was changing may hang or change", pid).
				Fix("check dmesg, and reboot the node when possible")
			j.Logger.Error("Continuing without the lock of a stuck agent", "reason", message)
			report(message)
			return false, nil
		}
		message := problem.Sprintf("another agent is running on this node and must exit first (%s, held by process %d)",
			f.Name(), pid).Fix("if this lasts, run the driver either inside Cilium or as its own release, not both")
		if message != reported {
			reported = message
			j.Logger.Warn("Waiting for another agent to exit", "reason", message)
			report(message)
		}
		if !concurrency.Sleep(ctx, lockInterval) {
			return false, fmt.Errorf("%s: %w", message, ctx.Err())
		}
	}
}

// relock takes the lock of a directory whose lock file may have been deleted. A deleted file stays locked, because
// another agent may be waiting for it. The caller must hold j.mu.
func (j *Journal) relock(dir string) error {
	present, err := os.Lstat(filepath.Join(dir, lockFile))
	i := slices.IndexFunc(j.locks, func(f *os.File) bool {
		info, statErr := f.Stat()
		return err == nil && statErr == nil && os.SameFile(info, present)
	})
	if i < 0 {
		f, err := openLock(dir)
		if err != nil {
			return err
		}
		i = len(j.locks)
		j.locks = append(j.locks, f)
	}
	held, err := tryLock(j.locks[i])
	if err == nil && !held {
		err = fmt.Errorf("another agent holds %s", j.locks[i].Name())
	}
	return err
}

// keepTrying takes the lock in the background as soon as it is free, to keep the next agent out. The returned function
// stops trying.
func keepTrying(ctx context.Context, f *os.File, report func(string)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go panics.Guard(func() {
		defer close(done)
		for concurrency.Sleep(ctx, lockInterval) {
			if held, err := tryLock(f); held || err != nil {
				report("")
				return
			}
		}
	})()
	return func() {
		cancel()
		<-done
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
