// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sysfs

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// Mount is the file descriptor of a file system that has no mount point. No other process sees it, and it cannot
// outlive this one.
type Mount int

// NewMount mounts one of the kernel's own file systems, such as configfs.
func NewMount(fsType string, attributes int) (Mount, error) {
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
	return Mount(fd), nil
}

// OfNamespace mounts a read-only sysfs that shows the devices of the network namespace at the path.
func OfNamespace(netns string) (view Mount, _ error) {
	ns, err := netnamespace.Open(netns)
	if err != nil {
		return 0, err
	}
	defer ns.Close()
	err = ns.Do(func() (err error) {
		view, err = NewMount("sysfs", unix.MOUNT_ATTR_RDONLY)
		return err
	})
	return view, err
}

// Path returns the path of a file in the file system.
func (m Mount) Path(name string) string { return fmt.Sprintf("/proc/self/fd/%d/%s", m, name) }

// Close unmounts the file system.
func (m Mount) Close() { _ = unix.Close(int(m)) }
