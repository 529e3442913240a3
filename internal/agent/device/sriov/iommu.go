// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/cilium/networkdriver/internal/objects/problem"
)

const (
	// bridgeClass is the PCI class prefix of bridges, which an IOMMU group may contain in addition to its devices.
	bridgeClass = "0x06"
	// stubDriver is a placeholder driver that keeps a device unused.
	stubDriver = "pci-stub"
)

// iommuGroup returns the number of the PCI device's IOMMU group, or nil if it has none.
func (s sysfs) iommuGroup(addr string) (*int64, error) {
	name, err := s.linkBase(addr, "iommu_group")
	if name == "" || err != nil {
		return nil, err
	}
	number, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return nil, fmt.Errorf("read its IOMMU group: %w", err)
	}
	return &number, nil
}

// groupCandidates returns the PCI devices that may be in the device's IOMMU group. The agent does not mount the host's
// list of groups, but the container's own sysfs has the same list. If that is unavailable, every PCI device is a
// candidate.
func (s sysfs) groupCandidates(addr string, group int64) ([]string, error) {
	members, err := os.ReadDir(fmt.Sprintf("/sys/kernel/iommu_groups/%d/devices", group))
	var addrs []string
	for _, member := range members {
		addrs = append(addrs, member.Name())
	}
	if err != nil || !slices.Contains(addrs, addr) {
		return s.pciAddrs()
	}
	return addrs, nil
}

// groupOthers describes the other devices in the IOMMU group that may be in use. It ignores bridges, and devices with
// no driver or with pci-stub.
func (s sysfs) groupOthers(addr string, group int64) ([]string, error) {
	addrs, err := s.groupCandidates(addr, group)
	if err != nil {
		return nil, err
	}
	var others []string
	for _, other := range addrs {
		if other == addr {
			continue
		}
		name, err := s.linkBase(other, "iommu_group")
		if err != nil {
			return nil, fmt.Errorf("read the IOMMU group of %s: %w", other, err)
		}
		if name != strconv.FormatInt(group, 10) {
			continue
		}
		driver, err := s.linkBase(other, "driver")
		if err != nil {
			return nil, fmt.Errorf("read the driver of %s: %w", other, err)
		}
		class, err := readTrimmed(s.path(other, "class"))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("read the class of %s: %w", other, err)
		}
		if driver == "" || driver == stubDriver || strings.HasPrefix(class, bridgeClass) {
			continue
		}
		others = append(others, fmt.Sprintf("%s (%s)", other, driver))
	}
	return others, nil
}

// checkGroup returns why a userspace driver must not get the VF. Such a driver would also get every other device in the
// IOMMU group and, without an IOMMU, access to all of the node's memory.
func (m *Manager) checkGroup(vf *virtFn) error {
	group, err := m.sysfs.iommuGroup(vf.addr)
	if err != nil {
		return err
	}
	// VFIO's no-IOMMU mode invents a group for the VF, but not for the PF.
	ofPF, err := m.sysfs.iommuGroup(vf.pf.addr)
	if err != nil {
		return err
	}
	if group == nil || ofPF == nil {
		return problem.Errorf("driver: the node has no active IOMMU, so a userspace driver could access all memory").
			Fix("turn it on in the firmware's setup (VT-d, AMD-Vi), and boot with intel_iommu=on where that is needed")
	}
	others, err := m.sysfs.groupOthers(vf.addr, *group)
	if err != nil {
		return err
	}
	if len(others) > 0 {
		return problem.Errorf("driver: its IOMMU group %d also has %s, which the pod would get as well",
			*group, strings.Join(others, ", ")).
			Fix("put the NIC into a slot whose root port has ACS, or bind the unused devices to %s", stubDriver)
	}
	return nil
}
