// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package driverbind binds and unbinds device drivers through sysfs. See Documentation/ABI/testing/sysfs-bus-pci in the
// kernel's source.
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

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// NoOverride is the content of driver_override when it is not set.
	NoOverride = "(null)"

	// InterfaceTimeout is how long a driver may take to create the interface of a device after binding.
	InterfaceTimeout      = 10 * time.Second
	interfacePollInterval = 20 * time.Millisecond

	// QuietPeriod is how long an interface must keep its name before that name counts as final. udev renames an
	// interface shortly after the kernel creates it.
	QuietPeriod = 200 * time.Millisecond
	// MaxSettle limits the wait for a quiet period.
	MaxSettle = 2 * time.Second
)

var nameFormat = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// IsName reports whether the name is a valid driver name.
func IsName(name string) bool { return nameFormat.MatchString(name) }

// Bus is a device bus of the node. Devices are identified by their bus address, such as 0000:03:00.1.
type Bus struct {
	// Name is the bus's name in sysfs, such as pci.
	Name string
	// Root is where the node's sysfs is mounted.
	Root string
	// Write writes a sysfs attribute.
	Write func(path, value string) error
}

func (b Bus) path(addr, name string) string {
	return filepath.Join(sysfs.DeviceDir(b.Root, b.Name, addr), name)
}

// Dir returns a driver's directory in sysfs.
func (b Bus) Dir(driver string) string {
	return filepath.Join(b.Root, "bus", b.Name, "drivers", driver)
}

// Driver returns the driver that is bound to the device, or "" if there is none.
func (b Bus) Driver(addr string) (string, error) {
	driver, err := sysfs.Target(b.path(addr, "driver"))
	if err != nil {
		return "", fmt.Errorf("read the device's driver: %w", err)
	}
	return driver, nil
}

// Override returns the only driver that may bind to the device, or "" if any matching driver may. If the device does
// not exist, the error wraps [fs.ErrNotExist].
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

// readOnlyHint returns advice to append to an error that a read-only sysfs caused.
func readOnlyHint(err error) string {
	if errors.Is(err, unix.EROFS) || errors.Is(err, unix.EACCES) {
		return "; sysfs has to be mounted writable, bus/pci too"
	}
	return ""
}

// SetOverride allows only the given driver to bind to the device. An empty name allows any matching driver.
func (b Bus) SetOverride(addr, driver string) error {
	if err := b.Write(b.path(addr, "driver_override"), driver+"\n"); err != nil {
		return fmt.Errorf("set driver_override to %q: %w%s", driver, err, readOnlyHint(err))
	}
	return nil
}

// Unbind unbinds the device's driver, if it has one.
func (b Bus) Unbind(addr string) error {
	driver, err := b.Driver(addr)
	if driver == "" || err != nil {
		return err
	}
	err = b.Write(b.path(addr, "driver/unbind"), addr)
	if errors.Is(err, unix.ENODEV) {
		err = nil // another process has unbound the driver first
	}
	if err != nil {
		return fmt.Errorf("unbind the driver %s: %w%s", driver, err, readOnlyHint(err))
	}
	return nil
}

// Bind binds the driver to a device that has none.
func (b Bus) Bind(addr, driver string) error {
	err := b.Write(filepath.Join(b.Dir(driver), "bind"), addr)
	if now, lookErr := b.Driver(addr); lookErr == nil && now == driver {
		return nil
	}
	if err := b.CheckLoaded(driver); err != nil {
		return err
	}
	if err == nil {
		err = errors.New("the driver did not accept the device")
	}
	return fmt.Errorf("bind the driver %s: %w%s", driver, err, readOnlyHint(err))
}

// CheckLoaded returns an error that explains how to load the driver if the kernel has not loaded it.
func (b Bus) CheckLoaded(driver string) error {
	switch _, err := os.Stat(b.Dir(driver)); {
	case errors.Is(err, fs.ErrNotExist):
		return problem.Errorf("the driver %s is not loaded on the node", driver).
			Fix("load it (modprobe %s), and configure the node to load it at boot", driver)
	case err != nil:
		return fmt.Errorf("look for the driver %s: %w", driver, err)
	}
	return nil
}

