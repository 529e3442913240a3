// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package subinterface manages macvlan and ipvlan subinterfaces, through which several pods share one NIC of the node.
//
// The NIC, called the parent, stays on the host. Each claim gets a subinterface on it, which moves into the
// pod or is created there (deferred.go), and is destroyed with the pod's network namespace. For a claim in a VLAN, the
// parent also gets a VLAN interface on the host, which is deleted with its last subinterface. For untagged claims, it
// gets a filter for tagged frames instead (othervlans.go).
//
// The package recognizes its interfaces by their alias, networkdriver:<device>, so it never attaches or deletes others.
// It checks the interfaces below a subinterface at Setup, before the move into the pod, and while the pod runs. It
// repairs those that only the driver uses, and refuses or reports the rest.
//
// A veth on a Linux bridge is shared, named and stored in the same way. See bridge.go for what differs.
package subinterface

import (
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface/ciliumvlan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Parent is the configuration of one macvlan or ipvlan parent.
type Parent struct {
	// IfName is its interface name, one of its alternative names, or its alias.
	IfName string
	// Mode is the macvlan or ipvlan mode, as the API names it.
	Mode string
	// Links is the maximum number of subinterfaces.
	Links int
	// RDMA lets claims use the parent's RDMA device.
	RDMA bool
	// listedAs is the name in the configuration, if IfName is one under which claims hold the parent.
	listedAs string
}

// withHeldNames gives the parents, which may be nil, the names under which claims hold them. A further name gives a
// further parent, after the configured ones.
func withHeldNames(manager types.DeviceManagerType, parents *[]Parent, held map[string][]string) *[]Parent {
	if parents == nil {
		return nil
	}
	all := *parents
	for i, p := range *parents {
		for j, name := range held[nameOf(manager, p.IfName)] {
			renamed := p
			renamed.listedAs = p.IfName
			renamed.IfName = name
			if j == 0 {
				all[i] = renamed
			} else {
				all = append(all, renamed)
			}
		}
	}
	return &all
}

// Macvlan returns the kind for macvlan subinterfaces.
func Macvlan(managers *netmanager.Host, cilium *ciliumvlan.Detector) device.Kind {
	return kind(managers, cilium, types.DeviceManagerTypeMacvlan, func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *[]Parent {
		if all.Macvlan == nil || !all.Macvlan.Enabled {
			return nil
		}
		parents := []Parent{}
		for _, p := range all.Macvlan.AllParents() {
			parents = append(parents, Parent{IfName: p.IfName, Mode: p.Mode, Links: int(p.Links), RDMA: p.RDMA})
		}
		return &parents
	})
}

// IPvlan returns the kind for ipvlan subinterfaces.
func IPvlan(managers *netmanager.Host, cilium *ciliumvlan.Detector) device.Kind {
	return kind(managers, cilium, types.DeviceManagerTypeIPvlan, func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *[]Parent {
		if all.IPvlan == nil || !all.IPvlan.Enabled {
			return nil
		}
		parents := []Parent{}
		for _, p := range all.IPvlan.Parents {
			parents = append(parents, Parent{IfName: p.IfName, Mode: p.Mode, Links: int(p.Links), RDMA: p.RDMA})
		}
		return &parents
	})
}

func kind(managers *netmanager.Host, cilium *ciliumvlan.Detector, manager types.DeviceManagerType,
	parentsOf func(v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *[]Parent,
) device.Kind {
	named := func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *[]Parent {
		return withHeldNames(manager, parentsOf(all), all.HeldNames)
	}
	return device.NewKind(manager, named, func(node types.Node) func(*[]Parent) device.Manager {
		k := kernel{
			log: node.Logger, node: &node, kind: manager.String(), sysfs: node.SysfsPath, sysctls: node.NetSysctls,
			state: &state{
				namespaces: netnamespace.Reachable, managers: managers, cilium: cilium,
				uplinks: lastUplinks{dir: uplinksDir(node.JournalDir)}, untagged: newUntagged(manager),
			},
		}
		return func(parents *[]Parent) device.Manager {
			m := &Manager{log: node.Logger, kernel: k, kind: manager}
			if parents != nil {
				m.parents = *parents
			}
			if k.isForBridges() {
				return bridgeManager{m}
			}
			return m
		}
	})
}
