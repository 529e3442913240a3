// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package blueprint

import (
	"encoding/json"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// SelectorsName is the name of the PeerSet from which the chart's admission policy reads the networks' namespaces.
const SelectorsName = "namespace-selectors"

// SummaryAnnotation on a network's claim template has its [Summary], for tenants who may not read networks.
const SummaryAnnotation = "networkdriver.cilium.io/network"

// MaxSummarySize exceeds the size of any summary in bytes.
const MaxSummarySize = 4 << 10

// Summary has the settings of a network that its pods see anyway.
type Summary struct {
	VLANs   []int32  `json:"vlans"`
	Subnets []string `json:"subnets,omitempty"`
	DHCP    bool     `json:"dhcp,omitempty"`
	SLAAC   bool     `json:"slaac,omitempty"`
	MTU     int32    `json:"mtu,omitempty"`
}

// SummaryOf returns the value of [SummaryAnnotation]. It lists at most 64 subnets.
func SummaryOf(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) string {
	s := Summary{DHCP: spec.DHCP != nil, SLAAC: spec.SLAAC != nil, MTU: spec.MTU}
	for _, segment := range spec.Segments() {
		s.VLANs = append(s.VLANs, segment.Vlan)
	}
	slices.Sort(s.VLANs)
	s.VLANs = slices.Compact(s.VLANs)
	for _, subnet := range spec.Subnets[:min(len(spec.Subnets), 64)] {
		s.Subnets = append(s.Subnets, subnet.CIDR)
	}
	text, _ := json.Marshal(s) // It has only numbers, strings and booleans.
	return string(text)
}
