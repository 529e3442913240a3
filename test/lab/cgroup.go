// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"golang.org/x/sys/unix"
)

var cgroup2Mount = regexp.MustCompile(`(?m)^\S+ (\S+) cgroup2 `)

// Cgroup returns the directory of a namespace node's own cgroup, or "" if it needs none. Cilium mounts cgroup2 and
// attaches programs to its root, which without a cgroup namespace is the machine's.
func (n *Node) Cgroup() (string, error) {
	if !n.lab.HasNamespaceNodes() || n.lab.nodeOptions.PrimaryNetwork != Cilium {
		return "", nil
	}
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return "", err
	}
	mount := cgroup2Mount.FindSubmatch(mounts)
	if mount == nil {
		return "", errors.New("a namespace node with Cilium needs a cgroup of its own: mount cgroup2 on this machine")
	}
	return filepath.Join(string(mount[1]), n.lab.network.Namespace+"-"+n.Name()), nil
}

// inOwnCgroup returns the command that runs another in the node's cgroup, as the root of a new cgroup namespace.
func (n *Node) inOwnCgroup(command ...string) ([]string, error) {
	dir, err := n.Cgroup()
	if dir == "" {
		return command, err
	}
	const script = `mkdir -p "$0"; echo 0 >"$0/cgroup.procs"; exec unshare --cgroup "$@"`
	return append([]string{"/bin/sh", "-ec", script, dir}, command...), nil
}

// removeCgroup removes the cgroup of a stopped node, and with it the programs that Cilium has attached.
func (n *Node) removeCgroup() error {
	dir, _ := n.Cgroup() // Without a mount of cgroup2, the node has never started.
	for deadline := time.Now().Add(stopGrace); dir != ""; time.Sleep(50 * time.Millisecond) {
		err := unix.Rmdir(dir)
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			break
		}
		if time.Now().After(deadline) { // The kernel is still killing the node's processes until then.
			return fmt.Errorf("remove the cgroup %s: %w", dir, err)
		}
	}
	return nil
}
