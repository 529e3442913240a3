// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicekind

import "fmt"

// Needs are the settings of a network that only some kinds of device support. Prepare and the operator's verdict check
// them in the same way.
type Needs struct {
	VLAN int
	// HasVLANDetails is true with a priority, or with another protocol than 802.1Q.
	HasVLANDetails                 bool
	HasPartitionKey, HasVFSettings bool
	IsTuned                        bool
	// IsPromiscuousWithoutTrust is true with interface.promiscuous, unless vf.trust is true.
	IsPromiscuousWithoutTrust bool
}

// Misfit is a need that a kind of device cannot meet.
type Misfit struct {
	// Cause completes a sentence that begins with the network.
	Cause string
	// ForClaim is the fix for the claim's author, and ForNetwork that for the network's.
	ForClaim, ForNetwork string
}

// Check returns the first need that the kind cannot meet, or nil. The noun names the device, with its article.
func (k Kind) Check(n Needs, noun string) *Misfit {
	const useVF = "request a VF or use another network"
	switch {
	case n.VLAN != 0 && !k.HasVLANs:
		return &Misfit{fmt.Sprintf("is VLAN %d, but %s cannot be confined to a VLAN", n.VLAN, noun),
			"request a VF or use an untagged network", "remove spec.vlan, and set the VLAN on the switch port"}
	case n.HasPartitionKey && k.Name != IPoIB:
		return &Misfit{"has a partitionKey, which the driver cannot give to " + noun,
			"request an IPoIB child, or remove the key and let the subnet manager assign the partition",
			"remove spec.partitionKey"}
	case n.IsTuned && !k.IsHardware:
		return &Misfit{"sets rings, channels, coalescing or busy polling, but " + noun + " has no hardware queues of its own",
			"request a VF or a physical NIC, or use another network", "remove them from spec.interface"}
	case k.Name == SRIOV && n.IsPromiscuousWithoutTrust:
		const trust = "set vf.trust in the network"
		return &Misfit{"sets interface.promiscuous, which a PF ignores for an untrusted VF", trust, trust}
	case k.Name == SRIOV:
	case n.HasVFSettings:
		return &Misfit{"has settings for VFs (spec.vf), but the device is " + noun, useVF, "remove spec.vf"}
	case n.HasVLANDetails:
		return &Misfit{"sets a VLAN priority or protocol, which only VFs support", useVF,
			"remove spec.vlanPriority and spec.vlanProtocol"}
	}
	return nil
}
