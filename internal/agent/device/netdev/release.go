// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package netdev

import (
	"context"
	"errors"
	"fmt"

	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Release implements [device.Device]. It restores the configuration of a NIC that has returned to the host.
func (d *Device) Release(ctx context.Context, cfg types.DeviceConfig, _ device.ReleaseOptions) error {
	if d.Original == nil {
		return nil
	}
	err := ctx.Err()
	if err == nil && !d.rdmaOnly {
		err = d.restore(ctx)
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
	return nil
}

func (d *Device) restore(ctx context.Context) error {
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
	config, index := own.config(), link.Attrs().Index
	if err := config.RestoreSysctls(ctx, host.Conn, link, d.manager.node.NetSysctls); err != nil {
		// The kernel manages some sysctls itself, and some depend on others.
		log.Warn("Cannot restore the settings of a NIC that returned from a pod", "error", err)
	}
	if err := config.AddAddresses(host.Conn, link); err != nil {
		return err
	}
	if err := config.AddRoutes(host.Conn, index); err != nil {
		// Another interface may have taken over the routes, or the link may be down. Neither must block the release.
		log.Warn("Cannot restore the routes of a NIC that returned from a pod", "error", err)
	}
	if err := errors.Join(config.AddNeighbors(host.Conn, index), config.AddMACs(host.Conn, index)); err != nil {
		log.Warn("Cannot restore the neighbors or MAC addresses of a NIC that returned from a pod", "error", err)
	}
	return host.RestoreSettings(link, own.Settings)
}
