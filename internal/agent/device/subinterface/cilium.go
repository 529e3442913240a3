// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"fmt"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/kernel/ciliumbpf"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// CiliumVLANFilter returns a health condition for a subinterface in a VLAN whose parent has Cilium's program. By
// default, that program passes only the VLANs whose VLAN interfaces Cilium also manages. Other devices have no such
// condition.
func CiliumVLANFilter(prepared types.Prepared) ([]types.Fault, error) {
	l, ok := device.From(prepared.Device).(*link)
	if !ok || l.isPort() || l.placement == nil {
		return nil, nil
	}
	h, err := l.kernel.open()
	if err != nil {
		return nil, err
	}
	defer h.Close()
	vlan := prepared.Config.VLAN()
	lower, err := h.ByName(l.placement.Parent)
	if v, ok := lower.(*netlink.Vlan); ok && v.NetNsID < 0 { // the parent itself adds the outer tag
		vlan = v.VlanId
		lower, err = h.ByIndex(v.ParentIndex)
	}
	if lower == nil || vlan == 0 {
		return nil, err
	}
	program, err := vlanFilter(h, lower, vlan)
	if err != nil {
		return nil, fmt.Errorf("list the BPF programs on %s: %w", lower.Attrs().Name, err)
	}
	if program == "" {
		return nil, nil
	}
	return []types.Fault{{Cause: types.CauseVLANFiltered, Of: types.OfPF, Message: fmt.Sprintf(
		"Cilium's program %s on the parent %s drops the frames of VLAN %d by default: set Cilium's Helm value "+
			"bpf.vlanBypass={0}, and then the driver's agent.ciliumVLANBypass=true",
		program, lower.Attrs().Name, vlan)}}, nil
}

// vlanFilter returns the name of Cilium's program that filters the VLAN on the parent, or "".
func vlanFilter(h *rtlink.Conn, lower netlink.Link, vlan int) (string, error) {
	program, err := ciliumbpf.ProgramOn(h, lower.Attrs().Index)
	if err != nil || program == "" {
		return "", err
	}
	tagged, err := vlanOf(h, lower.Attrs().Index, vlan)
	if err != nil || tagged == nil {
		return program, err
	}
	if own, err := ciliumbpf.ProgramOn(h, tagged.Attrs().Index); err != nil || own != "" {
		return "", err
	}
	return program, nil
}
