// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netsettings

import (
	"net/netip"
	"slices"
	"time"
)

// Lease is an IPv4 address from a DHCP server. It is immutable, and only the journal stores it.
type Lease struct {
	// Address is the leased address, with the prefix length of its subnet.
	Address netip.Prefix `json:"address"`
	// Routes are the server's routes, if the network uses them.
	Routes []Route `json:"routes,omitempty"`
	// Server identifies the server. ServerMAC is the hardware address of the server or of its relay.
	Server    netip.Addr `json:"server"`
	ServerMAC string     `json:"serverMAC"`
	// Renew is when the agent starts to ask the server to extend the lease. Rebind is when it starts to ask any server.
	Renew   time.Time `json:"renew"`
	Rebind  time.Time `json:"rebind"`
	Expires time.Time `json:"expires"`
	// Hostname is the name that the server got with the last request, if the network sends one. A restarted agent may
	// have to renew the lease before it can read the pod.
	Hostname string `json:"hostname,omitempty"`
	// ByMAC is true if the server is known to identify the client by its MAC address alone.
	ByMAC bool `json:"byMAC,omitempty"`
	// Router is the next hop for packets from the address, or zero.
	Router netip.Addr `json:"router,omitzero"`
	// DNSServers are those that the server offers.
	DNSServers []netip.Addr `json:"dnsServers,omitempty"`
	// NotApplied explains a part of the server's reply without which the pod loses traffic, or is empty.
	NotApplied string `json:"notApplied,omitempty"`
	// IsUnused is true from the time that Prepare gets the lease until a sandbox has it.
	IsUnused bool `json:"unused,omitempty"`
}

// SameAddressing reports whether both leases exist and give a pod the same address and routes.
func (l *Lease) SameAddressing(other *Lease) bool {
	return l != nil && other != nil && l.Address == other.Address && slices.Equal(l.Routes, other.Routes)
}
