// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
)

// Remember implements [device.Extended].
func (d *VFDevice) Remember(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	err := d.manager.owners.CheckFree(d.ownerKey())
	if err == nil && d.Original == nil {
		err = d.checkAvailable()
	}
	if err != nil {
		return nil, fmt.Errorf("set up VF %s: %w", d.Addr, err)
	}
	found, err := d.manager.snapshot(ctx, d, cfg)
	if err != nil {
		return nil, fmt.Errorf("set up VF %s: %w", d.Addr, err)
	}
	return found, nil
}

// snapshot returns the device with the state of its interface and its VF table entry. It changes nothing but an
// ambiguous RDMA name, and keeps an existing snapshot.
func (m *Manager) snapshot(ctx context.Context, d *VFDevice, cfg types.DeviceConfig) (*VFDevice, error) {
	if d.Original != nil {
		return d, nil
	}
	vf, err := m.findUsable(d, false)
	if err != nil {
		return nil, err
	}
	checked := newHostCheck(vf)
	if cfg.Driver != "" {
		if err := m.checkCanBind(vf, ""); err != nil {
			return nil, err
		}
	}
	prepared, err := m.snapshotLink(ctx, vf, d)
	if err != nil {
		return nil, err
	}
	prepared.PolicyRouted = d.PolicyRouted
	prepared.checked = checked
	// The driver may have changed since the scheduler allocated the device.
	if err := prepared.Validate(cfg); err != nil {
		return nil, err
	}
	if cfg.RDMA {
		if _, err := m.rdma.DeviceFiles(prepared.rdma, prepared.Addr); err != nil {
			return nil, fmt.Errorf("rdma: %w", err)
		}
	}
	prepared.rdma, err = device.UniqueRDMADevice(m.rdmaNames, prepared.Addr, prepared.KernelIfaceName, prepared.rdma, cfg)
	if err != nil {
		return nil, err
	}
	prepared.Original.TrafficClass, err = prepared.Info().ReadTrafficClass(cfg)
	if err != nil {
		return nil, err
	}
	prepared.Original.Rebound = cfg.Driver != "" && cfg.Driver != vf.driver
	if cfg.Driver == vf.driver {
		override, err := m.sysfs.bus().Override(vf.addr)
		if err != nil {
			return nil, err
		}
		prepared.Original.NoOverride = override == ""
	}
	if err := m.checkMTU(vf, cfg.MTU()); err != nil {
		return nil, err
	}
	settings, err := m.awaitEntry(ctx, vf)
	if err != nil {
		return nil, err
	}
	found := settings[vf.id]
	prepared.Original.VF = found
	prepared.Original.AssignedMAC = m.macToAssign(vf, prepared, cfg, found)
	prepared.Original.ClearedMAC = prepared.needsClearedMAC(cfg, found)
	prepared.Original.staysTrusted = prepared.Original.AssignedMAC != "" && vf.pf.mirrorsMAC() &&
		prepared.ownsFilters(cfg) && isTrusted(cfg, found)
	if prepared.unbinds() {
		if _, err := m.binder().CheckOverride(vf.addr, vf.driver); err != nil {
			return nil, err
		}
	}
	if cfg.Driver == vf.driver && !vf.pf.infiniBand {
		prepared.MAC = found.MAC
		if found.MAC == "" {
			prepared.MAC = randomMAC()
			prepared.Original.LentMAC = prepared.MAC
		}
	}
	prepared.Original.VF.Rights, err = settingsToRestore(found.Rights, cfg.Rights())
	if err != nil {
		return nil, err
	}
	if cfg.AllocateOnly {
		prepared.Original.Rights = found.Rights
	}
	if found.VLAN != 0 {
		m.log.Warn("A VF was in a VLAN before it was prepared and returns to it on release; if that VLAN is not intended, "+
			"it was left by an agent that kept no journal",
			"device", device.PCIName(vf.addr), "pf", vf.pf.ifName, "vf", vf.id, "vlan", found.VLAN)
	}
	m.warnOfSharedMAC(vf, prepared.MAC, settings)
	return prepared, nil
}

