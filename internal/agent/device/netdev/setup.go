// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package netdev

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/internal/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Remember implements [types.Rememberer].
func (d *Device) Remember(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	if d.Original == nil { // discovery may be from before its last pod has ended
		now := *d
		now.id = d.present()
		d = &now
	}
	err := d.manager.owners.CheckFree(d.NIC())
	if err == nil {
		var found *Device
		if found, err = d.remember(ctx, cfg); err == nil {
			return found, nil
		}
	}
	return nil, fmt.Errorf("set up NIC %s: %w", d.Addr, err)
}

// Setup implements [types.Device]: it makes the driver the NIC's owner on the node. There is nothing to change before the NIC moves.
func (d *Device) Setup(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	if err := d.Validate(cfg); err != nil {
		return nil, err
	}
	first, err := d.manager.owners.Take(d.NIC(), d.IfName())
	if err == nil {
		var prepared *Device
		if prepared, err = d.remember(ctx, cfg); err == nil {
			return prepared, nil
		}
		if first {
			err = errors.Join(err, d.manager.owners.GiveUp(d.NIC()))
		}
	}
	return nil, fmt.Errorf("set up NIC %s: %w", d.Addr, err)
}

// remember returns the device with what its NIC is like on the host, and changes nothing. What it knows already it keeps: the NIC may be in
// a pod, or be back from one.
func (d *Device) remember(ctx context.Context, cfg types.DeviceConfig) (*Device, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	known := d.Original != nil && d.Original.Own != nil
	host, link, err := d.onHost()
	if err != nil {
		return nil, err
	}
	defer host.Close()
	if link == nil && !known {
		return nil, errors.New("its interface is not in the host's network namespace")
	}
	if link != nil {
		err = d.refuse(link, d.manager.view)
	}
	if err != nil || known {
		return d, err
	}
	if err := host.CheckUnshared(ctx, link, netnamespace.Reachable); err != nil {
		return nil, err
	}
	prepared, original := *d, Original{Link: nic.Read(link), PermMAC: host.Identify(link).PermMAC}
	if d.Original != nil {
		original = *d.Original // of an earlier boot: the NIC has been on the host since
	} else {
		d.manager.describe(&prepared, link)
	}
	if err := original.Link.Validate(); err != nil {
		return nil, fmt.Errorf("its interface %.64q cannot be given back as it is: %w", link.Attrs().Name, err)
	}
	own := &Own{}
	if own.Addressing, err = host.Addressing(link.Attrs().Index); err != nil {
		return nil, err
	}
	if own.Settings, err = host.Settings(link); err != nil {
		return nil, err
	}
	if own.Sysctls, err = readSysctls(d.manager.node.NetSysctls, link.Attrs().Name); err != nil {
		return nil, err
	}
	original.Own = own
	prepared.Original = &original
	if cfg.RDMA {
		if _, err := d.manager.rdma.Nodes(prepared.rdma, prepared.Addr); err != nil {
			return nil, fmt.Errorf("rdma: %w", err)
		}
	}
	return &prepared, nil
}

// Check implements [types.Checker]. A NIC that is on the host, as before its pod's sandbox starts and between two of them, may have come to be
// needed there.
func (m *Manager) Check(ctx context.Context, devices []types.Prepared) []error {
	errs := make([]error, len(devices))
	view := sync.OnceValues(m.glance) // a pod may have eight rails, and the runtime waits
	for i, p := range devices {
		if d, ok := p.Device.(*Device); ok {
			errs[i] = d.checkFree(ctx, view)
		}
	}
	return errs
}

func (d *Device) checkFree(ctx context.Context, view func() (*hostnet.View, error)) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	host, link, err := d.onHost()
	if err != nil {
		return err
	}
	defer host.Close()
	if link == nil {
		return nil
	}
	return d.refuse(link, view)
}

// onHost returns the NIC's link on the host, nil if it is not there. The caller closes the host.
func (d *Device) onHost() (*nic.Place, netlink.Link, error) {
	host, err := d.manager.open()
	if err != nil {
		return nil, nil, err
	}
	link, err := host.Find(d.Link(), nil)
	if err != nil {
		host.Close()
		return nil, nil, err
	}
	return host, link, nil
}

func (m *Manager) view() (*hostnet.View, error) {
	_, view, err := m.look(m.nodeIPs())
	return view, err
}

// glance is a view by default routes, the node's addresses and upper devices alone. A busy node takes longer to list its connections than
// the runtime waits, and Prepare has just done that.
func (m *Manager) glance() (*hostnet.View, error) {
	host, err := m.open()
	if err != nil {
		return nil, err
	}
	defer host.Close()
	return hostnet.Scan(hostnet.Kernel{Conn: host.Conn}, m.nodeIPs())
}

// refuse checks again what discovery checked, since the node may need the NIC by now.
func (d *Device) refuse(link netlink.Link, look func() (*hostnet.View, error)) error {
	c, err := d.manager.sysfs.card(d.Addr)
	if err != nil {
		return err
	}
	view, err := look()
	if err != nil {
		return fmt.Errorf("read the node's own network: %w", err)
	}
	attrs := link.Attrs()
	if reason := d.manager.refuse(c, attrs, view.Need); reason != "" {
		return errors.New(reason)
	}
	if reason := view.Reason(attrs.Index); reason != "" && !d.PolicyRouted {
		return fmt.Errorf("its interface %s is part of the node's own network: it %s", attrs.Name, reason)
	}
	return nil
}

// Free implements [types.Device]: the NIC, which is home, gets back the addresses, routes and settings that it had.
func (d *Device) Free(ctx context.Context, _ types.DeviceConfig) error {
	if d.Original == nil {
		return nil
	}
	err := ctx.Err()
	if err == nil {
		err = d.putBack()
	}
	if err == nil {
		err = d.manager.owners.GiveUp(d.NIC())
	}
	if err != nil {
		return fmt.Errorf("free NIC %s: %w", d.Addr, err)
	}
	return nil
}

func (d *Device) putBack() error {
	log := d.manager.log.With("device", d.IfName(), "interface", d.Original.Link.Name)
	host, link, err := d.onHost()
	if err != nil {
		return err
	}
	defer host.Close()
	if link == nil {
		log.Warn("Nothing to restore of a NIC that is gone")
		return nil
	}
	own := d.Original.Own
	if own == nil {
		log.Warn("It is not known which addresses, routes and settings a NIC had before its claim; if it lacks them, have the node configure it anew")
		return nil
	}
	if err := own.Sysctls.write(d.manager.node.NetSysctls, link.Attrs().Name); err != nil {
		// Some are the kernel's to set, or depend on others.
		log.Warn("Settings of a NIC that is back from a pod could not be set again", "error", err)
	}
	index := link.Attrs().Index
	if err := host.RestoreAddresses(index, own.ForRestore(), own.Age()); err != nil {
		return err
	}
	if err := host.RestoreRoutes(index, own.Routes); err != nil {
		// Another interface may have got them, or the NIC lost its link: that must not keep it from everyone.
		log.Warn("Routes of a NIC that is back from a pod could not be set again", "error", err)
	}
	return host.PutBack(link, own.Settings)
}
