// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimdevices

import (
	"encoding/json"
	"errors"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
)

// Record is the part of the agent's types.Record that the operator and the kubectl plugin read. It is untrusted, because
// anyone who can write the claim's status can change it.
type Record struct {
	PodUID kubetypes.UID
	Config Config
	// Only some kinds of devices have a PCI address.
	Device struct{ PCIAddr string }
}

// Config is a part of types.DeviceConfig.
type Config struct {
	Network, PodIfName, Driver string
	VLAN, MTU                  int32
	RDMA                       bool
	BondMember                 int
	Addresses                  []string
	CNI                        *struct{}
	Annotated                  struct{ MAC string }
	PFShare                    struct{ VF string }
	// Joined is nil for a device without a network.
	Joined *netsettings.Network

	// The plugin displays these parameters as they are stored.
	MAC, Bond, Routes, InterfaceSysctlIPv4, InterfaceSysctlIPv6 json.RawMessage
}

// ReadRecord returns the record in a device's status, or the zero value if it has none. It ignores the version, unknown
// fields and fields of another type, so that the devices of newer agents stay visible during an upgrade.
func ReadRecord(status *resourceapi.AllocatedDeviceStatus) (r Record) {
	if status.Data == nil {
		return r
	}
	err := json.Unmarshal(status.Data.Raw, &r)
	if _, skippedField := errors.AsType[*json.UnmarshalTypeError](err); err != nil && !skippedField {
		return Record{}
	}
	return r
}
