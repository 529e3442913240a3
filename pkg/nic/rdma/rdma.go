// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package rdma finds the RDMA device (InfiniBand, RoCE, iWARP) of a network interface and the device files through
// which programs open it. It also moves the device along with its interface between network namespaces.
//
// The kernel does not move a NIC's RDMA device when the interface moves. In shared mode, which is the default, every
// namespace sees the device. In exclusive mode (rdma-system(8)), only the namespace that contains the device can open
// it, so it must be moved too. The kernel returns the device to the initial namespace when the device's namespace is
// destroyed. A Soft-RoCE device, which is emulated on top of an interface, is destroyed when the interface moves and
// must be recreated.
package rdma

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/problem"
)

// IBDevice is an RDMA device, which the kernel calls an ib_device also on Ethernet. The zero value means no device.
type IBDevice struct {
	// Name is the kernel's name for the device, such as mlx5_3.
	Name string `json:"name"`
	// Soft is true for Soft-RoCE.
	Soft bool `json:"soft,omitempty"`
}

// The results of [Mode].
const (
	ModeShared    = "shared"
	ModeExclusive = "exclusive"
)

// nameFormat matches the device names that drivers and udev assign.
var nameFormat = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)

// Check returns an error if the device's name is invalid.
func (d IBDevice) Check() error {
	if !nameFormat.MatchString(d.Name) {
		return fmt.Errorf("%.64q is not the name of an RDMA device such as mlx5_3", d.Name)
	}
	return nil
}

const (
	verbsClass      = "infiniband_verbs"
	managementClass = "infiniband_mad"
	virtual         = "devices/virtual"
)

// Sysfs is the mount point of the node's sysfs. Only its directories devices and bus/pci are needed.
type Sysfs string

func (s Sysfs) path(elem ...string) string {
	return filepath.Join(append([]string{string(s)}, elem...)...)
}

// Of returns the RDMA device of a PCI device, or else the Soft-RoCE device on its interface. ifName may be empty.
func (s Sysfs) Of(pciAddr, ifName string) (IBDevice, error) {
	names, err := s.hardware(pciAddr)
	switch {
	case err != nil:
		return IBDevice{}, err
	case len(names) > 1:
		return IBDevice{}, fmt.Errorf("the RDMA devices %s all belong to %s, so the one to use is ambiguous",
			strings.Join(names, ", "), pciAddr)
	case len(names) == 1:
		return IBDevice{Name: names[0]}, nil
	case ifName == "":
		return IBDevice{}, nil
	}
	soft, err := entries(s.path(virtual, "infiniband"))
	if err != nil {
		return IBDevice{}, err
	}
	for _, name := range soft {
		if parent, err := read(s.path(virtual, "infiniband", name, "parent")); err == nil && parent == ifName {
			return IBDevice{Name: name, Soft: true}, nil
		}
	}
	return IBDevice{}, nil
}

// hardware lists the RDMA devices of a PCI device. A device in another network namespace is visible only through its
// verbs device.
func (s Sysfs) hardware(pciAddr string) ([]string, error) {
	base := s.base(IBDevice{}, pciAddr)
	names, err := entries(filepath.Join(base, "infiniband"))
	if err != nil {
		return nil, err
	}
	verbs, err := entries(filepath.Join(base, verbsClass))
	for _, v := range verbs {
		if name, err := read(filepath.Join(base, verbsClass, v, "ibdev")); err == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// base returns the directory that contains the class directories of a device.
func (s Sysfs) base(d IBDevice, pciAddr string) string {
	if d.Soft {
		return s.path(virtual)
	}
	return s.path("bus/pci/devices", pciAddr)
}

// DeviceFiles returns the device files of a PCI device's RDMA device: the verbs file, the files for management
// datagrams if the kernel has them, and the connection manager's file, which all devices share. Their numbers can
// change after a move.
func (s Sysfs) DeviceFiles(d IBDevice, pciAddr string) ([]string, error) {
	files, err := s.filesIn(d, pciAddr, verbsClass)
	switch {
	case err != nil:
		return nil, err
	case len(files) == 0:
		return nil, problem.Unsupported(fmt.Errorf("RDMA device %s has no device node for verbs: "+
			"load the module ib_uverbs (modprobe ib_uverbs), and configure the node to load it at boot", d.Name))
	}
	if _, err := os.Stat(s.path(virtual, "misc/rdma_cm")); err != nil {
		return nil, problem.Unsupported(fmt.Errorf("the node has no connection manager for RDMA: "+
			"load the module rdma_ucm (modprobe rdma_ucm), and configure the node to load it at boot: %w", err))
	}
	management, err := s.filesIn(d, pciAddr, managementClass)
	return append(append(files, management...), "/dev/infiniband/rdma_cm"), err
}

// filesIn returns the device files of one class. It omits the issm files, through which a process could announce itself
// as a subnet manager.
func (s Sysfs) filesIn(d IBDevice, pciAddr, class string) (files []string, err error) {
	dir := filepath.Join(s.base(d, pciAddr), class)
	names, err := entries(dir)
	for _, name := range names {
		of, err := read(filepath.Join(dir, name, "ibdev"))
		if err == nil && of == d.Name && !strings.HasPrefix(name, "issm") {
			files = append(files, "/dev/infiniband/"+name)
		}
	}
	return files, err
}

// entries lists a directory. A missing directory counts as empty.
func entries(dir string) (names []string, err error) {
	found, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("look for RDMA devices: %w", err)
	}
	for _, e := range found {
		names = append(names, e.Name())
	}
	return names, nil
}

func read(path string) (string, error) {
	content, err := os.ReadFile(path)
	return strings.TrimSpace(string(content)), err
}
