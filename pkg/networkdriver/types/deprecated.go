// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import (
	"context"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// Checker is a device manager whose prepared devices can drift, such as a VF whose VLAN someone changes on the PF.
//
// Deprecated: The agent still supports this interface, but its own devices no longer depend on it.
type Checker interface {
	// Check reports for each device how it differs from what Setup configured, or nil. It changes nothing and reads
	// little, because pod starts wait for it. A [WrongVLANError] means that the device must leave its pod.
	Check(ctx context.Context, devices []Prepared) []error
}

// Unfinished is a device manager that can undo a Setup that a crash of the agent interrupted.
//
// Deprecated: The agent still supports this interface, but its own devices no longer depend on it.
type Unfinished interface {
	// RestoreUnfinished decodes a device that may not be prepared. The result is usable only for Free.
	RestoreUnfinished(data []byte) (Device, error)
}

// Noted is a device that stores more in the journal than in the claim status. The additional data is too large for a
// claim status or must not be trusted from there, and it is valid only until the node reboots.
//
// Deprecated: The agent still supports this interface, but its own devices no longer depend on it.
type Noted interface {
	// MarshalNote returns the output of MarshalJSON with the additional data.
	MarshalNote() ([]byte, error)
	// RestoreNote returns the device with the additional data from the output of MarshalNote.
	RestoreNote(note []byte) (Device, error)
}

// Rebindable is a device whose Setup may bind another driver, which removes its interface.
//
// Deprecated: The agent still supports this interface, but its own devices no longer depend on it.
type Rebindable interface {
	// BindBack binds the original driver, waits for the interface, and returns the device with that interface. The
	// caller restores the interface before Free. BindBack is idempotent, and returns the device unchanged if its driver
	// never changed.
	BindBack(ctx context.Context) (Device, error)
}

// Renewable is a device whose interface belongs to hardware and outlives its pod. If the pod stacks an interface on it
// and moves that upper interface to another network namespace, the upper interface outlives the pod too. Only
// recreating the lower interface destroys the upper one.
//
// Deprecated: The agent still supports this interface, but its own devices no longer depend on it.
type Renewable interface {
	Device
	// Spend returns the prepared device in the form that is valid after Renew, and changes nothing.
	Spend(ctx context.Context) (Renewable, error)
	// Renew recreates the interface on the host and waits for it. The caller restores the interface before Free. If
	// begun is true, the old interface is already gone. It is no error if the device is gone or has another driver.
	Renew(ctx context.Context, begun bool) error
}

// Exposed is a prepared device that programs can open directly.
//
// Deprecated: The agent still supports this interface, but its own devices no longer depend on it.
type Exposed interface {
	// Exposes reports whether the configuration lets programs open the device. Those programs then lock the memory that
	// the device uses.
	Exposes(cfg DeviceConfig) bool
	// Exposure returns the device files that containers get. The error says what is missing.
	Exposure(cfg DeviceConfig) (Exposure, error)
}

// IsExposed reports whether programs can open the device directly.
//
// Deprecated: The agent no longer uses it.
func IsExposed(dev Device, cfg DeviceConfig) bool {
	e, ok := dev.(Exposed)
	return ok && e.Exposes(cfg)
}

// ExposureOf returns the device files that containers get with the configuration.
//
// Deprecated: The agent no longer uses it.
func ExposureOf(dev Device, cfg DeviceConfig) (Exposure, error) {
	if !IsExposed(dev, cfg) {
		return Exposure{}, nil
	}
	return dev.(Exposed).Exposure(cfg)
}

// Verbed is a device whose interface may have an RDMA device.
//
// Deprecated: The agent still supports this interface, but its own devices no longer depend on it.
type Verbed interface {
	// RDMADevice returns the RDMA device that the interface had on the host, or zero.
	RDMADevice() rdma.Device
}

// RDMADeviceOf returns the RDMA device of the device's interface, or zero.
//
// Deprecated: The agent no longer uses it.
func RDMADeviceOf(dev Device) rdma.Device {
	if v, ok := dev.(Verbed); ok {
		return v.RDMADevice()
	}
	return rdma.Device{}
}

// Owned is a NIC that other programs on the node could also move into a pod.
//
// Deprecated: The agent still supports this interface, but its own devices no longer depend on it.
type Owned interface {
	// NIC returns the key that all those programs use for the NIC ([nic.Identity.Key]).
	NIC() string
}

// Addressed is a prepared device whose interface has its own addresses and routes on the host.
//
// Deprecated: The agent still supports this interface, but its own devices no longer depend on it.
type Addressed interface {
	// Addressing returns the addresses and routes from before Setup.
	Addressing() nic.Addressing
}

// Shared is a device that several claims use at the same time, each through its own interface. It is never set up
// itself. A share is a [Device] like any other, with its own name on the node.
//
// Deprecated: The agent still supports this interface, but its own devices no longer depend on it.
type Shared interface {
	Device
	// Shares is the number of shares that can exist at once, at least one.
	Shares() int
	// Share returns the share with the name. Whatever must be stable when the same claim is prepared again, such as
	// the MAC address, is derived from owner.
	Share(name, owner string) Device
}

// Share is a device that is a share of a [Shared] device.
//
// Deprecated: The agent still supports this interface, but its own devices no longer depend on it.
type Share interface {
	// SharedName returns the name of the shared device.
	SharedName() string
}

// Kind describes how to configure and create the managers of one kind of device.
//
// Deprecated: The agent no longer uses it.
type Kind struct {
	// Type is published and stored, so it must never change.
	Type DeviceManagerType
	// Config extracts the kind's part of the configuration, which may be nil. It returns nil if the kind is disabled.
	Config func(*v2alpha1.CiliumNetworkDriverDeviceManagerConfig) any
	// Start is called once and creates the state that successive managers share. It returns a constructor that takes a
	// result of Config. A manager created from nil only restores devices.
	Start func(Node) func(config any) DeviceManager
}

// NewKind returns a kind whose managers are configured by a C. configOf returns nil if the kind is disabled, and start
// implements [Kind.Start].
//
// Deprecated: The agent no longer uses it.
func NewKind[C any](
	manager DeviceManagerType,
	configOf func(v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *C,
	start func(Node) func(*C) DeviceManager,
) Kind {
	return Kind{
		Type: manager,
		Config: func(all *v2alpha1.CiliumNetworkDriverDeviceManagerConfig) any {
			if all == nil {
				return nil
			}
			if c := configOf(*all); c != nil {
				return c
			}
			return nil
		},
		Start: func(node Node) func(any) DeviceManager {
			make := start(node)
			return func(config any) DeviceManager {
				c, _ := config.(*C)
				return make(c)
			}
		},
	}
}
