// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

// A PF can accept 802.1ad for a VF and still show its VLAN as 802.1Q (bnxt_get_vf_config).

import (
	"context"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
)

// hidesProtocol reads the entry of a VF that has just got the wanted VLAN, and returns [VFDevice.HiddenVLANProtocol].
func (m *Manager) hidesProtocol(ctx context.Context, vf *virtFn, want VFSettings) (bool, error) {
	if want.VLANProto == 0 {
		return false, nil
	}
	table, err := m.awaitEntry(ctx, vf)
	now := table[vf.id]
	return now.sameTag(want) && now.VLANProto == 0, err
}

// hasHiddenProtocol reports whether the PF's VF table may show 802.1Q although the VF has its claim's 802.1ad. A journal
// entry of release 0.13.0 does not say so. A repair on such a PF would clear the VLAN of a running pod for a moment.
func (d *VFDevice) hasHiddenProtocol(pf *physFn) bool {
	return d.HiddenVLANProtocol || nicdriver.IgnoresSameVFTag(pf.driver)
}

// withProtocolOf returns the entry with the claim's protocol, if the entry has the claim's tag and shows 802.1Q.
func (s VFSettings) withProtocolOf(cfg types.DeviceConfig) VFSettings {
	if claimed := settingsFor(cfg); s.sameTag(claimed) && s.VLANProto == 0 {
		s.VLANProto = claimed.VLANProto
	}
	return s
}

// sameTag reports whether both entries have a VLAN, with the same ID and priority.
func (s VFSettings) sameTag(other VFSettings) bool {
	return s.VLAN != 0 && s.VLAN == other.VLAN && s.QoS == other.QoS
}
