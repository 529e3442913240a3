// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"context"
	"errors"
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
)

// beforeRebind returns the device without its permanent MAC address. The NIC of a virtual machine may be a VF, which
// gets a new permanent address each time its driver starts.
func (d *NIC) beforeRebind() *NIC {
	next := *d
	original := *d.Original
	next.Original = &original
	original.PermMAC = ""
	return &next
}

// Rebind implements [device.Extended]. For a virtio NIC, it rebinds the driver of the PCI function, because the agent
// mounts only the PCI bus.
func (d *NIC) Rebind(ctx context.Context, opts device.RebindOptions) error {
	if opts.Checkpoint != nil {
		d = d.beforeRebind()
		if err := opts.Checkpoint(d); err != nil {
			return err
		}
	}
	if err := d.rebind(ctx, opts.Resume); err != nil {
		return fmt.Errorf("recreate the interface of NIC %s: %w", d.Addr, err)
	}
	return nil
}

func (d *NIC) rebind(ctx context.Context, resume bool) error {
	if !resume {
		if err := d.checkCanRebind(); err != nil {
			return err
		}
	}
	bound, err := d.manager.drivers.Changes.Rebind(ctx, d.manager.bus, d.Addr, d.pciDriver(), resume, nil)
	if !bound {
		return err
	}
	return d.awaitInterface(ctx)
}

// checkCanRebind returns why the NIC's driver must not be rebound now. It ignores connections, because anyone on the L2
// segment can cause a connection.
func (d *NIC) checkCanRebind() error {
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
	view, err := d.manager.quickView()
	if err != nil {
		return fmt.Errorf("read the node's own network: %w", err)
	}
	if reason := d.manager.refuse(c, link.Attrs(), view.Configured); reason != "" {
		return errors.New(reason)
	}
	return nil
}

// awaitInterface waits until the driver has created the interface and udev has named it.
func (d *NIC) awaitInterface(ctx context.Context) error {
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
	exists := func() (bool, error) {
		now, err := name()
		return now != "", err
	}
	return driverbind.AwaitInterface(ctx, d.Driver, exists, d.Original.Link.Name, name)
}
