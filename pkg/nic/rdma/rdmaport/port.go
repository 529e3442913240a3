// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package rdmaport reads and sets what the kernel has for the port of an RDMA device only in sysfs and configfs.
package rdmaport

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// Port is a port of an RDMA device.
type Port struct {
	// Device is the kernel's name for the device, such as mlx5_3.
	Device string
	// Number counts from 1.
	Number int
}

// String returns the port as NCCL and UCX name it, such as mlx5_3:1.
func (p Port) String() string { return fmt.Sprintf("%s:%d", p.Device, p.Number) }

// in returns the port's directory below a directory of devices.
func (p Port) in(devices string) string {
	return filepath.Join(devices, p.Device, "ports", strconv.Itoa(p.Number))
}

// TrafficClass returns the traffic class of the RoCE connections that the RDMA connection manager makes for programs
// that choose none.
func (p Port) TrafficClass() (class uint8, err error) {
	err = p.withTrafficClass(func(file string) error {
		text, err := sysfs.Attribute(file)
		if err == nil {
			_, err = fmt.Sscan(text, &class)
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("read the traffic class of RDMA port %s: %w", p, err)
	}
	return class, nil
}

// SetTrafficClass sets [Port.TrafficClass], whichever network namespace has the device.
func (p Port) SetTrafficClass(class uint8) error {
	err := p.withTrafficClass(func(file string) error { return sysfs.SetAttribute(file, strconv.Itoa(int(class))) })
	if err != nil {
		return fmt.Errorf("set the traffic class of RDMA port %s to %d: %w", p, class, err)
	}
	return nil
}

func (p Port) withTrafficClass(use func(file string) error) error {
	configfs, err := sysfs.NewMount("configfs", 0)
	if err != nil {
		return err
	}
	defer configfs.Close()
	devices := configfs.Path("rdma_cm")
	// The directory is only a view of the device's settings. While it exists, the module cannot be unloaded.
	switch err := os.Mkdir(filepath.Join(devices, p.Device), 0o755); {
	case err == nil:
		defer os.Remove(filepath.Join(devices, p.Device))
	case !errors.Is(err, fs.ErrExist):
		return err
	}
	return use(filepath.Join(p.in(devices), "default_roce_tos"))
}
