// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import "github.com/cilium/networkdriver/pkg/nic"

// LinkID identifies a network interface. The fields PCIAddr and IfIndex of release 0.1.0 are now Device and Index.
//
// Deprecated: Use [nic.Identity].
type LinkID = nic.Identity

// LinkState is the state of a network interface that the driver restores on the host.
//
// Deprecated: Use [nic.State].
type LinkState = nic.State

// MaxIfNameLen is the maximum length of an interface name in bytes.
//
// Deprecated: Use [nic.MaxNameLen].
const MaxIfNameLen = nic.MaxNameLen
