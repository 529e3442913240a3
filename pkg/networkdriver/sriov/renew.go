// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"context"
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

var _ types.Renewable = (*Device)(nil)

// Unpinned implements [types.Renewable]. A VF with one interface is known by its PCI address alone.
func (d *Device) Unpinned() types.Renewable { return d }

// Renew implements [types.Renewable]. The PF keeps the VF in its VLAN meanwhile.
func (d *Device) Renew(ctx context.Context, begun bool) error {
	if err := d.manager.renew(ctx, d, begun); err != nil {
		return fmt.Errorf("make the interface of VF %s anew: %w", d.Addr, err)
	}
	return nil
}

func (m *Manager) renew(ctx context.Context, d *Device, begun bool) error {
	if d.isSucceeded() {
		return nil // no pod has had this one
	}
	if !begun {
		dev, err := m.sysfs.netdev(d.Addr)
		if err == nil && dev != nil {
			err = m.refuseOwnNetwork(dev, d.PolicyRouted)
		}
		if err != nil {
			return err
		}
	}
	m.drivers.away(d)
	var bound bool
	err := m.drivers.changes.Do(ctx, d.Addr, func() (err error) {
		bound, err = m.sysfs.bus().Renew(d.Addr, d.Driver, begun)
		return err
	})
	if err != nil || !bound || nic.IsUserspaceDriver(d.Driver) {
		return err
	}
	return m.awaitInterface(ctx, d)
}
