// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package traffic has what the agent and kubectl ndev share about a pod's traffic: the causes of drops, and the stream
// of captured frames. It must build on every operating system.
package traffic

import "fmt"

// Cause is the reason why the driver's rules drop a frame. The zero value is none. The rules of running pods and the
// stream have these numbers, so they never change.
type Cause uint8

// The causes. Those from PolicyIngress on are the normal work of network policy and of bandwidth limits.
const (
	ForeignMAC Cause = iota + 1
	ForeignSource
	ForeignNeighbor
	VLANTag
	DHCPServer
	RouterRole
	MulticastQuery
	Redirect
	SwitchProtocol
	Uncheckable
	StrictSource
	PolicyIngress
	PolicyEgress
	PolicyPacketSocket
	PolicyBridgeIngress
	PolicyBridgeEgress
	BandwidthEgress
	BandwidthIngress
)

const (
	andRecreate         = ", and recreate the pod"
	allowSpoofing       = "set allowSpoofing in the network" + andRecreate
	allowInfrastructure = "set allowInfrastructure in the network" + andRecreate
	seePolicy           = "find the nearest rule with kubectl ndev policy"
	noBridgeFilter      = "the node's kernel cannot apply policies to bridged frames, so the policy mode Strict drops them all"
	installConntrack    = "install the kernel module nf_conntrack_bridge on the node"
)

type description struct{ name, why, fix string }

var descriptions = [...]description{
	ForeignMAC: {"ForeignMAC", "that is not this pod's MAC address",
		"set allowChosenMAC in the network and that address as mac in the claim, or allowSpoofing for several addresses" +
			andRecreate},
	ForeignSource: {"ForeignSource", "that is not this pod's address",
		"set interface.forwarding in the network" + andRecreate},
	ForeignNeighbor: {"ForeignNeighbor", "ARP and neighbor discovery may announce only this pod's addresses", allowSpoofing},
	VLANTag: {"VLANTag", "this pod may not send that VLAN tag",
		"add the VLAN to bridgePort.trunk of a bridge port, or set allowSpoofing in any other network" + andRecreate},
	DHCPServer:     {"DHCPServer", "this pod may not serve or relay DHCP", allowInfrastructure},
	RouterRole:     {"RouterRole", "this pod may not send router advertisements or routing protocols", allowInfrastructure},
	MulticastQuery: {"MulticastQuery", "this pod may not send multicast queries", allowInfrastructure},
	Redirect:       {"Redirect", "this pod may not send ICMP redirects", allowSpoofing},
	SwitchProtocol: {"SwitchProtocol", "this pod may not send the switch's own protocols, such as LLDP", allowSpoofing},
	Uncheckable:    {"Uncheckable", "unusual headers, such as SNAP or a second VLAN tag, could hide a forgery", allowSpoofing},
	StrictSource: {"StrictSource", "a network with the policy mode Strict lets a pod send only as itself",
		"set policy.mode to BestEffort in the network" + andRecreate},
	PolicyIngress: {"PolicyIngress", "no ingress rule of the pod's policies allows the connection", seePolicy},
	PolicyEgress:  {"PolicyEgress", "no egress rule of the pod's policies allows the connection", seePolicy},
	PolicyPacketSocket: {"PolicyPacketSocket", "packet sockets may send no IP packets while a policy isolates egress",
		"set policy.mode to BestEffort in the network" + andRecreate},
	PolicyBridgeIngress: {"PolicyBridgeIngress", noBridgeFilter, installConntrack},
	PolicyBridgeEgress:  {"PolicyBridgeEgress", noBridgeFilter, installConntrack},
	BandwidthEgress:     {"BandwidthEgress", "the pod sends more than its limit", "raise bandwidth.egress in the network"},
	BandwidthIngress:    {"BandwidthIngress", "the pod gets more than its limit", "raise bandwidth.ingress in the network"},
}

// Causes returns all causes.
func Causes() (all []Cause) {
	for c := ForeignMAC; int(c) < len(descriptions); c++ {
		all = append(all, c)
	}
	return all
}

// ParseCause returns the cause with the name, or zero.
func ParseCause(name string) Cause {
	for c, d := range descriptions {
		if d.name == name {
			return Cause(c)
		}
	}
	return 0
}

func (c Cause) describe() description {
	if int(c) >= len(descriptions) {
		return description{fmt.Sprint("Cause", uint8(c)), "of a rule that this program does not know", "update this program"}
	}
	return descriptions[c]
}

// String returns the name that conditions, metrics and captures use.
func (c Cause) String() string { return c.describe().name }

// Why completes the sentence "It was dropped, because".
func (c Cause) Why() string { return c.describe().why }

// Fix names the narrowest setting that lets such frames pass.
func (c Cause) Fix() string { return c.describe().fix }

// IsLimit reports whether a bandwidth limit causes such drops.
func (c Cause) IsLimit() bool { return c == BandwidthEgress || c == BandwidthIngress }

// IsIntended reports whether such drops are the normal work of network policy or of a bandwidth limit.
func (c Cause) IsIntended() bool { return c >= PolicyIngress && c <= BandwidthIngress }
