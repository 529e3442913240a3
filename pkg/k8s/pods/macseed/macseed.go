// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package macseed derives the MAC addresses that must be equal on all nodes. Running pods and guests have these
// addresses, so the results must never change.
package macseed

import (
	"crypto/sha256"
	"net"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Address returns the MAC address of a seed.
func Address(seed string) string {
	sum := sha256.Sum256([]byte(seed))
	sum[0] = sum[0]&^1 | 2 // unicast, and locally administered
	return net.HardwareAddr(sum[:6]).String()
}

// OfGuest returns the seed of a virtual machine's interface on a network whose addresses follow it.
func OfGuest(network, namespace string, vm v2alpha1.AddressVirtualMachine) string {
	return network + "/" + vm.Label(namespace)
}
