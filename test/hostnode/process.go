// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnode

import (
	"context"
	"os/exec"
	"sync/atomic"
	"syscall"
)

// Process is a container's process or a sandbox's holder.
type Process struct {
	PID int
	// Alive ends when the process has exited.
	Alive context.Context
	// Ready is the result of a container's readiness probe.
	Ready    atomic.Bool
	exitCode int32
}

// StartProcess starts a command in new namespaces of the kinds in cloneflags.
func StartProcess(cmd *exec.Cmd, cloneflags uintptr) (*Process, error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: cloneflags, Setpgid: true}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	alive, exited := context.WithCancel(context.Background())
	p := &Process{PID: cmd.Process.Pid, Alive: alive}
	go func() {
		defer exited()
		_ = cmd.Wait()
		status := cmd.ProcessState.Sys().(syscall.WaitStatus)
		p.exitCode = int32(status.ExitStatus())
		if status.Signaled() {
			p.exitCode = 128 + int32(status.Signal())
		}
		_ = syscall.Kill(-p.PID, syscall.SIGKILL) // With hostPID, a container's children would survive it.
	}()
	return p, nil
}

// StartIdle starts a process that does nothing. It exits with this program, which has the other end of its input.
func StartIdle(cloneflags uintptr) (*Process, error) {
	cmd := exec.Command("cat")
	if _, err := cmd.StdinPipe(); err != nil {
		return nil, err
	}
	return StartProcess(cmd, cloneflags)
}

func (p *Process) signal(signal syscall.Signal) {
	if p.Alive.Err() == nil {
		_ = syscall.Kill(p.PID, signal) // It fails only if the process has just exited.
	}
}

func (p *Process) kill() {
	p.signal(syscall.SIGKILL)
	<-p.Alive.Done()
}
