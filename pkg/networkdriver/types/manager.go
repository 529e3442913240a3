// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package types

import (
	"context"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

const (
	// DeviceManagerTypeSRIOV manages SR-IOV virtual functions.
	DeviceManagerTypeSRIOV DeviceManagerType = "sr-iov"
	// DeviceManagerTypeDummy manages Linux dummy links.
	DeviceManagerTypeDummy DeviceManagerType = "dummy"
	// DeviceManagerTypeMacvlan manages the parents of macvlan subinterfaces.
	DeviceManagerTypeMacvlan DeviceManagerType = "macvlan"
	// DeviceManagerTypeIPvlan manages the parents of ipvlan subinterfaces.
	DeviceManagerTypeIPvlan DeviceManagerType = "ipvlan"
	// DeviceManagerTypeBridge manages Linux bridges.
	DeviceManagerTypeBridge DeviceManagerType = "bridge"
	// DeviceManagerTypeIPoIB manages the child interfaces of InfiniBand ports.
	DeviceManagerTypeIPoIB DeviceManagerType = "ipoib"
)

// DeviceManager discovers one kind of device and decodes prepared devices from their records.
type DeviceManager interface {
	Type() DeviceManagerType

	// Run publishes a complete snapshot after the first scan and after each change, until the context ends. A failed
	// scan is not published, so the last good inventory stays.
	Run(ctx context.Context, publish func(Snapshot)) error

	// RestoreDevice decodes a prepared device from its claim status record, and changes nothing. The data is untrusted:
	// RestoreDevice refuses anything that is not a complete device of this manager, and prefers what the kernel
	// reports.
	RestoreDevice(data []byte) (Device, error)
}

// Snapshot is the result of one scan.
type Snapshot struct {
	// Devices is the complete inventory. Any other device is unpublished, unless Skipped lists it with a cause.
	Devices []Device
	// Skipped are the devices left out, each with its reason.
	Skipped []Skipped
	// Problems are the parts of the configuration that cannot be applied at the moment.
	Problems []Problem
	// PFs reports on the physical functions that the manager configures.
	PFs []v2alpha1.PFStatus
}

// Skipped is a device that a manager found but does not publish.
type Skipped struct {
	// Device is the name that the device would have, or its address.
	Device string
	// Reason tells the user why the device is skipped.
	Reason string
	// Cause and Of identify the device's health condition. They are empty for a device that is skipped on purpose.
	Cause Cause  `json:",omitempty"`
	Of    string `json:",omitempty"`
	// WantedBy is the pool that would have the device if its filter set policyRouted, or "".
	WantedBy string `json:",omitempty"`
}

// Problem is something in the configuration or on the host that stops a manager from applying its configuration.
type Problem struct {
	// Field is the path of the NodeConfig field, relative to spec.deviceManagerConfigs, such as
	// sriov.ifaces[0].vfCount.
	Field string
	// Message names the object, the value, and what is allowed.
	Message string
	// Interface is the PF or parent that the field belongs to, as the configuration names it. It may be empty.
	Interface string `json:",omitempty" yaml:",omitempty"`
}