// Rebind unbinds the device's driver and binds it again. If begun is true, Rebind resumes an interrupted rebind and
// does not unbind a second time. bound is false if the device no longer exists, or if somebody chose another driver for
// the device while the device was unbound.
//
// Rebind calls whileUnbound, which may be nil, only after it has unbound the driver itself. An earlier unbind may still
// be running, because sysfs stops showing a driver before that driver has let go of the device.
func (b Bus) Rebind(addr, driver string, begun bool, whileUnbound func()) (bound bool, err error) {
	if _, err := os.Stat(b.path(addr, "")); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	override, err := b.Override(addr)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil // not every bus has driver_override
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
	case !IsName(driver): // the name may come from untrusted claim status data
		return false, fmt.Errorf("%.64q is not the name of a driver", driver)
	}
	if override != "" && override != driver {
		if now == "" {
			return false, nil
		}
		return false, problem.Errorf("its driver_override says %.64q, so %s could not bind to it again",
			override, driver).
			Fix("clear it (echo > /sys/bus/%s/devices/%s/driver_override)", b.Name, addr)
	}
	crashpoint.Here(crashpoint.DriverCleared)
	if err := b.Unbind(addr); err != nil {
		return false, err
	}
	crashpoint.Here(crashpoint.DriverReleased)
	if now != "" && whileUnbound != nil {
		whileUnbound()
	}
	err = b.Bind(addr, driver)
	crashpoint.Here(crashpoint.DriverBack)
	return err == nil, err
}

// AwaitInterface waits until the newly bound driver has created an interface, and udev has named it. The function
// exists reports the first, and the other arguments are those of [AwaitName].
func AwaitInterface(
	ctx context.Context, driver string, exists func() (bool, error), known string, look func() (string, error),
) error {
	creating, cancel := context.WithTimeout(ctx, InterfaceTimeout)
	defer cancel()
	for {
		there, err := exists()
		if err == nil && there {
			return AwaitName(ctx, known, look)
		}
		if !concurrency.Sleep(creating, interfacePollInterval) {
			return errors.Join(fmt.Errorf("the driver %s did not create an interface: %w", driver, creating.Err()), err)
		}
	}
}

// AwaitName waits for udev to finish naming an interface. It returns once the function look reports the known name, or
// reports any other name twice in a row.
func AwaitName(ctx context.Context, known string, look func() (string, error)) error {
	name, err := look()
	if err != nil || name == known {
		return err
	}
	for deadline := time.Now().Add(MaxSettle); ; {
		if !concurrency.Sleep(ctx, QuietPeriod) {
			return fmt.Errorf("wait for its interface %s to keep its name: %w", name, ctx.Err())
		}
		next, err := look()
		if err != nil || next == name {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("its interface keeps being renamed (now %s)", next)
		}
		name = next
	}
}

// Changes serializes driver changes for each device address. The zero value is ready for use.
type Changes struct{ concurrency.KeyLocks[string] }

// Do runs a driver change, which can block for as long as a process has the device open. If the context is cancelled,
// Do returns but the change continues, and the next change of the device waits for it.
func (c *Changes) Do(ctx context.Context, addr string, do func() error) error {
	unlock, err := c.Lock(ctx, addr)
	if err != nil {
		return fmt.Errorf("wait for an earlier change of its driver: %w", err)
	}
	result := make(chan error, 1)
	go panics.Guard(func() {
		defer unlock()
		result <- do()
	})()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("its driver is still being changed, a process may have the device open: %w", ctx.Err())
	}
}

// Rebind runs [Bus.Rebind] as a change.
func (c *Changes) Rebind(ctx context.Context, b Bus, addr, driver string, begun bool, whileUnbound func()) (bool, error) {
	var bound bool
	err := c.Do(ctx, addr, func() (err error) {
		bound, err = b.Rebind(addr, driver, begun, whileUnbound)
		return err
	})
	return err == nil && bound, err // After an error, the change may still be running.
}
