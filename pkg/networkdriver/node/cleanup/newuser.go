// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cleanup

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

// checkNoNewUser names each device that the node or a program has begun to use since its pod ended. The cleanup can run
// any time later, and restoring such a device would take it from that user.
func (n *nodeCleanup) checkNoNewUser(rows []*tables.DRAAllocation) error {
	host, err := nic.OpenOwn(n.Logger, n.Sysfs)
	if err != nil {
		return err
	}
	defer host.Close()
	view, err := hostnet.Scan(hostnet.Kernel{Conn: host.Conn}, nil)
	if err != nil {
		return fmt.Errorf("read the node's own network: %w", err)
	}
	var errs []error
	for _, row := range rows {
		use, err := useOfInterface(host, view, row.PreparedDevice.Link())
		if isOpenInUserspace(n.Sysfs, row.PreparedDevice) {
			use = "a program has it open"
		}
		if use != "" {
			err = problem.Errorf("device %s has a new user: %s", row.DeviceName, use).
				Fix("end that use, or keep the device as it is and remove %s",
					filepath.Join(n.JournalDir, row.DeviceName+".json"))
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// useOfInterface says how the node uses an interface, or returns "". One that returns from a pod has no address.
func useOfInterface(host *nic.Place, view *hostnet.View, id nic.Identity) (string, error) {
	if id.IsZero() {
		return "", nil
	}
	link, err := host.Find(id, nil)
	if err != nil || link == nil {
		return "", err
	}
	attrs := link.Attrs()
	if reason := view.Configured(attrs.Index); reason != "" {
		return fmt.Sprintf("its interface %s %s", attrs.Name, reason), nil
	}
	if addr := view.AddressOf(attrs.Index); addr.IsValid() {
		return fmt.Sprintf("its interface %s has the address %s", attrs.Name, addr), nil
	}
	return "", nil
}

// isOpenInUserspace is false for a device that is gone, or that has another driver than vfio-pci.
func isOpenInUserspace(sysfs string, dev types.Device) bool {
	addr := dev.Attrs()[types.AttributeMultusDeviceID].StringValue
	if addr == nil {
		return false
	}
	dir := nicsysfs.DeviceDir(sysfs, "pci", *addr)
	driver, _ := nicsysfs.Target(filepath.Join(dir, "driver"))
	isOpen, _ := nicsysfs.IsOpen(dir)
	return isOpen && driver == v2alpha1.DriverVFIO
}
