// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// parent is a NIC that claims have links on.
type parent struct {
	Parent
	kernel  kernel
	manager types.DeviceManagerType
	mtu     int
	ports   []string
}

var _ types.Shared = (*parent)(nil)

// Shares implements [types.Shared].
func (p *parent) Shares() int { return p.Links }

// Share implements [types.Shared].
func (p *parent) Share(name, owner string) types.Device {
	l := &link{kernel: p.kernel, manager: p.manager, name: name, of: p.IfName(), owner: hash("alias of " + owner), on: &on{p.Parent.IfName, p.Mode}, mtu: p.mtu}
	if p.manager == types.DeviceManagerTypeMacvlan {
		l.mac = macOf(owner)
	}
	return l
}

// macOf makes a hardware address of whose it is: one that nobody administers, so that none of a card is like it.
func macOf(owner string) string {
	sum := sha256.Sum256([]byte(owner))
	sum[0] = sum[0]&^1 | 2
	return net.HardwareAddr(sum[:6]).String()
}

// IfName implements [types.Device].
func (p *parent) IfName() string { return nameOf(p.manager, p.Parent.IfName) }

// KernelIfName implements [types.Device].
func (p *parent) KernelIfName() string { return p.Parent.IfName }

// Ports are the interfaces that its links are on one wire with: the NIC, and the ports of a bond or bridge, which may have VFs.
func (p *parent) Ports() []string { return append([]string{p.Parent.IfName}, p.ports...) }

// Attrs implements [types.Device].
func (p *parent) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	return map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
		"ifName":       {StringValue: new(p.IfName())},
		"kernelIfName": {StringValue: new(p.Parent.IfName)},
		"mtu":          {IntValue: new(int64(p.mtu))},
	}
}

// Match implements [types.Device]. The links have no names before they are made, and no hardware. A pool of a PF's VFs does not
// get them, which keep tenants apart less than those do.
func (p *parent) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool {
	if f == nil {
		return false
	}
	return len(f.IfNames)+len(f.PfNames)+len(f.PciAddrs)+len(f.VendorIDs)+len(f.DeviceIDs)+len(f.Drivers) == 0 &&
		(len(f.DeviceManagers) == 0 || slices.Contains(f.DeviceManagers, p.manager.String())) &&
		(len(f.ParentIfNames) == 0 || slices.Contains(f.ParentIfNames, p.Parent.IfName))
}

// Link implements [types.Device]: the parent's own link goes nowhere.
func (p *parent) Link() nic.Identity { return nic.Identity{} }

// HostState implements [types.Device].
func (p *parent) HostState() nic.State { return nic.State{} }

// Validate implements [types.Device].
func (p *parent) Validate(types.DeviceConfig) error { return p.errWhole() }

// Setup implements [types.Device].
func (p *parent) Setup(context.Context, types.DeviceConfig) (types.Device, error) {
	return nil, p.errWhole()
}

// Free implements [types.Device].
func (p *parent) Free(context.Context, types.DeviceConfig) error { return p.errWhole() }

func (p *parent) errWhole() error {
	return fmt.Errorf("%s is shared and cannot be had as a whole", p.IfName())
}

// Merge implements [types.Device].
func (p *parent) Merge(types.Device) types.Device { return p }

// MarshalJSON implements [json.Marshaler], for people.
func (p *parent) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"name": p.IfName(), "parent": p.Parent.IfName, "mode": p.Mode, "links": p.Links})
}
