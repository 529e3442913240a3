// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package promises

// Exemptions returns why no case sets a field of the network, by the field's path. An exemption of an object covers all
// its fields.
func Exemptions() map[string]string {
	const (
		rdma     = "It needs an RDMA device, whose traffic passes no rule of the driver."
		card     = "It needs a card that the lab does not emulate. The card models have it."
		tuning   = "It tunes a card, and the agent keeps no state for it while the pod runs. TestTunedVF has it."
		resizing = "It decides how a PF changes while no pod uses it. TestRollingResize has it."
	)
	return map[string]string{
		"addressOwner":                "It affects only virtual machines. TestMigration has it.",
		"device.allowSharedRDMA":      rdma,
		"device.bridge.create":        "Such a bridge has no LAN to test with. TestBridgeLinks has it.",
		"device.ipvlan.rdma":          rdma,
		"device.macvlan.rdma":         rdma,
		"device.nic":                  "A physical NIC has room for no second network. TestPhysicalNIC has it.",
		"device.policyRouted":         "It only selects devices.",
		"device.publish":              "It only changes what the scheduler sees. TestPublishedPF has it.",
		"device.sriov.mtu":            "A raised MTU stays after the last pod, on purpose. TestJumboFrames has it.",
		"device.sriov.resize":         resizing,
		"device.sriov.waitForDrain":   resizing,
		"deviceClass.clock":           "It only adds a device file. TestLowLatency has it.",
		"deviceClass.driver":          "The pod gets no interface to test with. TestDPDK has it.",
		"deviceClass.rdma":            rdma,
		"interface.channels":          tuning,
		"interface.coalescing":        tuning,
		"interface.groFlushTimeout":   tuning,
		"interface.napiDeferHardIRQs": tuning,
		"interface.rings":             tuning,
		"interface.vrf":               "The test's traffic does not enter a VRF. TestSeedsOnNode has it.",
		"partitionKey":                "It needs InfiniBand.",
		"rails.vlan":                  "It only chooses a value for vlan, which has a case.",
		"rdma":                        rdma,
		"subnets.pool":                "It only chooses among several rails. TestRails has it.",
		"vf.linkState":                card,
		"vf.minTxRate":                card,
		"vf.trust":                    "QEMU records it, but does not enforce it. TestNetworks has it.",
	}
}
