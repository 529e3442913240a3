// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package vfio

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// bridgeClass is the PCI class prefix of bridges, which an IOMMU group may contain in addition to its devices.
	bridgeClass = "0x06"
	// stubDriver is a placeholder driver that keeps a device unused.
	stubDriver = "pci-stub"
)

// Group returns the number of the function's IOMMU group, or nil if it has none.
func (b Binder) Group(addr string) (*int64, error) {
	target, err := os.Readlink(b.path(addr, "iommu_group"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var number int64
	if err == nil {
		number, err = strconv.ParseInt(filepath.Base(target), 10, 32)
	}
	if err != nil {
		return nil, fmt.Errorf("read the IOMMU group of %s: %w", addr, err)
	}
	return &number, nil
}

// checkIsolated returns why a userspace driver must not get the function. Such a driver would also get every other
// device in the IOMMU group and, without an IOMMU, access to all of the node's memory.
func (b Binder) checkIsolated(addr string) error {
	group, err := b.Group(addr)
	if err != nil {
		return err
	}
	if group == nil || b.isInvented(*group) {
		return problem.Errorf("the node has no active IOMMU, so a userspace driver could access all memory").
			Fix("turn it on in the firmware's setup (VT-d, AMD-Vi) or in the hypervisor, and boot with intel_iommu=on " +
				"where that is needed")
	}
	others, err := b.groupOthers(addr, *group)
	if err != nil {
		return err
	}
	if len(others) > 0 {
		return problem.Errorf("its IOMMU group %d also has %s, which the pod would get as well",
			*group, strings.Join(others, ", ")).
			Fix("put the NIC into a slot whose root port has ACS, or bind the unused devices to %s", stubDriver)
	}
	return nil
}

// isInvented reports whether VFIO's no-IOMMU mode has created the group. The name of the group's device file then has a
// prefix (vfio_create_group).
func (b Binder) isInvented(group int64) bool {
	_, err := os.Lstat(filepath.Join(b.Bus.Root, groupsDir, fmt.Sprint("noiommu-", group)))
	return !errors.Is(err, fs.ErrNotExist)
}

// groupCandidates returns the PCI devices that may be in the function's IOMMU group. The agent does not mount the host's
// list of groups, but the container's own sysfs has the same list. If that is unavailable, every PCI device is a
// candidate.
func (b Binder) groupCandidates(addr string, group int64) ([]fs.DirEntry, error) {
	members, _ := os.ReadDir(fmt.Sprintf("/sys/kernel/iommu_groups/%d/devices", group))
	if slices.ContainsFunc(members, func(e fs.DirEntry) bool { return e.Name() == addr }) {
		return members, nil
	}
	return os.ReadDir(filepath.Dir(b.path(addr, "")))
}

// groupOthers describes the other devices in the IOMMU group that may be in use. It ignores bridges, and devices with
// no driver or with pci-stub.
func (b Binder) groupOthers(addr string, group int64) (others []string, _ error) {
	candidates, err := b.groupCandidates(addr, group)
	if err != nil {
		return nil, fmt.Errorf("list PCI devices: %w", err)
	}
	for _, candidate := range candidates {
		other := candidate.Name()
		number, err := b.Group(other)
		if err != nil {
			return nil, err
		}
		if other == addr || number == nil || *number != group {
			continue
		}
		driver, err := b.Bus.Driver(other)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", other, err)
		}
		class, err := sysfs.Attribute(b.path(other, "class"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("read the class of %s: %w", other, err)
		}
		if driver != "" && driver != stubDriver && !strings.HasPrefix(class, bridgeClass) {
			others = append(others, fmt.Sprintf("%s (%s)", other, driver))
		}
	}
	return others, nil
}
