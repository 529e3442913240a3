// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"context"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Router returns the router that gives the Mover's links their addresses, routes and rules.
func (m *Mover) Router() *routing.Router { return m.router }

// RouteDrift returns a [device.RepairableDrift] if the device's pod needs other routes through eth0, for example
// because an address has changed. It changes nothing, and returns nil for a pod that it cannot read.
func (m *Mover) RouteDrift(dev types.Device, a *types.Attachment) error {
	if a == nil || a.Moved || dev.Link().IsZero() {
		return nil
	}
	var routes routing.Status
	err := m.WithPod(a.NetNS, func(host, pod *nic.Place) (err error) {
		routes, err = m.router.CheckPrimary(host, pod, dev.Link().Kind, a.IfIndex)
		return err
	})
	if err != nil || !routes.IsOutdated {
		return nil
	}
	return m.OutdatedRoutes(dev, a)
}

// OutdatedRoutes returns the drift of a device whose pod is known to need other routes through eth0.
func (m *Mover) OutdatedRoutes(dev types.Device, a *types.Attachment) device.RepairableDrift {
	return device.RepairableDrift{
		Reason: routing.ErrRoutesOutdated.Error(), Cause: routing.ErrRoutesOutdated,
		Repair: func(context.Context) error {
			return m.WithPod(a.NetNS, func(host, pod *nic.Place) error {
				return m.router.KeepPrimary(host, pod, dev.Link().Kind, a.IfIndex)
			})
		},
	}
}
