// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package types defines the types that the components of the network driver share: devices and their managers, the
// configuration that a claim requests, and the record of a prepared device in the claim's status.
package types

import (
	"context"
	"encoding/json"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/nic"
)

// AttributeMultusDeviceID is the attribute from which Multus reads the PCI address that it passes to a CNI plugin.
const AttributeMultusDeviceID resourceapi.QualifiedName = "k8s.cni.cncf.io/deviceID"

// Attributes are the attributes of a device in a ResourceSlice.
type Attributes = map[resourceapi.QualifiedName]resourceapi.DeviceAttribute

// Device is one network device, in the form that StateDB tables hold. Values are immutable because table readers share
// them, so Setup and Merge return new values. [json.Marshaler] encodes a device, and [DeviceManager.RestoreDevice]
// decodes it.
type Device interface {
	json.Marshaler

	// IfName is the device's name in ResourceSlices, not an interface name. It is a DNS label that is unique on the
	// node and does not change when the interface is renamed.
	IfName() string

	// KernelIfName is the interface name on the host, or the last known one while the interface is in a pod. It is
	// empty for a device without an interface.
	KernelIfName() string

	// Attrs returns at most 21 attributes to publish, with names that are valid in a ResourceSlice. The driver adds the
	// rest: pool, deviceManager, the Multus resource name, and up to eight from the administrator. Invalid string
	// values are omitted.
	Attrs() Attributes

	// Match reports whether the device passes the filter. All fields that are set must match; an empty filter matches.
	Match(filter *v2alpha1.CiliumNetworkDriverDeviceFilter) bool

	// Link returns how to recognize the device's interface in any network namespace. It is zero for a device without an
	// interface.
	Link() nic.Identity

	// HostState returns the state that the interface had on the host before Setup and is restored to. It is meaningful
	// only for a prepared device.
	HostState() nic.State

	// Validate refuses a configuration that the device cannot apply. It changes nothing. The error names the parameter.
	Validate(cfg DeviceConfig) error

	// Setup applies the whole configuration on the host and returns the prepared device, which has a snapshot of the
	// earlier state. It does not move the interface; package links does. Setup is idempotent, keeps an existing
	// snapshot, and undoes its changes on failure.
	Setup(ctx context.Context, cfg DeviceConfig) (Device, error)

	// Free restores the snapshot after the interface has returned to the host. It is idempotent, and it is not an
	// error if the device is gone.
	Free(ctx context.Context, cfg DeviceConfig) error

	// Merge completes this newly scanned device with data from the prepared device. A scan cannot see that data, such
	// as the interface name, while the interface is in a pod.
	Merge(prepared Device) Device
}

// Prepared is a prepared device with its configuration.
type Prepared struct {
	Device Device
	Config DeviceConfig
	// Attachment is nil unless the device is known to be in a pod.
	Attachment *Attachment
}

// WrongVLANError reports that a device is not in its claim's VLAN. Such a device may be in another tenant's network.
type WrongVLANError struct {
	// Reason names the actual VLAN and the expected one.
	Reason string
}

func (e WrongVLANError) Error() string { return e.Reason }

// Exposure lists what containers need to open a device directly. It is zero for a device that is used only through its
// network interface.
type Exposure struct {
	// Address is the device's bus address, such as 0000:03:00.1.
	Address string
	// Nodes are the paths of the device files, which are the same on the host and in the container.
	Nodes []string
	// IOMMUGroup is the number of the IOMMU group whose device file is in Nodes, or nil. The number can change when the
	// device is recreated.
	IOMMUGroup *int64
}

// Rememberer is a device with host state that Setup changes. The journal gets the result before Setup.
type Rememberer interface {
	// Remember returns the device with a snapshot of that state, and changes nothing. An existing snapshot is kept.
	Remember(ctx context.Context, cfg DeviceConfig) (Device, error)
}
