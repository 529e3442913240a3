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

// Spend implements [types.Renewable]. A CNI plugin may have given the interface addresses back, which the next pod is to have.
func (d *Device) Spend(ctx context.Context) (types.Renewable, error) {
	spent, original := *d, *d.Original
	l, err := d.manager.hostLink(ctx, d.Addr)
	if err == nil {
		original.Addresses, err = d.manager.kernel.Addressing(l.index)
	}
	if err != nil {
		return nil, fmt.Errorf("read the addresses of VF %s: %w", d.Addr, err)
	}
	spent.Original = &original
	return &spent, nil
}

// Renew implements [types.Renewable]. The PF keeps the VF in its VLAN meanwhile.
func (d *Device) Renew(ctx context.Context, begun bool) error {
	if err := d.manager.renew(ctx, d, begun); err != nil {
		return fmt.Errorf("make the interface of VF %s anew: %w", d.Addr, err)
	}
	return nil
}

func (m *Manager) renew(ctx context.Context, d *Device, begun bool) error {
	if !begun {
		if err := m.checkRenewable(d); err != nil {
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

// checkRenewable says why the VF has to keep its driver for now.
func (m *Manager) checkRenewable(d *Device) error {
	vf, err := m.sysfs.virtFnOf(d)
	if err != nil {
		return err
	}
	if vf.pf.ifName != "" {
		pf, err := m.kernel.PortState(vf.pf.ifIndex)
		if err != nil {
			return fmt.Errorf("look at PF %s: %w", vf.pf.ifName, err)
		}
		if !pf.Up { // the VF's driver would get no answer, and no address
			return fmt.Errorf("its physical function %s is down: ip link set %[1]s up", vf.pf.ifName)
		}
	}
	nodeIPs, _ := m.nodeIPs()
	view, err := m.kernel.HostNetwork(nodeIPs)
	if err != nil {
		return fmt.Errorf("read the node's own network: %w", err)
	}
	if dev := vf.netdev; dev != nil && view.Configured(dev.index) != "" {
		return fmt.Errorf("its interface %s is part of the node's own network: it %s", dev.name, view.Configured(dev.index))
	}
	return nil
}
