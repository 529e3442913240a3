// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"context"
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
)

// Free implements [device.Extended]. It restores the configuration of a NIC that has returned to the host.
func (d *NIC) Free(ctx context.Context, cfg types.DeviceConfig) error {
	return d.freeWith(ctx, cfg, nil)
}

func (d *NIC) freeWith(ctx context.Context, cfg types.DeviceConfig, restoreLink device.RestoreLink) error {
	if d.Original == nil {
		return nil
	}
	err := ctx.Err()
	switch {
	case err != nil || !d.hasLink():
	case d.needsItsDriver():
		err = d.restoreWithDriver(ctx, restoreLink)
	default:
		err = d.restore(ctx, cfg)
	}
	if err == nil {
		_, err = device.UniqueRDMADevice(d.manager.rdmaNames, d.Addr, "", d.rdma, cfg)
	}
	if err == nil {
		err = d.Info().RestoreTrafficClass(cfg, d.Original.TrafficClass)
	}
	if err == nil {
		err = d.manager.owners.GiveUp(d.ownerKey())
	}
	if err != nil {
		return fmt.Errorf("free NIC %s: %w", d.Addr, err)
	}
	d.manager.drivers.originals.Forget(d.Addr)
	return nil
}

func (d *NIC) restore(ctx context.Context, cfg types.DeviceConfig) error {
	log := d.manager.log.With("device", d.name(), "interface", d.Original.Link.Name)
	host, link, err := d.onHost()
	if err != nil {
		return err
	}
	defer host.Close()
	if link == nil {
		log.Warn("The NIC no longer exists, so there is nothing to restore")
		return nil
	}
	own := d.Original.Own
	if own == nil {
		log.Warn("The original addresses, routes and settings of a NIC are unknown; if they are missing, reconfigure the NIC on the node")
		return nil
	}
	settings := device.SettingsToRestore(own.Settings, cfg)
	untuned, err := d.manager.linkConfigs(host).Restore(ctx, link, own.config(), settings)
	if untuned != nil && err == nil {
		log.Warn("A NIC is released without its original tuning", "error", untuned)
		_, want := settings.SplitTuning()
		d.manager.node.Leftovers.Add(tuning.Leftover{
			Manager: Type.String(), Device: d.name(), Interface: link.Attrs().Name, Want: want, Cause: untuned,
			Read: d.readSettings,
		})
	}
	return err
}

// readSettings implements [tuning.Leftover.Read].
func (d *NIC) readSettings() (nic.Settings, error) {
	if isInstalled, err := d.isInstalled(); !isInstalled && err == nil {
		return nil, tuning.ErrGone
	}
	host, link, err := d.beforeRebind().onHost() // A later claim may have rebound the driver.
	if err != nil {
		return nil, err
	}
	defer host.Close()
	if link == nil {
		return nil, nil
	}
	return host.Settings(link)
}
