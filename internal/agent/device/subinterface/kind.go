// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package subinterface has NICs of the node that several pods share, each by a link of its own: macvlan and ipvlan.
//
// The NIC, the links' parent, stays on the host with whatever the node has on it, and is not changed. For each claim a link is made on it
// at Setup, which moves into the pod and ends with the pod's network namespace, as a dummy does. For a claim in a VLAN the parent gets a
// VLAN link on the host, which goes with the last link on it.
//
// Links that were made here are known by their alias, networkdriver:<device>, so that others are neither given to a pod nor removed.
package subinterface

import (
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/util/keylock"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Parent is a NIC of the node that is configured to be shared.
type Parent struct {
	// IfName is its interface name.
	IfName string
	// Mode is the links' mode, as the API names it.
	Mode string
	// Links is how many there may be at once.
	Links int
}

// Macvlan returns what the driver knows of macvlan links.
func Macvlan() types.Kind {
	return kind(types.DeviceManagerTypeMacvlan, func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *[]Parent {
		if all.Macvlan == nil || !all.Macvlan.Enabled {
			return nil
		}
		parents := []Parent{}
		for _, p := range all.Macvlan.Parents {
			parents = append(parents, Parent{p.IfName, p.Mode, int(p.Links)})
		}
		return &parents
	})
}

// IPvlan returns what the driver knows of ipvlan links.
func IPvlan() types.Kind {
	return kind(types.DeviceManagerTypeIPvlan, func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *[]Parent {
		if all.IPvlan == nil || !all.IPvlan.Enabled {
			return nil
		}
		parents := []Parent{}
		for _, p := range all.IPvlan.Parents {
			parents = append(parents, Parent{p.IfName, p.Mode, int(p.Links)})
		}
		return &parents
	})
}

func kind(manager types.DeviceManagerType, parentsOf func(v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *[]Parent) types.Kind {
	return types.NewKind(manager, parentsOf, func(node types.Node) func(*[]Parent) types.DeviceManager {
		k := kernel{log: node.Logger, node: &node, kind: manager.String(), sysfs: node.SysfsPath, sysctls: node.NetSysctls, vlans: &keylock.Locks[string]{}}
		return func(parents *[]Parent) types.DeviceManager {
			m := &Manager{log: node.Logger, kernel: k, kind: manager}
			if parents != nil {
				m.parents = *parents
			}
			return m
		}
	})
}
