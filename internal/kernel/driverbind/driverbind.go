// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package driverbind binds drivers to devices and takes them off, by sysfs (Documentation/ABI/testing/sysfs-bus-pci of the kernel).
package driverbind

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/crashpoint"
	"github.com/cilium/networkdriver/internal/util/keylock"
	"github.com/cilium/networkdriver/internal/util/pause"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
)

const (
	// NoOverride is what the kernel says of a device whose driver_override is not set.
	NoOverride = "(null)"

	// InterfaceTimeout is how long a driver may take to make the interface of a device that was bound to it.
	InterfaceTimeout = 10 * time.Second
	comebackInterval = 20 * time.Millisecond
)

var nameFormat = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// IsName says whether a driver may have the name.
func IsName(name string) bool { return nameFormat.MatchString(name) }

// Bus is a bus of the node. Devices are known by their addresses there, such as 0000:03:00.1.
type Bus struct {
	// Name is its name in sysfs, such as pci.
	Name string
	// Root is where the node's sysfs is mounted.
	Root string
	// Write writes an attribute.
	Write func(path, value string) error
}

func (b Bus) path(addr, name string) string {
	return filepath.Join(sysfs.DeviceDir(b.Root, b.Name, addr), name)
}

// Dir is a driver's directory.
func (b Bus) Dir(driver string) string {
	return filepath.Join(b.Root, "bus", b.Name, "drivers", driver)
}

// Driver returns the driver that is bound to the device, empty for none.
func (b Bus) Driver(addr string) (string, error) {
	target, err := os.Readlink(b.path(addr, "driver"))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", fmt.Errorf("read which driver it has: %w", err)
	}
	return filepath.Base(target), nil
}

// Override returns which driver alone may be bound to the device, empty for any that fits. The error of one that is gone is [fs.ErrNotExist].
func (b Bus) Override(addr string) (string, error) {
	name, err := sysfs.Attribute(b.path(addr, "driver_override"))
	if err != nil {
		return "", fmt.Errorf("read driver_override: %w", err)
	}
	if name == NoOverride {
		name = ""
	}
	return name, nil
}

// unwritable tells people what keeps a program from writing.
func unwritable(err error) string {
	if errors.Is(err, unix.EROFS) || errors.Is(err, unix.EACCES) {
		return "; sysfs has to be mounted writable, bus/pci too"
	}
	return ""
}

// SetOverride has only the driver fit, or with an empty name any that does.
func (b Bus) SetOverride(addr, driver string) error {
	if err := b.Write(b.path(addr, "driver_override"), driver+"\n"); err != nil {
		return fmt.Errorf("set driver_override to %q: %w%s", driver, err, unwritable(err))
	}
	return nil
}

// Unbind takes the driver off the device, if it has one.
func (b Bus) Unbind(addr string) error {
	driver, err := b.Driver(addr)
	if driver == "" || err != nil {
		return err
	}
	err = b.Write(b.path(addr, "driver/unbind"), addr)
	if errors.Is(err, unix.ENODEV) {
		err = nil // somebody else was faster
	}
	if err != nil {
		return fmt.Errorf("unbind the driver %s: %w%s", driver, err, unwritable(err))
	}
	return nil
}

// Bind binds the driver to the device, which has none.
func (b Bus) Bind(addr, driver string) error {
	err := b.Write(filepath.Join(b.Dir(driver), "bind"), addr)
	if now, lookErr := b.Driver(addr); lookErr == nil && now == driver {
		return nil
	}
	if err := b.CheckLoaded(driver); err != nil {
		return err
	}
	if err == nil {
		err = errors.New("it does not take it")
	}
	return fmt.Errorf("bind the driver %s: %w%s", driver, err, unwritable(err))
}

// CheckLoaded says what to do about a driver that the kernel does not have.
func (b Bus) CheckLoaded(driver string) error {
	switch _, err := os.Stat(b.Dir(driver)); {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("the driver %s is not loaded on the node: load it (modprobe %s), and at every boot", driver, driver)
	case err != nil:
		return fmt.Errorf("look for the driver %s: %w", driver, err)
	}
	return nil
}

// Rebind takes the driver off the device, unless that has begun, and binds it again. bound is false for a device that is gone, or for which somebody
// has chosen another driver while it had none.
func (b Bus) Rebind(addr, driver string, begun bool) (bound bool, err error) {
	if _, err := os.Stat(b.path(addr, "")); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	override, err := b.Override(addr)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil // not every bus has that
	}
	now, driverErr := b.Driver(addr)
	if err := errors.Join(err, driverErr); err != nil {
		return false, err
	}
	switch {
	case now != "" && begun:
		return now == driver, nil
	case now != "":
		driver = now
	case !IsName(driver): // it may be of a claim's record
		return false, fmt.Errorf("%.64q is not the name of a driver", driver)
	}
	if override != "" && override != driver {
		if now == "" {
			return false, nil
		}
		return false, fmt.Errorf("its driver_override says %.64q, so that %s would not take it again: clear it (echo > /sys/bus/%s/devices/%s/driver_override)",
			override, driver, b.Name, addr)
	}
	crashpoint.Here(crashpoint.DriverCleared)
	if err := b.Unbind(addr); err != nil {
		return false, err
	}
	crashpoint.Here(crashpoint.DriverReleased)
	err = b.Bind(addr, driver)
	crashpoint.Here(crashpoint.DriverBack)
	return err == nil, err
}

// AwaitInterface waits until the driver that was bound has made an interface, which made tells.
func AwaitInterface(ctx context.Context, driver string, made func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, InterfaceTimeout)
	defer cancel()
	for {
		there, err := made()
		if err == nil && there {
			return nil
		}
		if !pause.For(ctx, comebackInterval) {
			return errors.Join(fmt.Errorf("the driver %s has made no interface: %w", driver, ctx.Err()), err)
		}
	}
}

// Changes puts changes of drivers in order, by the devices' addresses. Its zero value is ready for use.
type Changes struct{ keylock.Locks[string] }

// Do does what may keep its caller waiting for as long as a process has the device open: that goes on when the context has ended, and the next
// change waits for it.
func (c *Changes) Do(ctx context.Context, addr string, do func() error) error {
	unlock, err := c.Lock(ctx, addr)
	if err != nil {
		return fmt.Errorf("wait until its driver is changed: %w", err)
	}
	result := make(chan error, 1)
	go func() {
		defer unlock()
		result <- do()
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("its driver is still being changed, a process may have the device open: %w", ctx.Err())
	}
}
