// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package rdmaname keeps the names of RDMA devices unique on the node.
//
// Since Linux 7.3, a name is unique only in its network namespace. A device that is created on the host, as at a driver
// rebind, can thus get the name of a device in a pod. configfs knows devices only by name and takes the older one, so
// the newer device's traffic class would reach the pod's device. The newer device is therefore renamed, and on older
// kernels nothing is.
package rdmaname

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// Socket finds and renames the RDMA devices of one network namespace, as [rtlink.RDMA] does.
type Socket interface {
	Find(name string) (*netlink.RdmaLink, error)
	Rename(device *netlink.RdmaLink, name string) error
	Close()
}

// Vacate renames the socket's device with that name, if there is one. The new name ends with the device's index, which
// no other device of the node has.
func Vacate(s Socket, name string) error {
	device, err := s.Find(name)
	if device == nil || err != nil {
		return err
	}
	return s.Rename(device, fmt.Sprintf("%s_%d", name, device.Attrs.Index))
}

// Host renames RDMA devices in the host's network namespace.
type Host struct {
	// Sysfs is the mount point of the node's sysfs.
	Sysfs string
	// Dial opens a socket on the host. If it is nil, that is the network namespace of this process.
	Dial func() (Socket, error)
}

// MakeUnique renames the RDMA device of a PCI device, or its Soft-RoCE device, if that is on the host and another
// device has the same name.
func (h Host) MakeUnique(pciAddr, name string, soft bool) error {
	const virtual = "devices/virtual"
	parent := filepath.Join("bus/pci/devices", pciAddr)
	if soft {
		parent = virtual
	}
	if _, err := os.Stat(filepath.Join(h.Sysfs, parent, "infiniband", name)); name == "" || err != nil {
		return nil
	}
	// Only the verbs devices show the RDMA devices of all namespaces.
	namesakes := 0
	for _, parents := range []string{"bus/pci/devices/*", virtual} {
		files, _ := filepath.Glob(filepath.Join(h.Sysfs, parents, "infiniband_verbs/*/ibdev"))
		for _, file := range files {
			if other, _ := sysfs.Attribute(file); other == name {
				namesakes++
			}
		}
	}
	if namesakes < 2 {
		return nil
	}
	s, err := h.dial()
	if err == nil {
		defer s.Close()
		err = Vacate(s, name)
	}
	if err != nil {
		return fmt.Errorf("a device in another network namespace is named %s too: %w", name, err)
	}
	return nil
}

func (h Host) dial() (Socket, error) {
	if h.Dial != nil {
		return h.Dial()
	}
	own, err := netnamespace.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer own.Close()
	return rtlink.DialRDMA(own)
}
