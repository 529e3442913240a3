// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package clockhold keeps a container from reaching the PTP clock of another device.
//
// A container may open its clock by device number for as long as it runs. The kernel gives a new clock the lowest free
// number, and frees a number when its clock is removed and no longer open (ptp_clock_release in
// drivers/ptp/ptp_clock.c). With ixgbe, a pod removes its clock merely by setting its interface down. The gate hook
// therefore leaves a process that keeps the clock open until the container exits. The agent cannot do that, because it
// may open no device file, and because it restarts.
package clockhold

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// Option is the only argument of the process that holds the clocks. The program must then call [Wait].
	Option = "--hold-clocks"
	// containerFD is that process's pidfd of the container. The clocks follow it.
	containerFD = 3
)

// Clock identifies a PTP hardware clock.
type Clock struct {
	// Name is that of its device file, such as ptp0.
	Name string
	// Inode is that of its directory in sysfs, which a later clock with the same name does not get.
	Inode uint64
}

// Identify returns the clock that has the name now.
func Identify(sysfs, name string) (Clock, error) {
	var dir unix.Stat_t
	if err := unix.Stat(filepath.Join(sysfs, "class/ptp", name), &dir); err != nil {
		return Clock{}, fmt.Errorf("find the clock %s in sysfs: %w", name, err)
	}
	return Clock{name, dir.Ino}, nil
}

// Path is the device file, both on the node and in containers.
func (c Clock) Path() string { return "/dev/" + c.Name }

// String returns the clock as an argument of the gate hook.
func (c Clock) String() string { return fmt.Sprintf("%s=%d", c.Name, c.Inode) }

// Split separates the clocks from the gate hook's other arguments.
func Split(args []string) (clocks, others []string) {
	for _, arg := range args {
		if strings.HasPrefix(arg, "ptp") {
			clocks = append(clocks, arg)
		} else {
			others = append(others, arg)
		}
	}
	return clocks, others
}

// Start keeps the clocks open until the process pid exits. It fails if one of them has been replaced. dev is the
// directory of the device files.
func Start(clocks []string, pid int, dev, sysfs string) error {
	if len(clocks) == 0 {
		return nil
	}
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return fmt.Errorf("watch the container's process: %w", err)
	}
	// The standard streams stay closed, because the runtime waits for the end of the hook's output.
	files := []*os.File{containerFD: os.NewFile(uintptr(fd), "pidfd")}
	defer files[containerFD].Close()
	for _, clock := range clocks {
		name, _, _ := strings.Cut(clock, "=")
		file, err := os.Open(filepath.Join(dev, name))
		if err != nil {
			return fmt.Errorf("the PTP clock is lost: %w", err)
		}
		defer file.Close()
		if now, err := Identify(sysfs, name); err != nil || now.String() != clock {
			return fmt.Errorf("the PTP clock %s was recreated; containers get the new one once the network driver's "+
				"agent on the node is running", name)
		}
		files = append(files, file)
	}
	holder, err := os.StartProcess("/proc/self/exe", []string{os.Args[0], Option},
		&os.ProcAttr{Dir: "/", Files: files, Sys: &syscall.SysProcAttr{Setsid: true}})
	if err != nil {
		return fmt.Errorf("start the process that keeps the PTP clock open: %w", err)
	}
	return holder.Release()
}

// Wait returns when the container has exited.
func Wait() {
	for {
		if _, err := unix.Poll([]unix.PollFd{{Fd: containerFD, Events: unix.POLLIN}}, -1); !errors.Is(err, unix.EINTR) {
			return
		}
	}
}
