// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"fmt"

	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/kernel/ciliumbpf"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// CiliumVLANFilter returns a health condition for a subinterface in a VLAN whose parent has Cilium's program. By
// default, that program passes only the VLANs whose VLAN interfaces Cilium also manages. Other devices have no such
// condition.
func CiliumVLANFilter(prepared types.Prepared) ([]types.Fault, error) {
	l, ok := device.From(prepared.Device).(*link)
	vlan := prepared.Config.VLAN()
	if !ok || vlan == 0 || l.placement == nil {
		return nil, nil
	}
	program, err := l.kernel.vlanFilter(l.placement.Parent, vlan)
	if err != nil {
		return nil, fmt.Errorf("list the BPF programs on %s: %w", l.placement.Parent, err)
	}
	if program == "" {
		return nil, nil
	}
	return []types.Fault{{Cause: types.CauseVLANFiltered, Of: types.OfPF, Message: fmt.Sprintf(
		"Cilium's program %s on the parent %s drops the frames of VLAN %d by default: set Cilium's Helm value "+
			"bpf.vlanBypass={0}, and then the driver's agent.ciliumVLANBypass=true",
		program, l.placement.Parent, vlan)}}, nil
}

// vlanFilter returns the name of Cilium's program that filters the VLAN on the parent, or "".
func (k kernel) vlanFilter(parent string, vlan int) (string, error) {
	h, err := k.open()
	if err != nil {
		return "", err
	}
	defer h.Close()
	lower, err := h.ByName(parent)
	if err != nil || lower == nil {
		return "", err
	}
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
