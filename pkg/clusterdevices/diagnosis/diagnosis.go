// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package diagnosis finds out why a pod lacks its devices, and what to do. It only reads from the API server.
package diagnosis

import (
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
)

// maxEvents is the number of recent events in a diagnosis.
const maxEvents = 20

// Diagnosis is everything that the API server knows about a pod's devices.
type Diagnosis struct {
	metav1.TypeMeta `json:",inline"`

	Pod PodState `json:"pod"`
	// Node is the state of the driver on the pod's node. It is nil if the pod is unscheduled or the node has no
	// NodeConfig.
	Node   *NodeState   `json:"node,omitempty"`
	Claims []ClaimState `json:"claims"`
	// Networks lists the networks that the claims name.
	Networks []NetworkState `json:"networks,omitempty"`
	// Events lists the recent events of the pod and its claims, oldest first.
	Events []Event `json:"events,omitempty"`
	// Missing lists the problems at each step of the pod's path that fails, with the cause first. It is empty if the
	// pod has everything that it requests.
	Missing []Finding `json:"missing"`
	// Unread lists the data that could not be read and is missing from the diagnosis.
	Unread []Gap `json:"unread,omitempty"`

	// nextSteps say how to look beyond what the API shows.
	nextSteps []string
}

// DeepCopyObject implements [runtime.Object]. The copy is shallow, which is enough because printers do not modify
// objects.
func (s *Diagnosis) DeepCopyObject() runtime.Object {
	c := *s
	return &c
}

// PodState summarizes the pod.
type PodState struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Node      string `json:"node,omitempty"`
	Phase     string `json:"phase"`
	// Waiting lists the reasons and messages for which the pod or its containers are waiting.
	Waiting []string `json:"waiting,omitempty"`
}

// NodeState is the state of the driver on a node.
type NodeState struct {
	Name       string             `json:"name"`
	Driver     string             `json:"driver"`
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// ClaimState is a claim of the pod.
type ClaimState struct {
	// PodClaim is the claim's name in the pod spec. Containers lists the containers that reference it.
	PodClaim   string   `json:"podClaim"`
	Containers []string `json:"containers,omitempty"`
	// Template is the claim's template, if any. Name is the ResourceClaim's name, or empty until it is created.
	Template string `json:"template,omitempty"`
	Name     string `json:"name,omitempty"`
	// Requests and Parameters describe what the claim requests.
	Requests   []Request   `json:"requests,omitempty"`
	Parameters []Parameter `json:"parameters,omitempty"`
	// Devices lists the allocated devices.
	Devices []inventory.ListedDevice `json:"devices,omitempty"`
	// ReservedFor are the pods that may use the claim.
	ReservedFor []string `json:"reservedFor,omitempty"`
	// templateNetworks are those whose classes the template requests, while there is no claim.
	templateNetworks []string
}

// Request is a request or subrequest of a claim.
type Request struct {
	Name  string `json:"name"`
	Class string `json:"class"`
	// Count is the number of devices, 0 for all that match.
	Count     int64    `json:"count"`
	Selectors []string `json:"selectors,omitempty"`
	// Offered counts the available devices. It is set only for an unallocated claim.
	Offered *Availability `json:"offered,omitempty"`

	tolerations []resourceapi.DeviceToleration
}

// Parameter is an opaque device configuration from the claim or a device class.
type Parameter struct {
	// Source is "claim" or "device class".
	Source string `json:"source"`
	// Requests lists the requests that the parameters apply to. Empty means all.
	Requests []string              `json:"requests,omitempty"`
	Driver   string                `json:"driver"`
	Values   *runtime.RawExtension `json:"values,omitempty"`
}

// NetworkState is a network that a claim names.
type NetworkState struct {
	Name  string   `json:"name"`
	Found bool     `json:"found"`
	VLAN  int32    `json:"vlan,omitempty"`
	Pools []string `json:"pools,omitempty"`
	// Unread is true if the caller cannot read networks, so that Found says nothing.
	Unread bool `json:"unread,omitempty"`
	// DHCP is true if a server assigns the IPv4 addresses, which the driver does not count.
	DHCP bool `json:"dhcp,omitempty"`
	// Used and Free count the network's addresses.
	Used int64 `json:"used,omitempty"`
	Free int64 `json:"free,omitempty"`
	// FreeByFamily is the display form that kubectl get ndnet shows. An IPv6 subnet has more addresses than Free can
	// count.
	FreeByFamily string             `json:"-"`
	Conditions   []metav1.Condition `json:"conditions,omitempty"`
	// Addresses lists the addresses that the pod's claims hold, and the Released ones reserved for the pod's name.
	Addresses []HeldAddress `json:"addresses,omitempty"`
}

// HeldAddress is an address that one of the pod's claims holds, or that is reserved for the pod's name.
type HeldAddress struct {
	Address string `json:"address"`
	State   string `json:"state"`
	Node    string `json:"node"`
	PodUID  string `json:"podUID"`
}

// Event is a Kubernetes event of the pod or one of its claims.
type Event struct {
	Last    metav1.Time `json:"last"`
	Type    string      `json:"type"`
	Object  string      `json:"object"`
	Reason  string      `json:"reason"`
	From    string      `json:"from,omitempty"`
	Count   int32       `json:"count"`
	Message string      `json:"message"`
}

const (
	sourceClaim = "claim"
	sourceClass = "device class"
)
