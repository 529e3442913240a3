// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package mounts tells which of the node's directories and mounts a container has. It changes nothing.
package mounts

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

// Table has the mounts of a mount namespace, in the order in which they were made.
type Table []*procfs.MountInfo

// Read returns the mounts of this process.
func Read() (Table, error) {
	table, err := procfs.GetMounts()
	if err != nil {
		return nil, fmt.Errorf("read the agent's mounts: %w", err)
	}
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for _, m := range table {
		m.MountPoint = unescape.Replace(m.MountPoint)
	}
	return table, nil
}

// IsMountPoint reports whether something is mounted at the path.
func (t Table) IsMountPoint(path string) bool { return t.at(path) != nil }

// Held returns the mount points in the volume at dir, if the node's unmounts do not reach that volume. The container
// copied those mounts when it started, and keeps their file systems in use. It omits the container's own volumes.
func (t Table) Held(dir string, own []string) (held []string) {
	volume := t.at(dir)
	if volume == nil || followsUnmounts(volume) {
		return nil
	}
	for _, m := range t {
		if m.ParentID == volume.MountID && !slices.ContainsFunc(own, func(path string) bool { return t.at(path) == m }) {
			held = append(held, m.MountPoint)
		}
	}
	return held
}

func followsUnmounts(m *procfs.MountInfo) bool {
	_, isSlave := m.OptionalFields["master"]
	_, isShared := m.OptionalFields["shared"]
	return isSlave || isShared
}

// at returns the topmost mount at the path, or nil.
func (t Table) at(path string) *procfs.MountInfo {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved // Images have /var/run as a link.
	}
	for _, m := range slices.Backward(t) {
		if m.MountPoint == filepath.Clean(path) {
			return m
		}
	}
	return nil
}
