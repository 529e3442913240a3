// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimtest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// FakeDevice is a device of a [Host].
type FakeDevice struct {
	Host   *Host  `json:"-"`
	Name   string `json:"name"`
	Kernel string `json:"kernel,omitempty"`
	// Found is true once the device is set up.
	Found  bool   `json:"found"`
	NoLink bool   `json:"noLink,omitempty"`
	Pad    string `json:"pad,omitempty"`
	// Of and Owner are the parent and the owner of a subinterface. They are empty for other devices.
	Of    string `json:"of,omitempty"`
	Owner string `json:"owner,omitempty"`
	// PFName is the PF of a VF.
	PFName string `json:"pfName,omitempty"`
	// Checkpoint is stored in the journal, but not in the claim status.
	Checkpoint string        `json:"-"`
	RDMA       rdma.IBDevice `json:"-"`
}

func (d *FakeDevice) Encode(to device.Store) ([]byte, error) {
	if to == device.ClaimStatus {
		return d.MarshalJSON()
	}
	type plain FakeDevice
	return json.Marshal(struct {
		*plain
		Checkpoint string `json:"noted"`
	}{(*plain)(d), d.Checkpoint})
}

var _ device.Extended = (*FakeDevice)(nil)

func (d *FakeDevice) Info() device.Info {
	return device.Info{
		Name: d.Name, KernelIfName: d.Kernel, ShareOf: cmp.Or(d.Of, d.Name), VF: device.VF{PFName: d.PFName},
		ReadRDMADevice: func() rdma.IBDevice { return d.RDMA },
	}
}

func (d *FakeDevice) Remember(context.Context, types.DeviceConfig) (types.Device, error) {
	return d, nil
}
func (d *FakeDevice) Exposure(types.DeviceConfig) (types.Exposure, error) {
	return types.Exposure{}, nil
}
func (d *FakeDevice) Rebind(context.Context, device.RebindOptions) error {
	return errors.ErrUnsupported
}

func (d *FakeDevice) MarshalJSON() ([]byte, error) {
	type plain FakeDevice
	return json.Marshal((*plain)(d))
}
func (d *FakeDevice) IfName() string       { return d.Name }
func (d *FakeDevice) KernelIfName() string { return d.Kernel }
func (d *FakeDevice) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	return nil
}
func (d *FakeDevice) Match(*v2alpha1.CiliumNetworkDriverDeviceFilter) bool { return true }
func (d *FakeDevice) Link() nic.Identity {
	if d.NoLink {
		return nic.Identity{}
	}
	return nic.PCI(d.Name)
}
func (d *FakeDevice) HostState() nic.State            { return nic.State{Name: d.Kernel} }
func (d *FakeDevice) Merge(types.Device) types.Device { return d }

// Validate refuses a VLAN on a device whose name begins with "dummy".
func (d *FakeDevice) Validate(cfg types.DeviceConfig) error {
	if strings.HasPrefix(d.Name, "dummy") && cfg.Vlan != nil {
		return errors.New("vlan: a dummy device has no VLAN filter")
	}
	return nil
}

func (d *FakeDevice) Setup(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	if err := d.Host.Enter(ctx, "setup "+d.Name); err != nil {
		return nil, err
	}
	d.Host.Mu.Lock()
	defer d.Host.Mu.Unlock()
	d.Host.VLANs[d.Name] = cfg.VLAN()
	prepared := *d
	prepared.Found = true
	return &prepared, nil
}

func (d *FakeDevice) Free(ctx context.Context, _ types.DeviceConfig) error {
	if !d.Found {
		return errors.New("freed without having been set up")
	}
	err := d.Host.Enter(ctx, "free "+d.Name)
	d.Host.Mu.Lock()
	defer d.Host.Mu.Unlock()
	d.Host.FreeCancelled = d.Host.FreeCancelled || ctx.Err() != nil
	if err == nil {
		delete(d.Host.VLANs, d.Name)
	}
	return err
}

// DeviceManager decodes stored values of [FakeDevice].
type DeviceManager struct {
	device.ManagerDefaults
	Host *Host
}

func (m DeviceManager) Type() types.DeviceManagerType { return types.DeviceManagerTypeSRIOV }
func (m DeviceManager) Run(ctx context.Context, _ func(types.Snapshot)) error {
	<-ctx.Done()
	return nil
}
func (m DeviceManager) RestoreDevice(data []byte) (types.Device, error) {
	type plain FakeDevice
	var d plain
	if err := json.Unmarshal(data, &d); err != nil {
		return nil, fmt.Errorf("decode device: %w", err)
	}
	if d.Name == "" || !d.Found {
		return nil, errors.New("not a prepared device")
	}
	d.Host = m.Host
	return (*FakeDevice)(&d), nil
}

func (m DeviceManager) Decode(data []byte, from device.Store) (types.Device, error) {
	d, err := m.RestoreDevice(data)
	if err != nil || from == device.ClaimStatus {
		return d, err
	}
	var journaled struct {
		Checkpoint string `json:"noted"`
	}
	err = json.Unmarshal(data, &journaled)
	d.(*FakeDevice).Checkpoint = journaled.Checkpoint
	return d, err
}
