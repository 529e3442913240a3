// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package conformance

import (
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// testRate is a rate in Mbit/s that every link can carry.
const testRate = 100

type feature struct {
	name   string
	config types.DeviceConfig
	// rebind rebinds the device's driver before the release, as the agent does after a pod with NET_ADMIN.
	rebind bool
	// isProvable is true if frames can show that the feature has its effect. Of the others, frames show only that the
	// device still works with them.
	isProvable bool
}

// The features that the suite treats specially.
const (
	vlanFeature      = "vlan"
	macFilterFeature = "macFilter"
	// defaultFeature combines what a pod gets that asks for nothing but its network. Some cards reset the VF for each
	// part.
	defaultFeature = "defaultPod"
)

func features(vlan int) []feature {
	withVF := func(vf types.VFRights) types.DeviceConfig { return inNetwork(types.Network{VF: vf}) }
	return []feature{
		{name: "attach", isProvable: true},
		{name: "rebind", rebind: true},
		{name: vlanFeature, config: types.DeviceConfig{Vlan: &vlan}, isProvable: true},
		defaultPod(vlan),
		{name: "vlanPriority", config: inNetwork(types.Network{VLAN: vlan, VLANPriority: 3})},
		{name: "802.1ad", config: inNetwork(types.Network{VLAN: vlan, VLANProtocol: v2alpha1.VlanProtocol8021ad})},
		{name: "spoofCheck", config: withVF(types.VFRights{SpoofCheck: new(true)})},
		{name: "trust", config: withVF(types.VFRights{Trust: new(true)})},
		{name: "linkState", config: withVF(types.VFRights{LinkState: v2alpha1.LinkStateEnable})},
		{name: "maxTxRate", config: withVF(types.VFRights{MaxTxRate: new(testRate)})},
		{name: "minTxRate", config: withVF(types.VFRights{MinTxRate: new(testRate)})},
		{name: macFilterFeature, config: types.DeviceConfig{KeepsMAC: true}, isProvable: true},
		{name: "rdma", config: types.DeviceConfig{RDMA: true}},
		{name: "vfio-pci", config: types.DeviceConfig{Driver: v2alpha1.DriverVFIO}},
	}
}

// defaultPod returns the [defaultFeature] for a VLAN, or for 0 on a device that has no VLANs.
func defaultPod(vlan int) feature {
	config := inNetwork(types.Network{VLAN: vlan})
	config.KeepsMAC = true
	config.KeepsSettings = true
	return feature{name: defaultFeature, config: config, isProvable: true}
}

func inNetwork(n types.Network) types.DeviceConfig {
	return types.DeviceConfig{Network: "conformance", Joined: &n}
}

// forPeer returns a feature that puts a device into the same VLAN.
func (f feature) forPeer() feature {
	tag := f.config.Tag()
	if tag.VLAN == 0 {
		return feature{config: types.DeviceConfig{RDMA: f.config.RDMA}}
	}
	return feature{config: inNetwork(types.Network{VLAN: tag.VLAN, VLANProtocol: tag.Protocol})}
}
