// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cdi

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/problem"
)

// nodeRoot is the node's root directory if the agent shares the node's process IDs.
const nodeRoot = "/proc/1/root"

// checkExecutable returns an error if the container runtime cannot execute the hook, which info describes.
func checkExecutable(hook string, info fs.FileInfo) error {
	if !info.Mode().IsRegular() || info.Mode()&0o100 == 0 {
		return fmt.Errorf("%s is not an executable file (%s)", hook, info.Mode())
	}
	// Check the node's mount, because the container's mount of the same directory can have other options.
	path := filepath.Join(nodeRoot, hook)
	if onNode, err := os.Stat(path); err != nil || !os.SameFile(info, onNode) {
		path = hook
	}
	var mount unix.Statfs_t
	if unix.Statfs(path, &mount) == nil && mount.Flags&unix.ST_NOEXEC != 0 {
		return problem.Errorf("%s is mounted noexec", filepath.Dir(hook)).
			Fix("set the Helm value agent.gateHook.hostDir to a directory that allows execution")
	}
	return nil
}
