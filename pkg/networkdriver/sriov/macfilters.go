// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

// A packet socket can add any MAC address to its interface (PACKET_ADD_MEMBERSHIP), and the VF's driver then asks the PF
// for that address's frames. The PFs that mirror a VF's address refuse this once they have set that address themselves,
// unless the VF is trusted. This file calls that a pin. See igb_set_vf_mac_filter, ixgbe_set_vf_macvlan_msg,
// i40e_check_vf_permission, ice_can_vf_change_mac and bnxt_vf_validate_set_mac. mlx5 checks neither the address nor
// trust (esw_add_uc_addr).

import (
	"cmp"
	"context"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	"github.com/cilium/networkdriver/pkg/problem"
)

// needsPin reports whether the claim is to pin the address of a VF whose interface has just been read.
func needsPin(vf *virtFn, d *VFDevice, cfg types.DeviceConfig, found VFSettings) bool {
	return cfg.KeepsMAC && vf.pf.mirrorsMAC() && !isTrusted(cfg, found) && d.ownsFilters(cfg)
}

// isTrusted reports whether the VF is trusted while the claim has it.
func isTrusted(cfg types.DeviceConfig, found VFSettings) bool {
	return ptr.Deref(cmp.Or(cfg.Rights().Trust, found.Rights.Trust), false)
}

// ownsFilters reports whether a pod's interface decides which frames the VF gets, although the administrator has not
// chosen that. In switchdev mode, the switch behind the representor decides.
func (d *VFDevice) ownsFilters(cfg types.DeviceConfig) bool {
	return d.hasLink() && !d.infiniBand && d.representor == "" && cfg.Driver == "" && !cfg.AllocateOnly &&
		!cfg.AllowsSpoofing() && !ptr.Deref(cfg.Rights().Trust, false)
}

// onlyPinsMAC reports whether the PF assigns to a prepared VF the address that its interface had anyway, which needs no
// driver rebind.
func (d *VFDevice) onlyPinsMAC() bool {
	o := d.Original
	return o.AssignedMAC != "" && o.AssignedMAC == o.Link.MAC && !o.Rebound && nicdriver.MirrorsVFAddress(d.pfDriver)
}

// unpinMAC restores the entry's address after a pin.
func (m *Manager) unpinMAC(ctx context.Context, vf *virtFn, d *VFDevice) error {
	mac, changed, err := m.macBeforeRebind(ctx, vf, d)
	switch {
	case err != nil || !changed:
		return err
	case mac == "":
		return m.clearAdminMAC(ctx, vf, d)
	}
	return m.setAdminMAC(ctx, vf, mac)
}

// Overhears returns how a pod with NET_RAW can get other hosts' frames through the prepared VF, and the fix. It returns
// "" if the pod cannot, or if its network allows that. It makes no system call.
func (d *VFDevice) Overhears(cfg types.DeviceConfig) string {
	const open = "with NET_RAW, the pod can receive the frames for other MAC addresses in its VLAN"
	switch {
	case d.Original == nil || !d.ownsFilters(cfg):
		return ""
	case !nicdriver.MirrorsVFAddress(d.pfDriver):
		return problem.Sprintf("%s, because the agent cannot make the PF's driver %s refuse a VF's MAC filters",
			open, d.pfDriver).Fix("drop NET_RAW, or give each tenant its own VLAN")
	case d.Original.staysTrusted:
		return problem.Sprintf("%s, because the VF was already trusted", open).
			Fix("drop NET_RAW, or recreate the pod with a VF that is not trusted")
	case d.Original.AssignedMAC == "":
		return problem.Sprintf("%s, because the PF has not fixed the VF's address", open).
			Fix("drop NET_RAW, or recreate the pod with a VF that is not trusted")
	}
	return ""
}
