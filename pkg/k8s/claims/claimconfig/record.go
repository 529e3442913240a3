// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"encoding/json"
	"fmt"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/strictjson"
)

// RecordVersion is the version that the agent writes. It reads all versions from 1 alike. A reader refuses unknown
// fields in the configuration, so a new field needs no new version.
const RecordVersion = 13

// DeviceManagerType names a device manager. It is published as the deviceManager attribute and is what a pool
// filter's deviceManagers lists.
type DeviceManagerType string

func (t DeviceManagerType) String() string { return string(t) }

// Record is the persistent state of one prepared device, stored in status.devices[].data of its ResourceClaim. It
// survives a reboot of the node and the loss of the journal. Anyone who can write the claim's status can forge it, so
// the agent uses it only if it matches the claim's allocation and the device.
type Record struct {
	Version int `json:"version"`
	// Manager is the device manager that restores the device.
	Manager DeviceManagerType `json:"manager"`
	// PodUID is the pod that the device was prepared for.
	PodUID kubetypes.UID `json:"podUID"`
	// BootID is the kernel's boot id at Setup (/proc/sys/kernel/random/boot_id). Kernel state does not outlive a boot.
	BootID string `json:"bootID"`
	// Journal is the ID of the journal that has an entry for the device while it is prepared. It is empty in records
	// from agents without a journal.
	Journal string `json:"journal,omitempty"`
	// Config is the claim's configuration for the device.
	Config DeviceConfig `json:"config"`
	// Device is the prepared device, for the manager's RestoreDevice.
	Device json.RawMessage `json:"device"`
	// ServiceAddresses are those that the device's interface has now.
	ServiceAddresses ServiceAddresses `json:"serviceAddresses,omitempty"`
}

// DecodeRecord decodes a record and validates its fields. The caller must check that it matches the claim and the
// device.
func DecodeRecord(raw []byte) (Record, error) {
	var r Record
	if err := json.Unmarshal(raw, &r); err != nil {
		return Record{}, fmt.Errorf("decode record: %w", err)
	}
	if r.Version < 1 || r.Version > RecordVersion {
		return Record{}, fmt.Errorf("record has version %d, versions 1 to %d are understood", r.Version, RecordVersion)
	}
	stored := struct{ Config json.RawMessage }{json.RawMessage("{}")}
	err := json.Unmarshal(raw, &stored)
	if err == nil {
		err = strictjson.Unmarshal(stored.Config, &DeviceConfig{})
	}
	if err != nil {
		return Record{}, fmt.Errorf("record: config, which a newer release may have written: %w", err)
	}
	if r.Manager == "" || r.PodUID == "" || r.BootID == "" || len(r.Device) == 0 || string(r.Device) == "null" {
		return Record{}, fmt.Errorf("record is incomplete: manager, podUID, bootID and device are needed")
	}
	if err := r.Config.Check(); err != nil {
		return Record{}, fmt.Errorf("record: config.%w", err)
	}
	if len(r.ServiceAddresses) > MaxServiceAddresses {
		return Record{}, fmt.Errorf("record: serviceAddresses has more than %d entries", MaxServiceAddresses)
	}
	return r, nil
}
