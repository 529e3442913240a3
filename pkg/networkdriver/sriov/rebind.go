// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// beforeRebind returns the device with the interface's current addresses. A CNI plugin may have restored them, and the
// next pod must get them too.
func (d *VFDevice) beforeRebind(ctx context.Context) (*VFDevice, error) {
	next := *d
	original := *d.Original
	l, err := d.manager.hostLink(ctx, d.Addr)
	if err == nil {
		original.Addresses, err = d.manager.kernel.Addressing(l.index)
	}
	if err != nil {
		return nil, fmt.Errorf("read the addresses of VF %s: %w", d.Addr, err)
	}
	next.Original = &original
	return &next, nil
}

// Rebind implements [device.Extended]. The VF stays in its VLAN for as long as its old interface exists.
func (d *VFDevice) Rebind(ctx context.Context, opts device.RebindOptions) (err error) {
	if opts.Checkpoint != nil {
		d, err = d.beforeRebind(ctx)
		if err != nil {
			return err
		}
		if err := opts.Checkpoint(d); err != nil {
			return err
		}
	}
	if err := d.manager.rebind(ctx, d, opts); err != nil {
		return fmt.Errorf("recreate the interface of VF %s: %w", d.Addr, err)
	}
	return nil
}

func (m *Manager) rebind(ctx context.Context, d *VFDevice, opts device.RebindOptions) error {
	if !opts.Resume {
		if err := m.checkCanRebind(d); err != nil {
			return err
		}
	}
	m.drivers.originals.Keep(d.Addr, d)
	bound, err := m.binder().Changes.Rebind(ctx, m.sysfs.bus(), d.Addr, d.Driver, opts.Resume, func() {
		// The rebind goes on after its caller has stopped waiting for a slow unbind.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		d.leaveVLANUnbound(ctx, opts.Releasing)
	})
	if !bound || nic.IsUserspaceDriver(d.Driver) {
		return err
	}
	return m.awaitInterface(ctx, d)
}

// checkCanRebind returns why the VF's driver must not be rebound now.
func (m *Manager) checkCanRebind(d *VFDevice) error {
	vf, err := m.sysfs.virtFnOf(d)
	if err != nil {
		return err
	}
	if vf.pf.ifName != "" && !vf.pf.infiniBand {
		pf, err := m.kernel.PortState(vf.pf.ifIndex)
		if err != nil {
			return fmt.Errorf("inspect PF %s: %w", vf.pf.ifName, err)
		}
		if !pf.Up { // the VF's driver would get no answer from the PF, and no MAC address
			return problem.Errorf("its physical function %s is down", vf.pf.ifName).
				Fix("on the node, run: ip link set %s up", vf.pf.ifName)
		}
	}
	view, err := m.hostNetwork()
	if err != nil {
		return fmt.Errorf("read the node's own network: %w", err)
	}
	if dev := vf.netdev; dev != nil && view.Configured(dev.index) != "" {
		return fmt.Errorf("its interface %s is part of the node's own network: it %s", dev.name, view.Configured(dev.index))
	}
	return nil
}
