// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/strictjson"
)

// The versions of the record format. This release reads all of them alike. It writes the one that [RecordVersionOf]
// returns, because release 0.10.0 refuses a record with any other.
const (
	// RecordVersion is the version of a record without a network.
	RecordVersion = 1
	// RecordVersionNetwork marks a record with a network. An older agent would remove the device from its VLAN.
	RecordVersionNetwork = 2
	// RecordVersionAddresses marks a record with requested addresses or routes. An older agent would attach the device
	// without them.
	RecordVersionAddresses = 3
	// RecordVersionDriver marks a record with a requested driver. An older agent would leave that driver bound.
	RecordVersionDriver = 4
	// RecordVersionRDMA marks a record with an RDMA device. An older agent would start containers without it.
	RecordVersionRDMA = 5
	// RecordVersionAllocateOnly marks a record of a device that a CNI plugin attaches. An older agent would configure
	// and move the device itself.
	RecordVersionAllocateOnly = 6
	// RecordVersionLink marks a record with a setting that release 0.2.0 does not know, such as a MAC address or a
	// bond. That agent would attach the device without the setting and would not undo it. Release 0.2.0 also leaves the
	// device's journal entry alone, because each of these settings is a field or a value that it refuses.
	RecordVersionLink = 7
	// RecordVersionExtended marks a record whose configuration has any field that release 0.3.0 lacks. That release
	// refuses the record for its version and the journal entry for the field, and so leaves the device alone.
	RecordVersionExtended = 8
	// RecordVersion9 marks a record with a setting that release 0.4.0 does not know, such as dhcp.sendHostname. That
	// release refuses the record for its version and the journal entry for the field, and so leaves the device alone.
	RecordVersion9 = 9
	// RecordVersion10 marks a record with a setting that release 0.5.0 does not know, such as keepOnEth0. That release
	// leaves the device alone, for the same reasons.
	RecordVersion10 = 10
	// RecordVersion11 marks a record with a setting that release 0.6.0 does not know, such as pfShare. That release
	// refuses the record, and quarantines the device for its journal entry, so that no other claim gets it.
	RecordVersion11 = 11
	// RecordVersion12 marks a record with a setting that release 0.7.0 does not know, such as clock. That release
	// leaves the device alone, for the same reasons.
	RecordVersion12 = 12
	// RecordVersionStrict marks a record with any field that release 0.8.0 lacks. It is the last version: a reader
	// refuses its unknown fields, so a new field needs no new version.
	RecordVersionStrict = 13
)

// RecordVersionOf returns the version in which a device with the configuration is recorded.
func RecordVersionOf(cfg DeviceConfig) int {
	switch {
	case !cfg.fitsVersion12():
		return RecordVersionStrict
	case cfg.Clock != "" || cfg.IsTuned():
		return RecordVersion12
	case cfg.PFShare != nil || cfg.Numbered != nil:
		return RecordVersion11
	case cfg.needsVersion10():
		return RecordVersion10
	case cfg.needsVersion9():
		return RecordVersion9
	case !cfg.fitsVersion7():
		return RecordVersionExtended
	case cfg.needsVersionLink():
		return RecordVersionLink
	case cfg.AllocateOnly:
		return RecordVersionAllocateOnly
	case cfg.RDMA:
		return RecordVersionRDMA
	case cfg.Driver != "":
		return RecordVersionDriver
	case len(cfg.Addresses) > 0 || len(cfg.Routes) > 0:
		return RecordVersionAddresses
	case cfg.Joined != nil:
		return RecordVersionNetwork
	default:
		return RecordVersion
	}
}

func (c DeviceConfig) needsVersion10() bool {
	return c.Annotated != nil || c.Joined != nil && len(c.Joined.KeepOnEth0) > 0
}

func (c DeviceConfig) needsVersion9() bool {
	return c.VirtualMachine() != nil || c.Joined != nil && c.Joined.DHCP != nil && c.Joined.DHCP.SendHostname
}

func (c DeviceConfig) needsVersionLink() bool {
	n := c.InPod()
	return c.IPv4Addr.Addr.IsValid() || c.IPv6Addr.Addr.IsValid() || c.MAC != "" || c.PodMTU != 0 || c.hasSysctls() ||
		c.Bond != nil || c.Userspace ||
		n != nil && (n.Link != nil || n.DHCP != nil || n.Detection != "" || n.OutsideRanges ||
			slices.ContainsFunc(n.Routes, isNewRoute))
}

// isNewRoute reports whether release 0.2.0 could not add the resolved route.
func isNewRoute(r Route) bool { return r.Preferred || r.OnLink || !r.Via.IsValid() }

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
}

// DecodeRecord decodes a record and validates its fields. The caller must check that it matches the claim and the
// device.
func DecodeRecord(raw []byte) (Record, error) {
	var r Record
	if err := json.Unmarshal(raw, &r); err != nil {
		return Record{}, fmt.Errorf("decode record: %w", err)
	}
	if r.Version < RecordVersion || r.Version > RecordVersionStrict {
		return Record{}, fmt.Errorf("record has version %d, versions %d to %d are understood",
			r.Version, RecordVersion, RecordVersionStrict)
	}
	stored := struct{ Config json.RawMessage }{json.RawMessage("{}")}
	err := json.Unmarshal(raw, &stored)
	if err = cmp.Or(err, strictjson.Unmarshal(stored.Config, &DeviceConfig{})); err != nil {
		return Record{}, fmt.Errorf("record: config, which a newer release may have written: %w", err)
	}
	if r.Manager == "" || r.PodUID == "" || r.BootID == "" || len(r.Device) == 0 || string(r.Device) == "null" {
		return Record{}, fmt.Errorf("record is incomplete: manager, podUID, bootID and device are needed")
	}
	if err := r.Config.Check(); err != nil {
		return Record{}, fmt.Errorf("record: config.%w", err)
	}
	return r, nil
}
