// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package linkmark has the marks by which the agent and udev recognize the interfaces that the agent has created.
package linkmark

import "strings"

const (
	// AliasPrefix starts the alias (IFLA_IFALIAS) of each such interface.
	AliasPrefix = "networkdriver:"
	// PortPrefix starts the name of each bridge port.
	PortPrefix = "ndb"
	// UnfinishedGroup marks an interface until it has its alias, which the kernel does not accept at creation
	// (rtnl_create_link in net/core/rtnetlink.c). An agent that is killed between the two steps can still recognize the
	// interface.
	UnfinishedGroup = 0x6e647276 // "ndrv"
	// NodeLinkPrefix starts the name of a link through which the node reaches its own pods. Cilium's detection of
	// devices skips names that start with cni, and its iptables rules treat them like any other.
	NodeLinkPrefix = "cni-nd"
	// NodeTable is the routing table with the routes through those links.
	NodeTable = 0x6e647276
)

// IsNodeLink reports whether a name has [NodeLinkPrefix].
func IsNodeLink(name string) bool { return strings.HasPrefix(name, NodeLinkPrefix) }
