// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimdevices

import (
	"encoding/json"
	"errors"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
)

// ReadRecord returns the record in a device's status, or the zero value if it has none. It ignores the version, unknown
// fields and fields of another type, so that the devices of newer agents stay visible during an upgrade. The result is
// untrusted, because anyone who can write the claim's status can change it.
func ReadRecord(status *resourceapi.AllocatedDeviceStatus) (r claimconfig.Record) {
	if status.Data == nil {
		return r
	}
	err := json.Unmarshal(status.Data.Raw, &r)
	if _, skippedField := errors.AsType[*json.UnmarshalTypeError](err); err != nil && !skippedField {
		return claimconfig.Record{}
	}
	return r
}

// PCIFunction is what the record of a VF or a physical NIC says about its device.
type PCIFunction struct {
	PCIAddr string
	// KernelIfName is empty for a function that had no interface on the host.
	KernelIfName string
}

// PCIFunctionOf returns a value without a PCIAddr for the other kinds of device.
func PCIFunctionOf(r claimconfig.Record) (f PCIFunction) {
	_ = json.Unmarshal(r.Device, &f) // Each device manager chooses its own format.
	return f
}
