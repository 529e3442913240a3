// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package traffic

import (
	"fmt"
)

// Wait describes a device that waits outside its pod for a DHCP lease or an IPv6 router, where it cannot be captured.
type Wait struct {
	// ForLease is false for a device that waits for a router.
	ForLease bool
	// IsHardware is true for a VF or a physical NIC.
	IsHardware bool
	VLAN       int
}

// Sent says which frames the device sends.
func (w Wait) Sent() string {
	frames := "IPv6 router solicitations"
	tag := "without a VLAN tag"
	if w.ForLease {
		frames = "DHCP requests to UDP port 67"
	}
	if w.VLAN != 0 {
		tag = fmt.Sprint("in VLAN ", w.VLAN)
	}
	return "each attempt sends " + frames + " " + tag
}

// Where says how to capture those frames.
func (w Wait) Where() string {
	filter := "icmp6"
	peer := "router"
	if w.ForLease {
		filter = "udp port 67"
		peer = "DHCP server"
	}
	if w.IsHardware {
		return "capture them on the switch or the " + peer + ", because they pass no interface of the node"
	}
	return "capture them on the node with: tcpdump -eni any " + filter
}
