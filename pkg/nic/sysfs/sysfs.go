// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package sysfs tells from a mounted sysfs which links a device of a bus has. It imports next to nothing, since a program that is
// waited for at each start of a container uses it.
package sysfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// DeviceDir returns the directory of a device of a bus, such as pci, in the sysfs that is mounted at root.
func DeviceDir(root, bus, device string) string {
	return filepath.Join(root, "bus", bus, "devices", device)
}

// Linkless says why the device of the directory has no link in any network namespace, empty if it may have one. Its directory net
// is there as long as it has a link, be it in a namespace that this sysfs does not show.
func Linkless(dir string) string {
	if _, err := os.Stat(filepath.Dir(dir)); err != nil {
		return "" // sysfs cannot be read, so that nothing is known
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

// Attribute reads an attribute, without the space around it. It keeps the file from package os, which takes as many system calls again.
func Attribute(path string) (string, error) {
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return "", &fs.PathError{Op: "open", Path: path, Err: err}
	}
	defer syscall.Close(fd)
	var page [4096]byte // sysfs gives all of an attribute to one read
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

// SetAttribute writes an attribute. It keeps the file from Go's poller, which would take it, at the cost of as many system calls again.
func SetAttribute(path, value string) error {
	fd, err := syscall.Open(path, syscall.O_WRONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}
	f := os.NewFile(uintptr(fd), path)
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}
