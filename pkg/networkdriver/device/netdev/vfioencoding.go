// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
)

// boundRecord is the stored form of a [boundNIC]. [Manager.Decode] recognizes it by its Snapshot.
type boundRecord struct {
	Addr       string `json:"pciAddr"`
	IOMMUGroup *int64 `json:"iommuGroup"`
	// Snapshot is an encoded [NIC].
	Snapshot json.RawMessage `json:"beforeVFIO"`
	vfioState
}

// Encode implements [device.Extended].
func (b *boundNIC) Encode(to device.Store) ([]byte, error) {
	snapshot, err := b.snapshot.Encode(to)
	if err != nil {
		return nil, err
	}
	record := boundRecord{Addr: b.snapshot.Addr, IOMMUGroup: b.snapshot.iommuGroup, Snapshot: snapshot}
	if to != device.ClaimStatus {
		record.vfioState = b.vfioState
	}
	return json.Marshal(record)
}

func (m *Manager) decodeBound(record boundRecord, from device.Store) (types.Device, error) {
	decode := func([]byte) (*NIC, error) { return m.decodeSnapshot(record, from) }
	decoded, err := device.Decode(record.Snapshot, from, decode, (*NIC).withJournalData)
	if err != nil {
		return nil, fmt.Errorf("decode NIC: beforeVFIO: %w", err)
	}
	if from == device.ClaimStatus {
		record.vfioState = vfioState{}
	}
	snapshot, _ := decoded.(*NIC)
	b := newBoundNIC(snapshot, record.vfioState)
	m.drivers.AddMinors(snapshot.Addr, b.Minors)
	if from != device.ClaimStatus || m.drivers.originals.Of(snapshot.Addr) == nil {
		m.drivers.originals.Keep(b.snapshot.Addr, b.snapshot)
	}
	return b, nil
}

// decodeSnapshot takes the original driver from the record, because sysfs does not show it. That is safe, because the
// kernel binds only a driver that matches the NIC.
func (m *Manager) decodeSnapshot(record boundRecord, from device.Store) (*NIC, error) {
	d := &NIC{manager: m, id: nic.PCI(record.Addr), iommuGroup: record.IOMMUGroup}
	if err := json.Unmarshal(record.Snapshot, d); err != nil {
		return nil, err
	}
	if err := d.check(); err != nil {
		return nil, err
	}
	if d.Addr != record.Addr || !driverbind.IsName(d.Driver) || d.iommuGroup == nil || d.Original.RDMAOnly {
		return nil, errors.New("is not a NIC with a driver and an IOMMU group")
	}
	c, err := m.sysfs.function(d.Addr)
	if from == device.ClaimStatus { // A forged record must not give a pod a NIC that the agent has not bound.
		if err := errors.Join(err, m.checkBoundByAgent(d)); err != nil {
			return nil, err
		}
		d.Vendor = c.vendor
		d.DeviceID = c.deviceID
	}
	if err == nil {
		seen := m.device(c)
		d.PCIeRoot = seen.PCIeRoot
		d.NUMANode = seen.NUMANode
		d.linkType = seen.linkType
		d.iommuGroup = cmp.Or(seen.iommuGroup, d.iommuGroup)
	}
	d.altNames = d.Original.Link.AltNames
	return d, nil
}

func (m *Manager) checkBoundByAgent(d *NIC) error {
	if _, err := m.sysfs.card(d.Addr); errors.Is(err, errVF) {
		return err
	}
	if err := errors.Join(m.binder().CheckBound(d.Addr), m.bus.CheckLoaded(d.pciDriver())); err != nil {
		return err
	}
	if !m.owns(d.Addr) {
		return errors.New("the agent has not prepared the NIC")
	}
	return m.binder().CheckUsable(d.Addr)
}
