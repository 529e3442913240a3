// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"context"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Detach returns the device's link to the host and restores [device.IdleState], as [nic.Place.Restore] does.
// Detach is idempotent: it does not change a link that is already on the host in the right state. It deletes the link of
// a [device.Deferred] device instead.
//
// Detach looks for the link in the namespace at netnsPath first, and then everywhere else ([nic.Place.Fetch]). The path
// may be empty or no longer exist. Detach succeeds if the link no longer exists, and returns [ErrUnreachable] if the
// link exists but cannot be found.
//
// It is not an error if another link on the host has taken the name or an alternative name, because the pod cannot fix
// that. The link gets a temporary name such as netdrv0 and a warning is logged. [Mover.Repair] or a later Detach
// renames the link when its name is free.
func (m *Mover) Detach(ctx context.Context, netnsPath string, dev types.Device) error {
	if dev.Link().IsZero() && device.InfoOf(dev).RDMADevice().Name == "" {
		return nil
	}
	if err := m.detach(ctx, netnsPath, dev); err != nil {
		return fmt.Errorf("detach device %s: %w", dev.IfName(), err)
	}
	return nil
}

func (m *Mover) detach(ctx context.Context, netnsPath string, dev types.Device) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	host, err := m.OpenHost()
	if err != nil {
		return err
	}
	defer host.Close()
	want := device.IdleState(dev)
	if want.Name == "" {
		want.Name = dev.KernelIfName()
	}
	to := m.targetFor(dev.IfName(), dev.Link(), want)
	if device.Deferred(dev) != nil {
		return m.deleteDeferred(ctx, host, netnsPath, to)
	}
	if !to.id.IsZero() {
		if err := m.removeSoftRDMA(host, netnsPath, dev); err != nil {
			return err
		}
		crashpoint.Here(crashpoint.DetachBefore)
		link, err := host.Fetch(ctx, nic.Search{ID: to.id, Want: to.want, Named: []string{netnsPath}})
		crashpoint.Here(crashpoint.DetachMoved)
		if err != nil || link == nil {
			return err
		}
		// A CNI plugin may return a link that is already up. That link would lose its routes if it went down.
		to.want.Up = to.want.Up || dev.HostState().Up && nic.Read(link).Up
		err = m.restore(host, link, to)
		crashpoint.Here(crashpoint.DetachRestored)
		if err != nil {
			return err
		}
	}
	if device.InfoOf(dev).RDMADevice().Name == "" {
		return nil
	}
	pod, err := m.openPod(netnsPath, host.NS.ID)
	switch {
	case err == nil:
		defer pod.Close()
	case !errors.Is(err, netnamespace.ErrNone) && !errors.Is(err, ErrHostNamespace):
		return err
	}
	return m.returnRDMA(host, pod, dev, to)
}

// RemoveRules removes the routing rules that the device's link left behind in a pod's network namespace, and its bond
// and VRF if it was their last port. It is not an error if the path is empty or the namespace no longer exists.
func (m *Mover) RemoveRules(netnsPath string, dev types.Device, config types.DeviceConfig) error {
	if netnsPath == "" || dev.Link().IsZero() {
		return nil
	}
	err := m.WithPod(netnsPath, func(host, pod *nic.Place) error { return m.removeLeftovers(host, pod, dev, config) })
	if isAny(err, netnamespace.ErrNone, ErrHostNamespace) {
		return nil
	}
	return err
}

func (m *Mover) removeLeftovers(host, pod *nic.Place, dev types.Device, config types.DeviceConfig) error {
	return errors.Join(m.removeOwnLeftovers(pod, dev, config), m.router.KeepPrimary(host, pod, dev.Link().Kind, 0))
}

func (m *Mover) removeOwnLeftovers(pod *nic.Place, dev types.Device, config types.DeviceConfig) error {
	if name := config.BondName(); name != "" {
		if err := m.removeUnusedMaster(pod, "bond", name); err != nil {
			return err
		}
		if bond, err := pod.ByName(name); err != nil || bond != nil {
			return err // the other members still need the rules
		}
	}
	return errors.Join(
		m.removeUnusedMaster(pod, "vrf", config.LinkSettings().VRF.Name),
		routing.RemoveRules(pod, dev, config))
}

// restore restores the original state of a link on the host.
func (m *Mover) restore(host *nic.Place, link netlink.Link, to restoreTarget) error {
	taken, err := host.Restore(link, to.want)
	if err != nil {
		return err
	}
	m.trackTakenNames(to, taken)
	return nil
}
