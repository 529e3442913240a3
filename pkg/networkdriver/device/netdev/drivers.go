// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/vfio"
)

// drivers tracks the driver changes of the node's NICs. Successive managers share one.
type drivers struct {
	*vfio.NodeState
	originals vfio.Originals[NIC]
}

func newDrivers(bindings *vfio.NodeState) *drivers {
	return &drivers{NodeState: cmp.Or(bindings, &vfio.NodeState{})}
}

func (m *Manager) binder() vfio.Binder {
	return vfio.Binder{NodeState: m.drivers.NodeState, Bus: m.bus, Log: m.log, Noun: "NIC"}
}

// pciDriver returns the original driver of the PCI function. A virtio NIC's interface has another driver.
func (d *NIC) pciDriver() string {
	if d.Vendor == virtioVendor {
		return virtioDriver
	}
	return d.Driver
}

// needsItsDriver reports whether the agent or a privileged pod has unbound a prepared NIC's kernel driver.
func (d *NIC) needsItsDriver() bool {
	return d.manager.drivers.originals.Of(d.Addr) != nil ||
		(d.Original.Own != nil && d.manager.binder().HasLost(d.Addr, d.pciDriver()))
}

// forNewInterface is [device.Info.ForNewInterface].
func (d *NIC) forNewInterface() device.Extended {
	if d.Original == nil || d.Original.PermMAC == "" || !d.needsItsDriver() {
		return nil
	}
	if isInstalled, _ := d.isInstalled(); !isInstalled { // Free reports the error.
		return nil
	}
	return d.beforeRebind()
}

// isInstalled reports whether the PCI address still has a card of the same model.
func (d *NIC) isInstalled() (bool, error) {
	now, err := d.manager.sysfs.function(d.Addr)
	if errors.Is(err, fs.ErrNotExist) { // The NIC is gone, unless sysfs is.
		_, err = os.Stat(filepath.Dir(d.manager.sysfs.dir(d.Addr)))
	}
	return err == nil && now.vendor == d.Vendor && now.deviceID == d.DeviceID, err
}

// restoreWithDriver binds the original driver again, and gives the new interface the state of the old one.
func (d *NIC) restoreWithDriver(ctx context.Context, restoreLink device.RestoreLink) error {
	if isInstalled, err := d.isInstalled(); !isInstalled {
		return err
	}
	m := d.manager
	d = d.beforeRebind()
	m.drivers.originals.Keep(d.Addr, d)
	if err := m.binder().Restore(ctx, d.Addr, d.pciDriver(), nil); err != nil {
		return fmt.Errorf("bind the driver %s back: %w", d.pciDriver(), err)
	}
	err := d.awaitInterface(ctx)
	if err == nil && restoreLink != nil {
		err = restoreLink(d)
	}
	if err != nil {
		return err
	}
	return d.restore(ctx, types.DeviceConfig{}) // The new interface has lost every setting.
}
