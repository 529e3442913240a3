// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/test/lab/internal/guest"
)

// bootInNamespaces boots a node in the new namespaces in which the lab has started this program. The arguments are
// directories of the machine: the nodes' file tree, the node's own directory, and the directory that nodes share.
func bootInNamespaces(tree, own, share string) error {
	if os.Getpid() != 1 {
		return errors.New("the program is not process 1 of a new PID namespace: start it with `lab up --namespaces`")
	}
	// The new mount namespace still propagates mounts to the machine.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("making mounts private: %w", err)
	}
	disk := own + "/../disk"
	root := disk + "/root"
	if err := (mount{"disk", disk, "tmpfs", 0, ""}).do(); err != nil {
		return err
	}
	if err := errors.Join(os.Mkdir(disk+"/upper", 0o755), os.Mkdir(disk+"/work", 0o755)); err != nil {
		return err
	}
	for _, m := range []mount{
		{"root", root, "overlay", 0, fmt.Sprintf("lowerdir=%s,upperdir=%s/upper,workdir=%[2]s/work", tree, disk)},
		{"proc", root + "/proc", "proc", 0, ""},
		{"sysfs", root + "/sys", "sysfs", 0, ""},
		{"dev", root + "/dev", "tmpfs", 0, "mode=755"},
		{"run", root + "/run", "tmpfs", unix.MS_NOSUID | unix.MS_NODEV, "mode=755"},
		{"lib", root + "/var/lib", "tmpfs", 0, "mode=755"}, // a container's overlay cannot write to another overlay
		{own, root + guest.ConfigDir, "", unix.MS_BIND, ""},
		{share, root + guest.ShareDir, "", unix.MS_BIND, ""},
	} {
		if err := m.do(); err != nil {
			return err
		}
	}
	if err := switchRoot(root, "/proc/self/exe"); err != nil {
		return err
	}
	if err := errors.Join(addDeviceFiles(), newBootID(), protectMachine()); err != nil {
		return err
	}
	if err := waitFor("/sys/class/net/"+guest.ManagementNIC, time.Minute); err != nil {
		return err
	}
	return initProcess(prepareNode)
}

func addDeviceFiles() error {
	errs := []error{os.Mkdir("/dev/net", 0o755), os.Symlink("pts/ptmx", "/dev/ptmx")}
	for name, number := range map[string][2]uint32{
		"null": {1, 3}, "zero": {1, 5}, "full": {1, 7}, "random": {1, 8}, "urandom": {1, 9}, "tty": {5, 0},
		"net/tun": {10, 200},
	} {
		path := "/dev/" + name
		device := int(unix.Mkdev(number[0], number[1]))
		errs = append(errs, unix.Mknod(path, unix.S_IFCHR, device), os.Chmod(path, 0o666))
	}
	return errors.Join(errs...)
}

func newBootID() error {
	const file = "/run/boot_id"
	id, err := os.ReadFile("/proc/sys/kernel/random/uuid")
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(file, id, 0o444), unix.Mount(file, bootIDPath, "", unix.MS_BIND, ""))
}

// protectMachine keeps scripts that were written for an emulated node from changing the kernel that all nodes share.
func protectMachine() error {
	for _, dir := range []string{
		guest.ShareDir, "/proc/sys/fs", "/proc/sys/kernel", "/proc/sys/vm", "/proc/irq", "/sys",
	} {
		if err := errors.Join(unix.Mount(dir, dir, "", unix.MS_BIND|unix.MS_REC, ""),
			unix.Mount("", dir, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")); err != nil {
			return fmt.Errorf("making %s read-only: %w", dir, err)
		}
	}
	// The real sync would wait for all disks of the machine.
	for _, program := range []string{"/usr/sbin/modprobe", "/usr/bin/sync"} {
		if err := errors.Join(os.Remove(program), os.Symlink("/usr/bin/true", program)); err != nil {
			return err
		}
	}
	return nil
}
