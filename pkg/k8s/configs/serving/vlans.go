// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

import (
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/problem"
)

// This file decides whether a network's VLAN works on a node. A "port" is a parent or a PF, together with its device
// manager. For example, a pool has the macvlan parents eth1 and eth2, and the agent reports that Cilium drops the
// VLANs 100 to 199 on eth1. VLANsOf returns that problem, and counts two ports.
//
// A network in VLAN 10 is served. A network in VLAN 150 is served with a warning, because only one of the two ports
// blocks it. If the agent also reports that eth2 does not exist, only one port counts, and the node fails for that
// network.

// VLANProblems are the problems of a node that concern only some VLANs.
type VLANProblems struct {
	Problems []v2alpha1.Problem
	// Ports is the number of parents and PFs from which a pod may get its device.
	Ports int
}

// VLANsOf returns what the agent reports about the VLANs on the ports that matter, or nil.
func VLANsOf(config *nodeConfig, matters func(poolfilter.Port) bool) *VLANProblems {
	found := &VLANProblems{}
	unusable := map[poolfilter.Port]bool{} // the ports whose NIC the agent cannot use at all
	for _, p := range config.Status.Problems {
		port := poolfilter.Port{Manager: p.Manager, NIC: p.Interface}
		if len(p.VLANs) > 0 && matters(port) {
			found.Problems = append(found.Problems, p)
		} else if p.Reason == problem.ReasonConfigNotMet && strings.HasSuffix(p.Field, ".ifName") {
			unusable[port] = true
		}
	}
	if len(found.Problems) == 0 {
		return nil
	}
	for _, port := range portsOf(config) {
		if matters(port) && !unusable[port] {
			found.Ports++
		}
	}
	return found
}

// portsOf returns the parents of the enabled managers, and the PFs that have VFs.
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
func (found *VLANProblems) Judge(vlan int32) Verdict {
	if found == nil {
		return Verdict{}
	}
	hasVLAN := func(r v2alpha1.VLANRange) bool { return r.From <= vlan && vlan <= r.To }
	var blocked []string // one message for each port that is known to block the VLAN
	warning := ""
	for _, p := range found.Problems {
		if !slices.ContainsFunc(p.VLANs, hasVLAN) {
			continue
		}
		if p.Reason == problem.ReasonVLANFiltered || p.Reason == problem.ReasonVLANLimit {
			blocked = append(blocked, p.Message)
		} else if warning == "" {
			warning = p.Message
		}
	}
	switch {
	case len(blocked) == 0:
		return Verdict{Warning: warning}
	case len(blocked) < found.Ports:
		return Verdict{Warning: blocked[0]}
	}
	return Verdict{State: Failed, Cause: VLANBlocked, Detail: blocked[0]}
}
