// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"fmt"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/kernel/ciliumbpf"
	"github.com/cilium/networkdriver/internal/objects/problem"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// roundLength is longer than the health monitor takes to examine all subinterfaces, and shorter than its debounce delay.
const roundLength = time.Second

// CiliumVLANFilter returns a function that finds the health condition of a subinterface whose VLAN Cilium drops. The
// function asks the kernel once in a round for each parent and VLAN, and is not safe for concurrent use.
func CiliumVLANFilter() func(types.Prepared) ([]types.Fault, error) {
	type lower struct {
		parent string
		vlan   int
		// isDefault is true if the VLAN may be on the NIC below the parent.
		isDefault bool
	}
	var passed map[lower]bool
	var began time.Time
	return func(prepared types.Prepared) ([]types.Fault, error) {
		l, ok := device.From(prepared.Device).(*link)
		if !ok || l.isPort() || l.placement == nil {
			return nil, nil
		}
		if time.Since(began) > roundLength {
			passed, began = map[lower]bool{}, time.Now()
		}
		key := lower{l.placement.Parent, prepared.Config.VLAN(), l.followsDefaultRoute()}
		if passed[key] {
			return nil, nil
		}
		faults, err := l.ciliumVLANFilter(key.vlan)
		passed[key] = err == nil && len(faults) == 0
		return faults, err
	}
}

// ciliumVLANFilter returns a health condition for a subinterface in a VLAN whose parent has Cilium's program. By
// default, that program passes only the VLANs whose VLAN interfaces Cilium also manages.
func (l *link) ciliumVLANFilter(vlan int) ([]types.Fault, error) {
	h, err := l.kernel.open()
	if err != nil {
		return nil, err
	}
	defer h.Close()
	lower, err := l.findParent(h)
	if lower != nil && vlan != 0 {
		lower, err = l.trunkOf(h, lower)
	}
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
	return []types.Fault{{Cause: types.CauseVLANFiltered, Of: types.OfPF, Message: problem.Sprintf(
		"Cilium's program %s on the parent %s drops the frames of VLAN %d by default",
		program, lower.Attrs().Name, vlan).
		Fix("set Cilium's Helm value bpf.vlanBypass={0}, and then the driver's agent.ciliumVLANBypass=true")}}, nil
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
