// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dummy

import (
	"encoding/json"
	"fmt"
	"math"
	"net"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/strictjson"
)

// record is the stored form of a device.
type record struct {
	Name    string `json:"name"`
	IfIndex int    `json:"ifIndex"`
	MTU     int    `json:"mtu"`
	MAC     string `json:"mac"`
}

// Encode implements [device.Extended]. The journal and the claim status get the same data.
func (d *dummyDevice) Encode(device.Store) ([]byte, error) {
	return json.Marshal(record{Name: d.name, IfIndex: d.index, MTU: d.mtu, MAC: d.mac})
}

// RestoreDevice implements [device.Manager].
func (m *Manager) RestoreDevice(data []byte) (types.Device, error) {
	return m.Decode(data, device.ClaimStatus)
}

// Decode implements [device.Manager].
func (m *Manager) Decode(data []byte, from device.Store) (types.Device, error) {
	r, err := decodeRecord(data)
	if err != nil {
		return nil, err
	}
	switch err := r.checkCreated(); {
	case err == nil:
		return &dummyDevice{links: m.links, name: r.Name, index: r.IfIndex, mtu: r.MTU, mac: r.MAC}, nil
	case from == device.UncommittedJournal: // Free finds the interface by its name and alias
		return &dummyDevice{links: m.links, name: r.Name}, nil
	default:
		return nil, fmt.Errorf("dummy device %s: %w", r.Name, err)
	}
}

func decodeRecord(data []byte) (record, error) {
	var r record
	if err := strictjson.Unmarshal(data, &r); err != nil {
		return record{}, fmt.Errorf("decode dummy device: %w", err)
	}
	if !validName(r.Name) {
		return record{}, fmt.Errorf("dummy device: name %.64q is not one of %s to %s", r.Name, nameOf(0), nameOf(MaxCount-1))
	}
	return r, nil
}

// checkCreated refuses values that no created interface can have.
func (r record) checkCreated() error {
	mac, err := net.ParseMAC(r.MAC)
	switch {
	case r.IfIndex <= 0 || r.IfIndex > math.MaxInt32:
		return fmt.Errorf("ifIndex %d is not an interface index", r.IfIndex)
	case r.MTU <= 0 || r.MTU > maxMTU:
		return fmt.Errorf("mtu %d is not in 1..%d", r.MTU, maxMTU)
	case err != nil || len(mac) != 6 || mac.String() != r.MAC:
		return fmt.Errorf("mac %.64q is not an Ethernet address in lower case colon notation", r.MAC)
	}
	return nil
}
