// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	agentdevice "github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// device is the driver's view of a VF or a virtual link. Its JSON form is stored in the claim status and the journal.
type device struct {
	agentdevice.Defaults

	// Made distinguishes successive virtual links of the same name. It is 0 if the device is not prepared.
	Virtual bool `json:"virtual,omitempty"`
	Made    int  `json:"made,omitempty"`
	Share   bool `json:"share,omitempty"`
	note    note

	Name   string `json:"name"`
	VF     int    `json:"vf"`
	PFName string `json:"pfName,omitempty"`
	// Driver is the VF's original driver, and Group is the number of its IOMMU group.
	Driver   string    `json:"driver,omitempty"`
	Group    int       `json:"group,omitempty"`
	Kernel   string    `json:"kernelIfName"`
	MAC      string    `json:"mac"`
	Original *original `json:"original,omitempty"`
}

// original is a VF's state before it was prepared.
type original struct {
	Name        string `json:"name"`
	MAC         string `json:"mac"`
	VLAN        int    `json:"vlan"`
	Incarnation int    `json:"incarnation"`
	// Rebound is true if the VF is bound to another driver while the claim has it.
	Rebound bool `json:"rebound,omitempty"`
}

var _ agentdevice.Extended = &device{}

func (d *device) Info() agentdevice.Info {
	info := agentdevice.Info{
		Traits: agentdevice.Traits{Noun: "a simulated device"}, Name: d.Name, KernelIfName: d.Kernel,
		PCI: agentdevice.PCI{IOMMUGroup: new(int64(d.Group))}, VF: agentdevice.VF{PFName: d.PFName, Index: d.VF},
	}
	if d.Share {
		info.ShareOf = sharedNIC
	}
	return info
}

func (d *device) IfName() string       { return d.Name }
func (d *device) KernelIfName() string { return d.Kernel }
func (d *device) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	return map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"ifName": {StringValue: &d.Name}}
}

// Match puts the NIC that a CNI plugin takes into the pool that names it, and all other devices into the other pool.
func (d *device) Match(filter *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	return (d.Name == takenNIC) == (len(filter.IfNames) > 0)
}

func (d *device) Link() nic.Identity {
	switch {
	case d.Virtual:
		return nic.Identity{Kind: "dummy", Alias: d.Name, Index: d.Made}
	case d.Driver == v2alpha1.DriverVFIO, d.Original != nil && d.Original.Rebound:
		return nic.Identity{}
	}
	return nic.PCI(d.Name)
}
func (d *device) Validate(types.DeviceConfig) error { return nil }

func (d *device) HostState() nic.State {
	if d.Original == nil {
		return nic.State{}
	}
	return nic.State{Name: d.Original.Name, MAC: d.Original.MAC}
}

func (d *device) Remember(context.Context, types.DeviceConfig) (types.Device, error) {
	return nil, errors.New("must be called through simNode")
}
func (d *device) Setup(context.Context, types.DeviceConfig) (types.Device, error) {
	return nil, errors.New("must be called through simNode")
}
func (d *device) Free(context.Context, types.DeviceConfig) error {
	return errors.New("must be called through simNode")
}

func (d *device) Merge(prepared types.Device) types.Device {
	merged := *prepared.(*device)
	merged.Original = nil
	merged.Made = 0
	merged.note = note{}
	return &merged
}

func (d *device) MarshalJSON() ([]byte, error) {
	type fields device
	return json.Marshal((*fields)(d))
}

// manager publishes and restores VFs.
type manager struct {
	agentdevice.ManagerDefaults
	agent *agentRun
}

// virtualManager restores virtual links, including those that were never created.
type virtualManager struct{ manager }

func (virtualManager) Type() types.DeviceManagerType { return types.DeviceManagerTypeDummy }

func (m virtualManager) RestoreDevice(data []byte) (types.Device, error) {
	return m.Decode(data, agentdevice.ClaimStatus)
}

func (virtualManager) Decode(data []byte, from agentdevice.Store) (types.Device, error) {
	return agentdevice.Decode(data, from, func(data []byte) (*device, error) {
		d := &device{}
		err := json.Unmarshal(data, d)
		if err == nil && d.Made == 0 && from != agentdevice.UncommittedJournal {
			err = errors.New("made: is missing, the device was not prepared")
		}
		return d, err
	}, (*device).withJournalData)
}

func (manager) Type() types.DeviceManagerType { return types.DeviceManagerTypeSRIOV }

func (m manager) Run(_ context.Context, publish func(types.Snapshot)) error {
	a := m.agent
	isPrepared := func(device string) bool {
		_, _, found := a.Tables.Allocations.Get(a.Tables.DB.ReadTxn(), tables.AllocationsByDevice(device))
		return found
	}
	var found types.Snapshot
	scan := func() { found = a.sim.kernel.snapshot(isPrepared, func(device string) bool { return a.away[device] }) }
	for {
		a.sim.do(&call{
			process: a.process, key: "discover", poll: true, takes: span{150 * time.Millisecond, 4 * time.Second},
			effect: scan,
		})
		publish(found)
	}
}

func (m virtualManager) Run(ctx context.Context, publish func(types.Snapshot)) error {
	virtual := []types.Device{&device{Name: "dummy0", Kernel: "dummy0", VF: vfCount, Virtual: true}}
	if m.agent.sim.hasKinds() {
		virtual = append(virtual, parent{&device{Name: sharedNIC}})
	}
	publish(types.Snapshot{Devices: virtual})
	<-ctx.Done()
	return nil
}

func (m manager) RestoreDevice(data []byte) (types.Device, error) {
	return m.Decode(data, agentdevice.ClaimStatus)
}

func (m manager) Decode(data []byte, from agentdevice.Store) (types.Device, error) {
	return agentdevice.Decode(data, from, m.decodeRecord, (*device).withJournalData)
}

func (m manager) decodeRecord(data []byte) (*device, error) {
	d := &device{}
	if err := json.Unmarshal(data, d); err != nil {
		return nil, err
	}
	if d.Original == nil {
		return nil, errors.New("original: is missing, the device was not prepared")
	}
	if v := m.agent.sim.kernel.vf(d.Name); v.present {
		d.Group = v.iommuGroup
		if !d.Original.Rebound {
			d.Driver = cmp.Or(v.driver, d.Driver)
		}
	}
	return d, nil
}
