// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/nic/vfio"
)

// config is the manager's configuration.
type config struct {
	// needed maps an interface name to the reason why another device manager needs that interface.
	needed map[string]string
	// sriov is the configuration of the SR-IOV manager, whose selectors may need PFs. It may be nil.
	sriov *v2alpha1.SRIOVDeviceManagerConfig
}

// Kind returns the kind for physical NICs.
func Kind(managers *netmanager.Host, bindings *vfio.NodeState) device.Kind {
	return device.NewKind(Type,
		func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *config {
			if all.Netdev == nil || !all.Netdev.Enabled {
				return nil
			}
			return &config{needed: neededBy(all), sriov: all.SRIOV}
		},
		func(node types.Node) func(*config) device.Manager {
			speeds := &nic.Speeds{}
			drivers := newDrivers(bindings)
			owners := ownership.NICs{Dir: nicowner.Default}
			return func(c *config) device.Manager {
				m := newManager(node, c, speeds, drivers, owners)
				m.managers = managers
				return m
			}
		})
}

// neededBy returns, by interface name, why the other enabled device managers need interfaces.
func neededBy(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) map[string]string {
	needed := map[string]string{}
	if all.SRIOV != nil && all.SRIOV.Enabled {
		for _, pf := range slices.Concat(all.SRIOV.Ifaces, all.SRIOV.Wished) {
			if pf.VfCount > 0 {
				needed[pf.IfName] = "is configured as an SR-IOV PF (deviceManagerConfigs.sriov.ifaces)"
			}
		}
	}
	if all.Macvlan != nil && all.Macvlan.Enabled {
		for _, p := range all.Macvlan.AllParents() {
			needed[p.IfName] = "is a subinterface parent (deviceManagerConfigs.macvlan.parents)"
		}
	}
	if all.IPoIB != nil && all.IPoIB.Enabled {
		for _, p := range all.IPoIB.Parents {
			needed[p.IfName] = "is a subinterface parent (deviceManagerConfigs.ipoib.parents)"
		}
	}
	if all.IPvlan != nil && all.IPvlan.Enabled {
		for _, p := range all.IPvlan.Parents {
			needed[p.IfName] = "is a subinterface parent (deviceManagerConfigs.ipvlan.parents)"
		}
	}
	return needed
}