// checkMTU refuses an MTU that is larger than the PF's.
func (m *Manager) checkMTU(vf *virtFn, mtu int) error {
	if mtu == 0 {
		return nil
	}
	pf, err := m.kernel.Link(vf.pf.ifIndex)
	if err != nil {
		return fmt.Errorf("read its PF %s: %w", vf.pf.ifName, err)
	}
	if mtu > pf.MTU {
		return fmt.Errorf("mtu: %d is more than the MTU of its PF %s, %d", mtu, vf.pf.ifName, pf.MTU)
	}
	return nil
}

// snapshotLink returns the VF as a prepared device, with the state of its interface.
func (m *Manager) snapshotLink(ctx context.Context, vf *virtFn, scanned *VFDevice) (*VFDevice, error) {
	incarnation, err := m.sysfs.incarnation(vf.addr)
	if err != nil {
		return nil, err
	}
	prepared := m.deviceWith(vf, topology{scanned.PCIeRoot, scanned.NUMANode}, scanned.LinkSpeed)
	prepared.Original = &Original{Incarnation: incarnation}
	if vf.netdev == nil {
		if vf.linkMissing() {
			return nil, fmt.Errorf("its interface is not in the host's network namespace although the driver %s is bound", vf.driver)
		}
		return prepared, nil
	}
	l, err := m.kernel.Link(vf.netdev.index)
	if err != nil || l.parent != vf.addr || l.Name != scanned.KernelIfaceName {
		l, err = m.linkAfterUdev(ctx, vf.addr, scanned.KernelIfaceName)
	}
	if err != nil {
		return nil, err
	}
	if err := l.Validate(); err != nil {
		return nil, fmt.Errorf("its interface %.64q could not be restored to its current state: %w", l.Name, err)
	}
	if err := m.checkUnshared(ctx, l.index); err != nil {
		return nil, err
	}
	settings, err := m.kernel.Settings(l.index)
	if err != nil {
		return nil, err
	}
	prepared.Original.Link = l.State
	prepared.Original.PermMAC = l.permMAC
	prepared.Original.Settings = settings
	prepared.Original.ignoresRouters = m.sysctls.ignoresRouters(l.Name)
	prepared.KernelIfaceName = l.Name
	prepared.MTU = l.MTU
	prepared.MAC = l.MAC
	return prepared, nil
}

// warnOfSharedMAC logs a warning if another VF of the PF has the same MAC address, because this VF may then receive the
// other VF's frames.
func (m *Manager) warnOfSharedMAC(vf *virtFn, mac string, settings map[int]VFSettings) {
	for id, s := range settings {
		if id != vf.id && mac != "" && s.MAC == mac {
			m.log.Warn("Two VFs have the same hardware address, frames may reach the wrong one",
				"device", device.PCIName(vf.addr), "pf", vf.pf.ifName, "vf", vf.id, "otherVF", id, "mac", mac)
		}
	}
}

// linkAfterUdev reads the VF's interface after udev has named it, because Free restores the name that is read here.
func (m *Manager) linkAfterUdev(ctx context.Context, addr, knownName string) (l link, err error) {
	err = driverbind.AwaitName(ctx, knownName, func() (string, error) {
		l, err = m.hostLink(ctx, addr)
		return l.Name, err
	})
	return l, err
}

// hostLink resolves the PCI address to an interface, and confirms that the interface index still belongs to that
// address. The kernel may have reused the index between the two lookups.
func (m *Manager) hostLink(ctx context.Context, addr string) (link, error) {
	var err error
	for range linkAttempts {
		var dev *netdev
		dev, err = m.sysfs.netdev(addr)
		if err == nil && dev == nil {
			err = errors.New("its interface is not in the host's network namespace")
		}
		if err == nil {
			var l link
			l, err = m.kernel.Link(dev.index)
			if err == nil && l.parent == addr {
				return l, nil
			}
			if err == nil {
				err = fmt.Errorf("interface %d (%s) belongs to %q, not to %s", l.index, l.Name, l.parent, addr)
			}
		}
		if !concurrency.Sleep(ctx, linkDelay) {
			return link{}, errors.Join(err, ctx.Err())
		}
	}
	return link{}, err
}

// linkAttempts and linkDelay limit the search for an interface that is being renamed or moved.
const (
	linkAttempts = 5
	linkDelay    = 20 * time.Millisecond
)
