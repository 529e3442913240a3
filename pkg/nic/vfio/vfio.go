// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package vfio gives PCI functions to userspace drivers through vfio-pci, and takes them back. It serves VFs and
// physical NICs.
package vfio

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

// NodeState is the state that all kinds of device on a node share. The zero value is ready for use.
type NodeState struct {
	// Changes serializes driver changes for each PCI address.
	Changes driverbind.Changes

	mu sync.Mutex // guards minors
	// minors has, by PCI address, the minor numbers through which a claim's containers have device access.
	minors map[string][]int
}

// Binder changes the drivers of PCI functions. Each change can be repeated after a crash at any step.
type Binder struct {
	*NodeState
	Bus driverbind.Bus
	Log *slog.Logger
	// Noun names the functions in messages: "VF" or "NIC".
	Noun string
}

func (b Binder) path(addr, name string) string {
	return filepath.Join(sysfs.DeviceDir(b.Bus.Root, b.Bus.Name, addr), name)
}

// CheckUsable returns why a pod cannot or must not get the function through vfio-pci. It never blocks.
func (b Binder) CheckUsable(addr string) error {
	if err := b.checkIsolated(addr); err != nil {
		return problem.Unsupported(err)
	}
	return problem.Unsupported(b.Bus.CheckLoaded(v2alpha1.DriverVFIO))
}

// CheckOverride returns the function's driver_override, and an error if it names anything but the allowed driver.
func (b Binder) CheckOverride(addr, allowed string) (override string, err error) {
	override, err = b.Bus.Override(addr)
	if err == nil && override != "" && override != allowed {
		err = problem.Errorf("driver: driver_override of the %s is %.64q, which somebody else has set", b.Noun, override).
			Fix("clear it (echo > /sys/bus/pci/devices/%s/driver_override)", addr)
		return override, problem.Unsupported(err)
	}
	return override, err
}

// CheckBound returns an error if the function is not on vfio-pci.
func (b Binder) CheckBound(addr string) error {
	switch now, err := b.Bus.Driver(addr); {
	case err != nil:
		return err
	case now == "":
		return fmt.Errorf("no driver is bound to it, expected %s", v2alpha1.DriverVFIO)
	case now != v2alpha1.DriverVFIO:
		return fmt.Errorf("the driver %s is bound to it instead of %s", now, v2alpha1.DriverVFIO)
	}
	return nil
}

// UnbindFor unbinds the function's driver, so that the next one can be bound.
func (b Binder) UnbindFor(ctx context.Context, addr, next string) error {
	return b.Changes.Do(ctx, addr, func() error {
		override, err := b.CheckOverride(addr, next)
		if err == nil && override == "" && next == v2alpha1.DriverVFIO { // vfio-pci binds only a device that names it
			err = b.Bus.SetOverride(addr, next)
		}
		if err != nil {
			return err
		}
		crashpoint.Here(crashpoint.DriverChosen)
		if err := b.Bus.Unbind(addr); err != nil {
			return err
		}
		crashpoint.Here(crashpoint.DriverUnbound)
		return nil
	})
}

// Bind binds vfio-pci after [Binder.UnbindFor], unless the function has that driver already. original is the driver from
// before the claim. Bind returns the claim's minor numbers with the current one, for the journal.
func (b Binder) Bind(ctx context.Context, addr, original string, minors []int) ([]int, error) {
	// The node-wide lock does not cover the unbind, which takes seconds with some drivers.
	unlock, err := b.Changes.Lock(ctx, minorsKey)
	if err != nil {
		return nil, fmt.Errorf("wait for another device to get its driver: %w", err)
	}
	defer unlock()
	if err := b.CheckMinor(addr); err != nil {
		return nil, err
	}
	if b.CheckBound(addr) != nil {
		if err := b.Changes.Do(ctx, addr, func() error { return b.Bus.Bind(addr, v2alpha1.DriverVFIO) }); err != nil {
			return nil, err
		}
		crashpoint.Here(crashpoint.DriverBound)
		b.Log.Info("Bound vfio-pci to a device for its claim", "pciAddr", addr, "before", original)
		if original == "mlx5_core" { // not an error: VMs need vfio-pci on these cards too
			b.Log.Warn("DPDK finds no port on a ConnectX device that is bound to vfio-pci; for DPDK, set rdma: true instead",
				"pciAddr", addr)
		}
	}
	return b.withCurrentMinor(addr, minors)
}

// HasLost reports whether a function is on a userspace driver or on none, although its own driver is loaded. A
// privileged pod leaves it so.
func (b Binder) HasLost(addr, driver string) bool {
	now, err := b.Bus.Driver(addr)
	return err == nil && (now == "" || nic.IsUserspaceDriver(now)) &&
		driverbind.IsName(driver) && b.Bus.CheckLoaded(driver) == nil
}

