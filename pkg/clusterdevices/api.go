// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package clusterdevices

import (
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/ndev/advice"
	"github.com/cilium/networkdriver/internal/ndev/diagnosis"
	"github.com/cilium/networkdriver/internal/ndev/inventory"
)

const (
	// APIVersion is the apiVersion in JSON and YAML output.
	APIVersion = inventory.APIVersion
	// StateFree means that the device is not allocated to a claim.
	StateFree = inventory.StateFree
	// StateFull means that a parent has reached its limit of subinterfaces, or that a published PF has no VF left.
	StateFull = inventory.StateFull
	// StateAllocated means that the device is allocated, but the node has not prepared it yet.
	StateAllocated = inventory.StateAllocated
	// StateNotPublished means that the node deliberately does not publish the device.
	StateNotPublished = inventory.StateNotPublished
)

// The result of [Cluster.Devices], and its parts.
type (
	DeviceList = inventory.DeviceList
	Device     = inventory.Device
	Use        = inventory.Use
	Problem    = inventory.Problem
)

// The result of [Cluster.Diagnose], and its parts.
type (
	Diagnosis    = diagnosis.Diagnosis
	Finding      = diagnosis.Finding
	PodState     = diagnosis.PodState
	NodeState    = diagnosis.NodeState
	ClaimState   = diagnosis.ClaimState
	Request      = diagnosis.Request
	Availability = diagnosis.Availability
	Parameter    = diagnosis.Parameter
	NetworkState = diagnosis.NetworkState
	HeldAddress  = diagnosis.HeldAddress
	Event        = diagnosis.Event
)

type (
	// Options filter devices.
	Options = inventory.Options
	// Key identifies a device as the scheduler does.
	Key = inventory.Key
	// Agent is the state of a node's agent, as reported in its node config.
	Agent = inventory.Agent
	// PublishedDevice is a device in a ResourceSlice.
	PublishedDevice = inventory.PublishedDevice
)

// AgentOf extracts the agent's state from a node config.
func AgentOf(config *v2alpha1.CiliumNetworkDriverNodeConfig) *Agent { return inventory.AgentOf(config) }

// PublishedDevices returns the devices of a slice.
func PublishedDevices(slice *resourceapi.ResourceSlice) []PublishedDevice {
	return inventory.PublishedDevices(slice)
}

// UsesOf returns the devices that a claim holds.
func UsesOf(claim *resourceapi.ResourceClaim) map[Key]*Use { return inventory.UsesOf(claim) }

// SharesOf maps each shared device to the keys of its allocated shares.
func SharesOf(uses map[Key]*Use) map[Key][]Key { return inventory.SharesOf(uses) }

// Unpublished returns a device that a claim holds but that is no longer in any ResourceSlice.
func Unpublished(k Key, use *Use) Device { return inventory.Unpublished(k, use) }

// Safe escapes text from the cluster for display on one line.
func Safe(text string) string { return advice.Safe(text) }
