// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package sysfs reads from sysfs which links a device has. It has almost no imports, because the gate hook uses it and
// every container start waits for that program.
package sysfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// DeviceDir returns the directory of a device on a bus, such as pci, in the sysfs that is mounted at root.
func DeviceDir(root, bus, device string) string {
	return filepath.Join(root, "bus", bus, "devices", device)
}

// Linkless explains why the device in dir has no link in any network namespace. It returns "" if the device may have
// one. A device has a net directory as long as it has a link, even if the link is in a namespace that this sysfs does
// not show.
func Linkless(dir string) string {
	if _, err := os.Stat(filepath.Dir(dir)); err != nil {
		return "" // sysfs cannot be read, so the answer is unknown
	}
	if _, err := os.Stat(dir); os.IsNotExist(err) {
		return fmt.Sprintf("the device is not on the %s bus any more", filepath.Base(filepath.Dir(filepath.Dir(dir))))
	}
	if _, err := os.Stat(filepath.Join(dir, "net")); !os.IsNotExist(err) {
		return ""
	}
	driver, err := os.Readlink(filepath.Join(dir, "driver"))
	if err != nil {
		return "the device has no driver"
	}
	return fmt.Sprintf("the device is bound to %s and has no interface", filepath.Base(driver))
}

// Links returns the names of the device's links in the network namespace that the sysfs shows.
func Links(dir string) ([]string, error) {
	net, err := os.Open(filepath.Join(dir, "net"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer net.Close()
	return net.Readdirnames(-1)
}

// Attribute reads an attribute and trims the white space around it. It bypasses package os, which would double the
// number of system calls.
func Attribute(path string) (string, error) {
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return "", &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer syscall.Close(fd)
	var page [4096]byte // sysfs returns a whole attribute in one read
	for {
		n, err := syscall.Read(fd, page[:])
		if err == nil {
			return strings.TrimSpace(string(page[:n])), nil
		}
		if !errors.Is(err, syscall.EINTR) {
			return "", &fs.PathError{Op: "read", Path: path, Err: err}
		}
	}
}

// Number reads an attribute that is a decimal number.
func Number(path string) (int, error) {
	text, err := Attribute(path)
	if err != nil {
		return 0, err
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", path, err)
	}
	return n, nil
}

// Speed returns the speed in Mbit/s of the interface in dir, or 0 if it is unknown, for example without a carrier.
func Speed(dir string) int {
	mbit, _ := Number(filepath.Join(dir, "speed"))
	return max(mbit, 0)
}

// Target returns the base name of a symbolic link's target, or "" if the link does not exist.
func Target(path string) (string, error) {
	target, err := os.Readlink(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	return filepath.Base(target), nil
}

// SetAttribute writes an attribute. It keeps the file out of Go's poller, which would double the number of system
// calls.
func SetAttribute(path, value string) error {
	fd, err := syscall.Open(path, syscall.O_WRONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}
	f := os.NewFile(uintptr(fd), path)
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// IsOpen reports whether a process uses the PCI function in dir, which is bound to a userspace driver. vfio-pci enables a
// function only while a process has it open (vfio_pci_core_enable).
func IsOpen(dir string) (bool, error) {
	enabled, err := Number(filepath.Join(dir, "enable"))
	return enabled != 0, err
}
