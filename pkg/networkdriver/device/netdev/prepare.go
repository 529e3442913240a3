// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"context"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Remember implements [device.Extended].
func (d *NIC) Remember(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	if d.Original == nil { // the scan may have run before the NIC's last pod terminated
		now := *d
		now.id = d.currentIdentity()
		d = &now
	}
	err := d.manager.owners.CheckFree(d.ownerKey())
	if err == nil && cfg.KeepAddresses && (d.Original == nil || d.Original.Own == nil) {
		err = d.awaitAddress(ctx)
	}
	if err == nil && cfg.Driver != "" {
		var bound *boundNIC
		bound, err = d.snapshotForVFIO(ctx, cfg)
		if err == nil {
			return bound, nil
		}
	}
	if err == nil {
		var found *NIC
		found, err = d.snapshot(ctx, cfg)
		if err == nil {
			return found, nil
		}
	}
	return nil, fmt.Errorf("set up NIC %s: %w", d.Addr, err)
}

// Setup implements [device.Extended]. It takes ownership of the NIC, and takes it out of the host's multipath routes.
func (d *NIC) Setup(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	if err := d.Validate(cfg); err != nil {
		return nil, err
	}
	if cfg.Driver != "" {
		bound, err := d.Remember(ctx, cfg)
		if err != nil {
			return nil, err
		}
		return bound.Setup(ctx, cfg)
	}
	first, err := d.manager.owners.Take(d.ownerKey(), d.name())
	if err == nil {
		var prepared *NIC
		prepared, err = d.snapshot(ctx, cfg)
		if err == nil {
			err = prepared.removeHops()
		}
		if err == nil {
			return prepared, nil
		}
		if first {
			err = errors.Join(err, d.manager.owners.GiveUp(d.ownerKey()))
		}
	}
	return nil, fmt.Errorf("set up NIC %s: %w", d.Addr, err)
}

// snapshot returns the device with the NIC's state on the host. It changes nothing but an ambiguous RDMA name. It keeps
// an existing snapshot, because the NIC may be in a pod or may have just returned from one.
func (d *NIC) snapshot(ctx context.Context, cfg types.DeviceConfig) (*NIC, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if d.rdmaOnly {
		return d.snapshotRDMAOnly()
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
	prepared := *d
	original := Original{Link: nic.Read(link), PermMAC: host.Identify(link).PermMAC}
	if d.Original != nil {
		original = *d.Original // recorded before a reboot; the NIC has been on the host since then
	} else {
		d.manager.describe(&prepared, link)
	}
	if err := original.Link.Validate(); err != nil {
		return nil, fmt.Errorf("its interface %.64q could not be restored to its current state: %w", link.Attrs().Name, err)
	}
	own, err := d.manager.readOwn(host, link)
	if err != nil {
		return nil, err
	}
	own.Settings, err = host.Settings(link)
	if err != nil {
		return nil, err
	}
	original.Own = own
	prepared.Original = &original
	if cfg.RDMA {
		if _, err := d.manager.rdma.DeviceFiles(prepared.rdma, prepared.Addr); err != nil {
			return nil, fmt.Errorf("rdma: %w", err)
		}
	}
	prepared.rdma, err = device.UniqueRDMADevice(d.manager.rdmaNames, d.Addr, link.Attrs().Name, prepared.rdma, cfg)
	if err != nil {
		return nil, err
	}
	prepared.Original.TrafficClass, err = prepared.Info().ReadTrafficClass(cfg)
	if err != nil {
		return nil, err
	}
	return &prepared, nil
}

// snapshotRDMAOnly returns a NIC without an interface as prepared. Such a NIC has no state that a pod could change.
func (d *NIC) snapshotRDMAOnly() (*NIC, error) {
	c, err := d.manager.sysfs.card(d.Addr)
	if err != nil {
		return nil, err
	}
	if reason := refuseWithVFs(c); reason != "" {
		return nil, errors.New(reason)
	}
	if _, err := d.Exposure(types.DeviceConfig{RDMA: true}); err != nil {
		return nil, fmt.Errorf("rdma: %w", err)
	}
	prepared := *d
	prepared.Original = &Original{RDMAOnly: true}
	prepared.rdma, err = device.UniqueRDMADevice(d.manager.rdmaNames, d.Addr, "", d.rdma, types.DeviceConfig{RDMA: true})
	if err != nil {
		return nil, err
	}
	return &prepared, nil
}

// onHost returns the NIC's interface on the host, or nil if it is not there. The caller closes the host handle.
func (d *NIC) onHost() (*nic.Place, netlink.Link, error) {
	host, err := d.manager.open()
	if err != nil {
		return nil, nil, err
	}
	if !d.hasLink() {
		return host, nil, nil
	}
	link, err := host.Find(d.Link(), nil)
	if err != nil {
		host.Close()
		return nil, nil, err
	}
	return host, link, nil
}
