// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import (
	"encoding/json"

	"github.com/cilium/networkdriver/pkg/strictjson"
)

// configVersion7 lists the JSON fields of a configuration in release 0.3.0. It must never change.
type configVersion7 struct {
	PodIfName, Vlan, Network, Driver, Vhost, RDMA, Addresses, KeepAddresses, IPv4Addr, IPv6Addr json.RawMessage
	MAC, MTU, InterfaceSysctlIPv4, InterfaceSysctlIPv6, BondMember, Userspace, AllocateOnly     json.RawMessage

	Routes []routeVersion7
	Bond   struct{ Mode, AllowSamePF json.RawMessage }
	Joined networkVersion7
}

type routeVersion7 struct{ To, Via, Metric, Preferred, OnLink json.RawMessage }

type networkVersion7 struct {
	VLAN, VLANPriority, VLANProtocol, MTU, DuplicateAddressDetection json.RawMessage
	Addresses, OutsideRanges, Lacks, PolicyRouting                   json.RawMessage

	Routes      []routeVersion7
	VF          struct{ Trust, SpoofCheck, LinkState, MinTxRate, MaxTxRate json.RawMessage }
	Interface   struct{ ARPIgnore, ARPAnnounce, RPFilter, Forwarding, AcceptRA json.RawMessage }
	DHCP        struct{ UseRoutes json.RawMessage }
	Derive      struct{ NexthopOffset, DstPrefixLen json.RawMessage }
	Reservation struct{ Claim, Request, Ordinal json.RawMessage }
	Link        struct {
		SysctlIPv4, SysctlIPv6, AllMulticast, Promiscuous, Features json.RawMessage

		Sizes struct{ GSO, GSOSegs, GRO, GSOIPv4, GROIPv4 json.RawMessage }
		VRF   struct{ Name, Table json.RawMessage }
	}
}

// fitsVersion7 reports whether release 0.3.0 knows every field of the recorded configuration.
func (c DeviceConfig) fitsVersion7() bool {
	encoded, err := json.Marshal(c.WithLease(nil))
	return err == nil && strictjson.Unmarshal(encoded, &configVersion7{}) == nil
}
