// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/problem"
)

// VLANProblems are the problems of a node that concern only some VLANs.
type VLANProblems struct {
	Problems []v2alpha1.Problem
	// Ports is the number of parents and PFs from which a pod may get its device.
	Ports int
}

// VLANsOf returns what the agent reports about the VLANs on the ports that matter, or nil.
func VLANsOf(config *nodeConfig, matters func(poolfilter.Port) bool) *VLANProblems {
	found := &VLANProblems{}
	ports := portsOf(config)
	for _, p := range config.Status.Problems {
		port := poolfilter.Port{Manager: p.Manager, NIC: p.Interface}
		if len(p.VLANs) > 0 && matters(port) {
			found.Problems = append(found.Problems, p)
		} else if p.Reason == problem.ReasonConfigNotMet && strings.HasSuffix(p.Field, ".ifName") {
			ports = slices.DeleteFunc(ports, func(other poolfilter.Port) bool { return other == port })
		}
	}
	if found.Problems == nil {
		return nil
	}
	found.Ports = len(slices.DeleteFunc(ports, func(p poolfilter.Port) bool { return !matters(p) }))
	return found
}

func portsOf(config *nodeConfig) (ports []poolfilter.Port) {
	add := func(manager, nic string) { ports = append(ports, poolfilter.Port{Manager: manager, NIC: nic}) }
	m := ptr.Deref(config.Spec.DeviceManagerConfigs, v2alpha1.CiliumNetworkDriverDeviceManagerConfig{})
	if m.Macvlan != nil && m.Macvlan.Enabled {
		for _, p := range m.Macvlan.AllParents() {
			add(devicekind.Macvlan, p.IfName)
		}
	}
	if m.IPvlan != nil && m.IPvlan.Enabled {
		for _, p := range m.IPvlan.Parents {
			add(devicekind.IPvlan, p.IfName)
		}
	}
	if m.Bridge != nil && m.Bridge.Enabled {
		for _, p := range m.Bridge.Parents {
			add(devicekind.Bridge, p.IfName)
		}
	}
	for _, pf := range config.Status.PFs {
		if pf.VFs > 0 {
			add(devicekind.SRIOV, pf.Name)
		}
	}
	return ports
}

// Judge judges a VLAN, which is 0 for untagged frames. A node still serves if another port passes the VLAN, or if its
// agent only guesses or warns. The verdict then has a Warning.
func (found *VLANProblems) Judge(vlan int32) (v Verdict) {
	if found == nil {
		return v
	}
	var blocked []string
	for _, p := range found.Problems {
		switch {
		case !slices.ContainsFunc(p.VLANs, func(r v2alpha1.VLANRange) bool { return r.From <= vlan && vlan <= r.To }):
		case p.Reason == problem.ReasonVLANFiltered, p.Reason == problem.ReasonVLANLimit:
			blocked = append(blocked, p.Message)
		default:
			v.Warning = cmp.Or(v.Warning, p.Message)
		}
	}
	switch {
	case len(blocked) == 0:
		return v
	case len(blocked) < found.Ports:
		return Verdict{Warning: blocked[0]}
	}
	return Verdict{State: Failed, Cause: VLANBlocked, Detail: blocked[0]}
}
