// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"fmt"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
)

// Tune applies the network's tuning to a device on the host, and returns the values that the card has not kept.
// [Mover.Attach] does so too, for a link that was recreated or restored since, but a card can take seconds to change
// its queues, and the runtime waits for the attach.
func (m *Mover) Tune(dev types.Device, config types.DeviceConfig) ([]tuning.Deviation, error) {
	host, err := m.OpenHost()
	if err != nil {
		return nil, err
	}
	defer host.Close()
	m.deviations.Delete(dev.IfName())
	link, err := host.Find(dev.Link(), nil)
	if link == nil || err != nil {
		return nil, err
	}
	return m.tune(host, link, dev, config)
}

// tune runs before the move, because the agent's sysfs shows only the host's links.
func (m *Mover) tune(
	host tuning.Host, link netlink.Link, dev types.Device, config types.DeviceConfig,
) ([]tuning.Deviation, error) {
	if !config.IsTuned() {
		return nil, nil
	}
	stored, _ := m.deviations.Load(dev.IfName())
	known, _ := stored.([]tuning.Deviation)
	deviations, err := tuning.Apply(host, link, config.LinkSettings().Tuning, known)
	if err != nil {
		return nil, routing.PodConflict(fmt.Errorf("network %s: %w", config.Network, err))
	}
	m.deviations.Store(dev.IfName(), deviations)
	return deviations, nil
}
