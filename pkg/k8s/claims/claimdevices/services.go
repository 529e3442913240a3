// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimdevices

import (
	"net/netip"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ForServices describes a device as a place for the addresses of Services.
type ForServices struct {
	// Own are the device's allocated addresses. A Service's address must be in the subnet of one.
	Own []netip.Prefix
	// Obstacle is why the device can have none, with the fix, or is empty.
	Obstacle string
	// Held are those that its agent reports.
	Held claimconfig.ServiceAddresses
}

func forServices(record claimconfig.Record) ForServices {
	config := record.Config
	if config.Joined == nil {
		return ForServices{}
	}
	return ForServices{Own: config.Joined.Addresses, Obstacle: obstacleForServices(config), Held: record.ServiceAddresses}
}

func obstacleForServices(config claimconfig.DeviceConfig) string {
	switch {
	case config.Driver != "" || config.Userspace:
		return problem.Sprintf("its device has no interface in the kernel").
			Fix("select pods whose devices keep their kernel driver")
	case config.AllocateOnly:
		return problem.Sprintf("a CNI plugin configures its device").Fix("let the driver attach the device")
	case config.Guest != claimconfig.NoGuest || config.VirtualMachine() != nil:
		return problem.Sprintf("its device belongs to a virtual machine").Fix("move the address inside the guests")
	case config.CNISettings().SourceRouting != nil:
		return problem.Sprintf("it has the routes of the plugin sbr, which would send the replies through eth0").
			Fix("use a network with policyRouting")
	case config.Joined.ReachableFromNode:
		return problem.Sprintf("it has started with reachableFromNode, whose path would not follow the address").
			Fix("remove that setting from the network, and recreate the pod")
	}
	return ""
}
