// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package networkreport reports each network with its nodes and its pods. It reads the pods and their addresses from claims,
// because a DHCP network has no address objects.
package networkreport

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/pkg/clusterdevices/holders"
	"github.com/cilium/networkdriver/pkg/clusterdevices/outdated"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// List is the result of "kubectl ndev list".
type List struct {
	metav1.TypeMeta `json:",inline"`

	Items []*Network `json:"items"`
	// Unread lists the data that could not be read and is missing from the result.
	Unread []string `json:"unread,omitempty"`
	// Trouble concerns all networks.
	Trouble advice.Advice `json:"trouble,omitzero"`
}

// Network summarizes a network.
type Network struct {
	Name string `json:"name"`
	// Managers names the device managers of its devices, and NICs their interfaces on the nodes.
	Managers []string `json:"managers,omitempty"`
	NICs     []string `json:"nics,omitempty"`
	// VLANs has more than one item only for a network with rails.
	VLANs   []int32  `json:"vlans,omitempty"`
	Subnets []string `json:"subnets,omitempty"`
	DHCP    bool     `json:"dhcp,omitempty"`
	SLAAC   bool     `json:"slaac,omitempty"`
	// Free is the operator's count of the subnets' free addresses.
	Free string `json:"free,omitempty"`
	// PodCount and NodeCount are nil if the caller may not read what they count.
	PodCount  *int       `json:"podCount,omitempty"`
	NodeCount *NodeCount `json:"nodeCount,omitempty"`
	// Trouble is what is wrong with the network as a whole, and how to fix it.
	Trouble advice.Advice `json:"trouble,omitzero"`

	// SharedVLAN is the operator's message that a network for other namespaces uses the same VLAN.
	SharedVLAN string `json:"sharedVLAN,omitempty"`
	// hidden is true if the caller may not read the network itself.
	hidden bool
	// hasSummary is true if the VLANs and the addressing come from the summary in the network's claim template.
	hasSummary bool
}

// NodeCount counts the nodes that are configured for a network, and those of them that have no trouble.
type NodeCount struct {
	Ready int `json:"ready"`
	All   int `json:"all"`
}

// Description is the result of "kubectl ndev describe".
type Description struct {
	metav1.TypeMeta `json:",inline"`
	Network

	// Warning is what may harm the network's pods, although they start.
	Warning advice.Advice `json:"warning,omitzero"`
	// Namespaces describes the namespaces that may join.
	Namespaces   string   `json:"namespaces,omitempty"`
	Ranges       []string `json:"ranges,omitempty"`
	StaticRanges []string `json:"staticRanges,omitempty"`
	// MTU is 0 if pods have that of their NIC.
	MTU int32 `json:"mtu,omitempty"`
	// DNSServers are those that the pods' DHCP leases offer.
	DNSServers []string `json:"dnsServers,omitempty"`
	// Bandwidth has the limits for each pod, as the flag --bandwidth takes them.
	Bandwidth         string `json:"bandwidth,omitempty"`
	ReachableFromNode bool   `json:"reachableFromNode,omitempty"`
	// Retain is how long an address stays reserved for its pod's name. It is empty without addressReuse.
	Retain string `json:"retain,omitempty"`
	Pods   []Pod  `json:"pods"`
	Nodes  []Node `json:"nodes"`
	// Services are those that have an address on the network.
	Services []holders.Service `json:"services,omitempty"`
	// Usage tells what a pod needs to join, in several lines.
	Usage  string   `json:"usage,omitempty"`
	Unread []string `json:"unread,omitempty"`
}

// Pod is one device of a pod on a network.
type Pod struct {
	Namespace string   `json:"namespace"`
	Name      string   `json:"name"`
	Node      string   `json:"node"`
	Interface string   `json:"interface,omitempty"`
	Addresses []string `json:"addresses,omitempty"`
	// Learned are the addresses from SLAAC.
	Learned []string `json:"learned,omitempty"`
	MAC     string   `json:"mac,omitempty"`
	// State is the device's state, or the reason of its failing condition.
	State string `json:"state"`
	// Outdated lists the settings in which the device differs from the network, until the pod is recreated.
	Outdated []string `json:"outdated,omitempty"`
	// Differences is the typed form of Outdated.
	Differences outdated.List `json:"-"`
}

// Node is a node that is configured for a network.
type Node struct {
	Name string `json:"name"`
	// NIC is the interface of a device that works.
	NIC     string        `json:"nic,omitempty"`
	Trouble advice.Advice `json:"trouble,omitzero"`
	// IsFull is true for a node without trouble that has no free device for another pod.
	IsFull bool `json:"full,omitempty"`
	// Pending is a setting that waits or has failed, although the pool still has working devices.
	Pending string `json:"pending,omitempty"`
	// Warning is what may keep the node's pods from passing traffic.
	Warning string `json:"warning,omitempty"`
}

// DeepCopyObject implements [runtime.Object]. A shallow copy is enough for printers.
func (l *List) DeepCopyObject() runtime.Object { return new(*l) }

// DeepCopyObject implements [runtime.Object]. A shallow copy is enough for printers.
func (d *Description) DeepCopyObject() runtime.Object { return new(*d) }
