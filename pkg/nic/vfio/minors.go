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

	"github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

// A container can open a VFIO group by its device number for as long as it runs. The code in this file stops such a
// container from reaching the device of another claim.

const (
	// minorsKey is locked in [NodeState.Changes] from the prediction of a minor number until the function has that
	// number.
	minorsKey = "minors"
	// groupsDir is the directory of sysfs that has an entry for each VFIO group's device file.
	groupsDir = "devices/virtual/vfio"
)

// Minor returns the minor number of the function's VFIO group device file. If the file does not exist yet, it predicts
// the lowest free number (vfio_group_alloc in the kernel's drivers/vfio/group.c).
func (b Binder) Minor(addr string) (int, error) {
	own, err := b.Group(addr)
	if err != nil {
		return 0, err
	}
	dir := filepath.Join(b.Bus.Root, groupsDir)
	groups, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, fmt.Errorf("list the VFIO device files: %w", err)
	}
	taken := map[int]bool{}
	for _, group := range groups {
		text, _ := sysfs.Attribute(filepath.Join(dir, group.Name(), "dev"))
		var major, minor int
		if _, err := fmt.Sscanf(text, "%d:%d", &major, &minor); err != nil {
			continue // the group is being removed
		}
		if own != nil && group.Name() == fmt.Sprint(*own) {
			return minor, nil
		}
		taken[minor] = true
	}
	minor := 0
	for taken[minor] {
		minor++
	}
	return minor, nil
}

// AddMinors records minor numbers through which the function's containers have device access.
func (n *NodeState) AddMinors(addr string, minors []int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.minors == nil {
		n.minors = map[string][]int{}
	}
	all := append(n.minors[addr], minors...)
	slices.Sort(all)
	n.minors[addr] = slices.Compact(all)
}

// DropMinors forgets those numbers, after the containers have exited.
func (n *NodeState) DropMinors(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.minors, addr)
}

// CheckMinor refuses a function that containers of another claim could open. That happens when those containers' device
// was removed or recreated, and its minor number became free.
func (b Binder) CheckMinor(addr string) error {
	minor, err := b.Minor(addr)
	if err != nil {
		return err
	}
	return b.refuseMinor(addr, minor)
}

func (b Binder) refuseMinor(addr string, minor int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for other, minors := range b.minors {
		if other != addr && slices.Contains(minors, minor) {
			return problem.Errorf(
				"driver: containers of the lost device %s still have the device file that this %s would get", other, b.Noun).
				Fix("if this persists, delete their pod")
		}
	}
	return nil
}

// withCurrentMinor adds the number of a function on vfio-pci to its earlier numbers, and records them.
func (b Binder) withCurrentMinor(addr string, minors []int) ([]int, error) {
	minor, err := b.Minor(addr)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(minors, minor) {
		if err := b.refuseMinor(addr, minor); err != nil { // another device may have taken the predicted number
			return nil, err
		}
		minors = append(slices.Clone(minors), minor)
	}
	b.AddMinors(addr, minors)
	return minors, nil
}
