// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/cilium/statedb"
	"github.com/cilium/statedb/index"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/strictjson"
)

// TableName is the name of the StateDB table that mirrors the journal's entries.
const TableName = "networkdriver-journal"

const version = 1

// Entry is the journal's record of one device. It exists from before the device's first change until the device is
// restored. Entries are immutable.
type Entry struct {
	Version int `json:"version"`
	// Driver, Node and Pool are the names under which the device was allocated.
	Driver string `json:"driver"`
	Node   string `json:"node"`
	Pool   string `json:"pool"`
	// BootID identifies the boot in which the entry was written. A reboot resets everything that the entry describes.
	BootID string `json:"bootID"`
	// Name is the device's name on the node. Device is the encoded device with its original state, and Manager is the
	// device manager that can decode it.
	Name    string                  `json:"name"`
	Manager types.DeviceManagerType `json:"manager"`
	Device  json.RawMessage         `json:"device,omitempty"`
	// ShareID is [tables.DRAAllocation.ShareID].
	ShareID kubetypes.UID `json:"shareID,omitempty"`
	// The claim and pod fields identify the device's owner. Request and Config are what the claim requested.
	ClaimNamespace string             `json:"claimNamespace"`
	ClaimName      string             `json:"claimName"`
	ClaimUID       kubetypes.UID      `json:"claimUID"`
	PodName        string             `json:"podName"`
	PodUID         kubetypes.UID      `json:"podUID"`
	Request        string             `json:"request"`
	Config         types.DeviceConfig `json:"config"`
	// PodClaim is [tables.DRAAllocation.PodClaim].
	PodClaim string `json:"podClaim,omitempty"`
	// Remarks is [tables.DRAAllocation.Remarks].
	Remarks tables.Remarks `json:"remarks,omitempty"`
	// ServiceAddresses is [tables.DRAAllocation.ServiceAddresses].
	ServiceAddresses types.ServiceAddresses `json:"serviceAddresses,omitempty"`
	// Committed is true from the end of the device's setup until its release
	// begins. Kubelet does not rely on an uncommitted device, so a restarted agent releases it.
	Committed bool `json:"settled"`
	// IndexBeforeRebind is the device's interface index before a driver rebind began. See [tables.DRAAllocation.IndexBeforeRebind].
	IndexBeforeRebind int `json:"spent,omitempty"`

	// Quarantine is the reason why the device can be neither used nor released, or empty. It is never written to the
	// file.
	Quarantine string `json:"quarantine,omitempty"`
}

// decode decodes and validates an entry. An error names the invalid field.
func decode(data []byte) (*Entry, error) {
	e := &Entry{}
	if err := strictjson.Unmarshal(data, e); err != nil {
		return nil, err
	}
	if err := e.check(); err != nil {
		return nil, err
	}
	return e, nil
}

func (e *Entry) check() error {
	switch {
	case e.Version != version:
		return fmt.Errorf("version: %d is not supported, only %d", e.Version, version)
	case len(validation.IsDNS1123Label(e.Name)) > 0:
		return fmt.Errorf("name: %.64q is not a valid device name", e.Name)
	case e.Driver == "" || e.Pool == "" || e.BootID == "" || e.Manager == "" || e.ClaimNamespace == "" || e.ClaimName == "" ||
		e.ClaimUID == "" || e.PodUID == "":
		return errors.New("driver, pool, bootID, manager, claimNamespace, claimName, claimUID and podUID are required")
	case len(e.Device) == 0 || string(e.Device) == "null":
		return errors.New("device: is missing")
	}
	if e.Quarantine != "" {
		return errors.New("quarantine: must not be set in a file")
	}
	if err := e.Config.Check(); err != nil {
		return fmt.Errorf("config.%w", err)
	}
	return nil
}

// Claim returns the claim that owns the device.
func (e *Entry) Claim() tables.ClaimRef {
	return tables.ClaimRef{Namespace: e.ClaimNamespace, Name: e.ClaimName, UID: e.ClaimUID}
}

// Row returns the allocation table row for the entry. device is the decoded [Entry.Device].
func (e *Entry) Row(device types.Device) *tables.DRAAllocation {
	return &tables.DRAAllocation{
		DeviceName:        e.Name,
		ShareID:           e.ShareID,
		Manager:           e.Manager,
		PreparedDevice:    device,
		Pool:              e.Pool,
		PodUID:            e.PodUID,
		ClaimUID:          e.ClaimUID,
		Config:            e.Config,
		ClaimNamespace:    e.ClaimNamespace,
		ClaimName:         e.ClaimName,
		PodName:           e.PodName,
		Request:           e.Request,
		PodClaim:          e.PodClaim,
		Remarks:           e.Remarks,
		ServiceAddresses:  e.ServiceAddresses,
		IndexBeforeRebind: e.IndexBeforeRebind,
	}
}

// Restore decodes the entry's device with its manager, and returns its row. It changes nothing on the node.
func (e *Entry) Restore(managers map[types.DeviceManagerType]device.Manager) (*tables.DRAAllocation, error) {
	manager := managers[e.Manager]
	if manager == nil {
		return nil, fmt.Errorf("it names device manager %.64q, which this agent does not have", e.Manager)
	}
	store := device.UncommittedJournal
	if e.Committed {
		store = device.Journal
	}
	dev, err := manager.Decode(e.Device, store)
	if err != nil {
		return nil, err
	}
	if name := dev.IfName(); name != e.Name {
		return nil, fmt.Errorf("it has device %.64q", name)
	}
	row := e.Row(dev)
	row.State = tables.StateUnlocated
	return row, nil
}

// TableHeader implements [statedb.TableWritable].
func (e *Entry) TableHeader() []string {
	return []string{"Name", "Manager", "Pool", "Claim", "Pod", "Committed", "Quarantine"}
}

// TableRow implements [statedb.TableWritable].
func (e *Entry) TableRow() []string {
	return []string{
		e.Name, e.Manager.String(), e.Pool, e.Claim().String(), e.ClaimNamespace + "/" + e.PodName, fmt.Sprint(e.Committed), e.Quarantine,
	}
}

var nameIndex = statedb.Index[*Entry, string]{
	Name:       "name",
	FromObject: func(e *Entry) index.KeySet { return index.NewKeySet(index.String(e.Name)) },
	FromKey:    index.String,
	FromString: index.FromString,
	Unique:     true,
}

// ByName queries the entries by the device's name.
var ByName = nameIndex.Query

// NewTable registers the table of entries.
func NewTable(db *statedb.DB) (statedb.RWTable[*Entry], error) {
	return statedb.NewTable(db, TableName, nameIndex)
}
