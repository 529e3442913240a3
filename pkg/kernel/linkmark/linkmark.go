// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package linkmark has the marks by which the agent and udev recognize the interfaces that the agent has created.
package linkmark

const (
	// AliasPrefix starts the alias (IFLA_IFALIAS) of each such interface.
	AliasPrefix = "networkdriver:"
	// PortPrefix starts the name of each bridge port.
	PortPrefix = "ndb"
	// UnfinishedGroup marks an interface until it has its alias, which the kernel does not accept at creation
	// (rtnl_create_link in net/core/rtnetlink.c). An agent that is killed between the two steps can still recognize the
	// interface.
	UnfinishedGroup = 0x6e647276 // "ndrv"
)
