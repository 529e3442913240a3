// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// bpfDir marks a container that attaches BPF programs, such as Cilium's agent.
const bpfDir = "/sys/fs/bpf"

// checkBPFIsolation fails unless such a container would reach only this node, and not the developer's machine.
func checkBPFIsolation() error {
	const advice = "; start the lab with --primary-network cilium"
	// The node's sysfs is its own, so a bpffs below it is too.
	var mounted unix.Statfs_t
	if err := unix.Statfs(bpfDir, &mounted); err != nil || uint32(mounted.Type) != unix.BPF_FS_MAGIC {
		return errors.New("the node has no bpffs of its own at " + bpfDir + advice)
	}
	// A new mount shows the root of the cgroup namespace, as Cilium's would.
	root, err := os.MkdirTemp("", "cgroup")
	if err != nil {
		return err
	}
	defer os.Remove(root)
	if err := unix.Mount("cgroup2", root, "cgroup2", unix.MS_RDONLY, ""); err != nil {
		return fmt.Errorf("mount cgroup2 to check that the node has its own cgroup: %w", err)
	}
	defer func() { _ = unix.Unmount(root, unix.MNT_DETACH) }() // The mount is read-only, and ends with the node.
	members, err := os.ReadFile(root + "/cgroup.procs")
	if err != nil {
		return err
	}
	// A process outside the node's PID namespace is listed as 0.
	children, _ := filepath.Glob(root + "/*/cgroup.procs")
	if pids := strings.Fields(string(members)); len(children) > 0 || slices.Contains(pids, "0") {
		return errors.New("the node has no cgroup and cgroup namespace of its own, so BPF programs would attach to " +
			"the machine" + advice)
	}
	return nil
}
