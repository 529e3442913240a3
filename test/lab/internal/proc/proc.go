// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package proc starts and stops the lab's processes, optionally in a network namespace. Each process has a log file. A
// process is identified by its PID and start time, so an unrelated process that reuses the PID is never signaled.
package proc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel"
	"github.com/cilium/networkdriver/test/lab/internal/netns"
)

// Command describes a process to start.
type Command struct {
	Name string   // for messages and the log's file name
	Args []string // program and arguments
	Env  []string // added to this process's environment
	Log  string   // file that gets standard output and error; appended to

	Namespaces uintptr // CLONE_NEW* flags of the new namespaces that the process gets
}

// Process is a process that the lab started. Its exported fields identify it
// across restarts of the lab's own process.
type Process struct {
	Name      string
	PID       int
	StartTime uint64 // clock ticks since boot, field 22 of /proc/PID/stat
	Log       string
}

// Spawner starts processes from one thread of its own, which may be in another
// network namespace than the rest of the program.
type Spawner struct {
	detach bool
	jobs   chan func()
	done   chan struct{}
}

// NewSpawner returns a Spawner for the network namespace at path, or for the current namespace if path is empty. With
// detach, processes outlive this program. Otherwise the kernel kills them when this program exits for any reason.
func NewSpawner(path string, detach bool) (*Spawner, error) {
	s := &Spawner{detach: detach, jobs: make(chan func()), done: make(chan struct{})}
	ready := make(chan error)
	go func() {
		// The Spawner needs a dedicated thread, because the thread may be in another namespace, and because the kernel
		// sends the parent-death signal when the thread that started the child exits.
		_ = kernel.OnOwnThread(func() error { s.loop(path, ready); return nil })
	}()
	if err := <-ready; err != nil {
		return nil, err
	}
	return s, nil
}

// loop runs jobs on the calling thread until Close.
func (s *Spawner) loop(path string, ready chan<- error) {
	if path != "" {
		if err := netns.Enter(path); err != nil {
			ready <- err
			return
		}
	}
	ready <- nil
	for {
		select {
		case job := <-s.jobs:
			job()
		case <-s.done:
			return
		}
	}
}

// Close stops the Spawner's thread, which kills the processes that are not detached.
func (s *Spawner) Close() { close(s.done) }

// Start starts a process.
func (s *Spawner) Start(c Command) (*Process, error) {
	if err := os.MkdirAll(filepath.Dir(c.Log), 0o755); err != nil {
		return nil, fmt.Errorf("log directory of %s: %w", c.Name, err)
	}
	log, err := os.OpenFile(c.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, fmt.Errorf("log of %s: %w", c.Name, err)
	}
	defer log.Close()
	cmd := exec.Command(c.Args[0], c.Args[1:]...)
	cmd.Env = append(os.Environ(), c.Env...)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Cloneflags: c.Namespaces}
	if !s.detach {
		cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	}
	started := make(chan error)
	s.jobs <- func() { started <- cmd.Start() }
	if err := <-started; err != nil {
		return nil, fmt.Errorf("starting %s: %w", c.Name, err)
	}
	start, err := startTime(cmd.Process.Pid)
	go func() { _ = cmd.Wait() }() // reap the process; its log shows why it exited
	if err != nil {
		return nil, fmt.Errorf("starting %s: %w", c.Name, err)
	}
	return &Process{Name: c.Name, PID: cmd.Process.Pid, StartTime: start, Log: c.Log}, nil
}

// Alive reports whether the process still runs.
func (p *Process) Alive() bool {
	start, err := startTime(p.PID)
	return err == nil && start == p.StartTime
}

// Signal sends a signal to the process, unless it has exited.
func (p *Process) Signal(sig unix.Signal) error {
	fd, err := unix.PidfdOpen(p.PID, 0)
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s (pid %d): %w", p.Name, p.PID, err)
	}
	defer unix.Close(fd)
	if !p.Alive() { // the pidfd refers to the PID's current owner, so check its identity
		return nil
	}
	if err := unix.PidfdSendSignal(fd, sig, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("signal %v to %s (pid %d): %w", sig, p.Name, p.PID, err)
	}
	return nil
}

// Wait returns when the process has exited or the context is done.
func (p *Process) Wait(ctx context.Context) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for p.Alive() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s (pid %d) is still running: %w", p.Name, p.PID, ctx.Err())
		case <-tick.C:
		}
	}
	return nil
}

// Stop sends SIGTERM, and kills the process if it has not exited within the grace period.
func (p *Process) Stop(grace time.Duration) error {
	if grace > 0 {
		if err := p.Signal(unix.SIGTERM); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(context.Background(), grace)
		defer cancel()
		if p.Wait(ctx) == nil {
			return nil
		}
	}
	if err := p.Signal(unix.SIGKILL); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return p.Wait(ctx)
}

// Tail returns the last n lines of the process's log.
func (p *Process) Tail(n int) string {
	data, err := os.ReadFile(p.Log)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimRight(string(data), "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// startTime returns when the process started. It returns an error if the process does not exist or has exited.
func startTime(pid int) (uint64, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	return parseStartTime(string(data))
}

func parseStartTime(stat string) (uint64, error) {
	// The second field is the program's name in parentheses and may contain any character, so count the fields from the
	// third.
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	const state, threads, start = 0, 20 - 3, 22 - 3
	if len(fields) <= start {
		return 0, fmt.Errorf("unexpected process status %q", stat)
	}
	// The main thread becomes a zombie first. Until the other threads have exited, they keep the process's files open.
	if (fields[state] == "Z" || fields[state] == "X") && (fields[threads] == "1" || fields[threads] == "0") {
		return 0, os.ErrProcessDone
	}
	return strconv.ParseUint(fields[start], 10, 64)
}