// Restore binds a function's kernel driver again. If whileUnbound is not nil, it runs while no driver is bound.
// isSilent is true if Restore has unbound a driver itself. An earlier unbind may still wait for a process that sends.
func (b Binder) Restore(ctx context.Context, addr, driver string, whileUnbound func(isSilent bool) error) error {
	var isBound, hadDriver bool
	// Reading driver_override can block while the kernel waits for a process to close the device.
	err := b.Changes.Do(ctx, addr, func() error {
		override, err := b.Bus.Override(addr)
		if err == nil && nic.IsUserspaceDriver(override) {
			err = b.Bus.SetOverride(addr, "")
		}
		now, driverErr := b.Bus.Driver(addr)
		isBound = now == driver && whileUnbound == nil
		hadDriver = now != ""
		if err := errors.Join(err, driverErr); err != nil || isBound {
			return err
		}
		crashpoint.Here(crashpoint.DriverCleared)
		return b.Bus.Unbind(addr)
	})
	if err != nil || isBound {
		return err
	}
	crashpoint.Here(crashpoint.DriverReleased)
	if whileUnbound != nil {
		if err := whileUnbound(hadDriver); err != nil {
			return err
		}
	}
	err = b.Changes.Do(ctx, addr, func() error { return b.Bus.Bind(addr, driver) })
	crashpoint.Here(crashpoint.DriverBack)
	if err == nil {
		b.Log.Info("Restored the original driver of a device", "pciAddr", addr, "driver", driver)
	}
	return err
}

// Revoke takes a function that stays on vfio-pci away from processes that still have it open. It rebinds the driver,
// which makes the kernel wait until they close the device. noOverride is true if the function had no driver_override
// before its claim, as dpdk-devbind.py leaves it.
//
// A function that has got another driver, as from a privileged pod, returns to vfio-pci unless the node uses it.
func (b Binder) Revoke(ctx context.Context, addr string, noOverride bool, readHost func() (*hostnet.View, error)) error {
	return b.Changes.Do(ctx, addr, func() error {
		override, err := b.Bus.Override(addr)
		if errors.Is(err, fs.ErrNotExist) {
			return nil // the function is gone
		}
		driver, driverErr := b.Bus.Driver(addr)
		if err := errors.Join(err, driverErr); err != nil {
			return err
		}
		if driver != "" && driver != v2alpha1.DriverVFIO {
			switch use, err := b.useByNode(addr, driver, readHost); {
			case err != nil:
				return fmt.Errorf("check whether the node uses it with the driver %s: %w", driver, err)
			case use != "":
				b.Log.Warn("A released device does not return to vfio-pci, because the node may use it",
					"pciAddr", addr, "driver", driver, "reason", use)
				return nil
			}
		}
		if driver != v2alpha1.DriverVFIO {
			override = v2alpha1.DriverVFIO // Whoever took it off vfio-pci has probably changed the override too.
		}
		if noOverride && override == v2alpha1.DriverVFIO {
			override = "" // An agent that crashed during the steps below leaves it set.
		}
		if err := b.Bus.SetOverride(addr, v2alpha1.DriverVFIO); err != nil {
			return err
		}
		crashpoint.Here(crashpoint.DriverCleared)
		err = b.Bus.Unbind(addr)
		crashpoint.Here(crashpoint.DriverReleased)
		err = errors.Join(err, b.Bus.Bind(addr, v2alpha1.DriverVFIO))
		crashpoint.Here(crashpoint.DriverBack)
		return errors.Join(err, b.Bus.SetOverride(addr, override))
	})
}

// useByNode returns why the function must keep its driver, or "".
func (b Binder) useByNode(addr, driver string, readHost func() (*hostnet.View, error)) (string, error) {
	if _, err := os.Lstat(b.path(addr, "virtfn0")); err == nil {
		return "it has VFs", nil
	}
	if nic.IsUserspaceDriver(driver) {
		return "", nil
	}
	files, _ := filepath.Glob(b.path(addr, "net/*/ifindex")) // The pattern is valid.
	if len(files) == 0 {
		return "it has no interface in the host's network namespace", nil
	}
	view, err := readHost()
	if err != nil {
		return "", err
	}
	for _, file := range files {
		text, err := sysfs.Attribute(file)
		if err != nil {
			return "", err
		}
		index, err := strconv.Atoi(text)
		if err != nil {
			return "", err
		}
		switch address := view.AddressOf(index); {
		case view.Reason(index) != "":
			return "it " + view.Reason(index), nil
		case address.IsValid():
			return "it has the address " + address.String(), nil
		}
	}
	return "", nil
}

// Files returns the device files of an IOMMU group.
func Files(group int64) []string { return []string{"/dev/vfio/vfio", fmt.Sprint("/dev/vfio/", group)} }

// VhostFiles returns the device files with which a userspace driver exchanges packets with the kernel.
func VhostFiles() []string { return []string{"/dev/vhost-net", "/dev/net/tun"} }
