// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package netdev

import (
	"context"
	"errors"
	"fmt"

	"github.com/cilium/networkdriver/internal/agent/device/rescan"
	"github.com/cilium/networkdriver/internal/kernel/driverbind"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

var _ types.Renewable = (*Device)(nil)

// Spend implements [types.Renewable]. A NIC of a virtual machine may be a VF, which gets another permanent address at each start of its driver.
func (d *Device) Spend(context.Context) (types.Renewable, error) {
	spent, original := *d, *d.Original
	original.PermMAC, spent.Original = "", &original
	return &spent, nil
}

// Renew implements [types.Renewable]. Of a virtio NIC it is the PCI function's driver that is bound anew: the agent has no other bus mounted.
func (d *Device) Renew(ctx context.Context, begun bool) error {
	if err := d.renew(ctx, begun); err != nil {
		return fmt.Errorf("make the interface of NIC %s anew: %w", d.Addr, err)
	}
	return nil
}

func (d *Device) renew(ctx context.Context, begun bool) error {
	if !begun {
		if err := d.checkRenewable(); err != nil {
			return err
		}
	}
	driver := d.Driver
	if d.Vendor == virtioVendor {
		driver = virtioDriver
	}
	var bound bool
	err := d.manager.changes.Do(ctx, d.Addr, func() (err error) {
		bound, err = d.manager.bus.Renew(d.Addr, driver, begun)
		return err
	})
	if err != nil || !bound {
		return err
	}
	return d.awaitInterface(ctx)
}

// checkRenewable says why the NIC has to keep its driver for now. Connections do not count: anybody on its wire can make one.
func (d *Device) checkRenewable() error {
	host, link, err := d.onHost()
	if err != nil {
		return err
	}
	defer host.Close()
	if link == nil {
		return nil
	}
	c, err := d.manager.sysfs.card(d.Addr)
	if err != nil {
		return fmt.Errorf("read its PCI device: %w", err)
	}
	view, err := d.manager.glance()
	if err != nil {
		return fmt.Errorf("read the node's own network: %w", err)
	}
	if reason := d.manager.refuse(c, link.Attrs(), view.Configured); reason != "" {
		return errors.New(reason)
	}
	return nil
}

// awaitInterface waits for the interface that the driver makes, and for udev to name it.
func (d *Device) awaitInterface(ctx context.Context) error {
	name := func() (string, error) {
		host, link, err := d.onHost()
		if err != nil {
			return "", err
		}
		defer host.Close()
		if link == nil {
			return "", nil
		}
		return link.Attrs().Name, nil
	}
	err := driverbind.AwaitInterface(ctx, d.Driver, func() (bool, error) {
		now, err := name()
		return now != "", err
	})
	if err != nil {
		return err
	}
	return rescan.AwaitName(ctx, d.Original.Link.Name, name)
}
