// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

// A PF that mirrors a VF's address does not report who has set an entry. If the entry has the interface's address, it
// is either a copy or an address that an administrator has fixed. Only a request for another address could tell them
// apart, and that can stall the node (see [nicdriver.IsPending]). The release therefore leaves such an address set.

import (
	"context"
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
)

// mayHaveFixedMAC reports whether a prepared VF was found with an entry that is either fixed or a copy.
func (d *VFDevice) mayHaveFixedMAC() bool {
	was := d.Original
	return nicdriver.MirrorsVFAddress(d.pfDriver) && was.VF.MAC != "" && was.VF.MAC == was.Link.MAC
}

// needsClearedMAC returns the value for [Original.ClearedMAC]. found is the VF's entry. An assigned address replaces
// the fixed one, and a trusted VF may take any address.
func (d *VFDevice) needsClearedMAC(cfg types.DeviceConfig, found VFSettings) bool {
	mayChangeMAC := !cfg.KeepsMAC || cfg.AllowsSpoofing() || cfg.MAC != ""
	return mayChangeMAC && d.mayHaveFixedMAC() && d.Original.AssignedMAC == "" &&
		cfg.Driver == "" && !cfg.AllocateOnly && !isTrusted(cfg, found)
}

// clearAdminMAC lets a VF choose its address. Its interface must have the original one.
func (m *Manager) clearAdminMAC(ctx context.Context, vf *virtFn, d *VFDevice) error {
	if err := m.setAdminMAC(ctx, vf, ""); err != nil || vf.pf.driver != "igb" || vf.netdev == nil {
		return err
	}
	// igb has now dropped the filter for the interface's own address, and igbvf_open does not request it. Only a change
	// of address does, and some kernels skip a change to the same address.
	l, err := m.hostLink(ctx, vf.addr)
	if err != nil {
		return err
	}
	l.MAC = randomMAC()
	_ = m.kernel.Restore(l.index, l.State) // A PF that refuses has been reset, and the VF then requests all filters again.
	l.MAC = d.Original.Link.MAC
	if err := m.kernel.Restore(l.index, l.State); err != nil {
		return fmt.Errorf("restore the MAC address of its interface %s: %w", l.Name, err)
	}
	return nil
}
