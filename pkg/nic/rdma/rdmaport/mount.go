// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package rdmaport

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// mount is the file descriptor of a file system that has no mount point. No other process sees it, and it cannot
// outlive this one.
type mount int

func newMount(fsType string, attributes int) (mount, error) {
	config, err := unix.Fsopen(fsType, unix.FSOPEN_CLOEXEC)
	if err != nil {
		return 0, fmt.Errorf("open %s: %w", fsType, err)
	}
	defer unix.Close(config)
	if err := unix.FsconfigCreate(config); err != nil {
		return 0, fmt.Errorf("open %s: %w", fsType, err)
	}
	fd, err := unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, attributes)
	if err != nil {
		return 0, fmt.Errorf("mount %s: %w", fsType, err)
	}
	return mount(fd), nil
}

func (m mount) path(name string) string { return fmt.Sprintf("/proc/self/fd/%d/%s", m, name) }

func (m mount) close() { _ = unix.Close(int(m)) }
