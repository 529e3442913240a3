// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package kubevirt

import (
	"crypto/sha256"
	"fmt"
)

// A guest keeps its IP address when it migrates, even if that address belongs to its former pod. The agent then leaves
// the Address object in place, and the operator deletes it when no pod of the VM has an address on the network.
const (
	// InstanceLabel is on each Address of a VM's pod. Its value is [VM.Label].
	InstanceLabel = "networkdriver.cilium.io/virtual-machine"
	// LeftLabel is "true" on an Address whose pod has ended, and which the guest may still use.
	LeftLabel = "networkdriver.cilium.io/left-to-guest"
)

// Label returns the value of [InstanceLabel]. It is a hash, because a tenant can choose the UID.
func (vm VM) Label(namespace string) string {
	sum := sha256.Sum256([]byte(namespace + "/" + string(vm.UID)))
	return fmt.Sprintf("%x", sum[:16])
}

// IsLeftToGuest reports whether an Address with these labels has [LeftLabel].
func IsLeftToGuest(labels map[string]string) bool { return labels[LeftLabel] == "true" }
