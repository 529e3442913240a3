// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const ethernetMTU = 1500

// initialMTU returns the MTU of a new subinterface, or 0 for that of the interface below it. One network's jumbo frames
// must not reach the pods of its neighbors, whose switches and routers may not carry them. A converted network gets what
// its plugin would give it.
func (k kernel) initialMTU(p path, cfg types.DeviceConfig) int {
	followsNIC := cfg.Joined == nil || cfg.CNI != nil || cfg.MTU() != 0 || k.isForIPoIB()
	if followsNIC || p.lower().Attrs().MTU <= ethernetMTU || k.node == nil || k.node.SRIOV == nil {
		return 0
	}
	if onlyNetworksRaiseMTU(k.node.SRIOV(), p.parent.Attrs()) {
		return ethernetMTU
	}
	return 0
}

// onlyNetworksRaiseMTU reports whether a network asks for a higher MTU of the NIC, and no config does. A selector with an
// MTU counts for every NIC.
func onlyNetworksRaiseMTU(config *v2alpha1.SRIOVDeviceManagerConfig, nic *netlink.LinkAttrs) bool {
	raises := func(pf v2alpha1.SRIOVDeviceConfig) bool {
		return pf.MTU > ethernetMTU && (pf.IfName == nic.Name || slices.Contains(nic.AltNames, pf.IfName))
	}
	return config != nil && slices.ContainsFunc(config.Wished, raises) && !slices.ContainsFunc(config.Ifaces, raises) &&
		!slices.ContainsFunc(config.PFSelectors, func(s v2alpha1.SRIOVPFSelector) bool { return s.MTU > ethernetMTU })
}
