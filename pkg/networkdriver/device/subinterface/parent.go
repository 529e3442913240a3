// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"encoding/json"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/pods/macseed"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// parent is a NIC on which claims get subinterfaces.
type parent struct {
	device.Defaults
	Parent
	kernel  kernel
	manager types.DeviceManagerType
	// kernelName and altNames are the names of the interface. The configuration may use any of them.
	kernelName string
	altNames   []string
	mtu        int
	ports      []string
	hardware   hardware

	// vlanFiltering is set for a bridge that the driver does not manage, and is true if it separates VLANs.
	vlanFiltering *bool
	// isDefault is true if the configuration names the interface only as that of the default route.
	isDefault bool
	// These are the fields of the same names in [nicInfo].
	isNodeNIC      string
	isBelowNodeNIC bool
}

// Info implements [device.Extended]. It has no link, because the parent itself never moves.
func (p *parent) Info() device.Info {
	info := device.Info{
		Traits: traitsOf(p.manager), Name: p.name(), KernelIfName: p.kernelName, AltNames: p.altNames, MTU: p.mtu,
		PCI: p.hardware.topology, RDMAName: p.hardware.rdma.Name, LinkType: p.kernel.linkType(),
		// The ports of a bond or bridge may have VFs, which are on the same L2 segment as the subinterfaces.
		Ports:  append([]string{p.kernelName}, p.ports...),
		Shares: p.Links, NewShare: p.newShare,
	}
	if p.vlanFiltering != nil {
		info.ExtraAttributes = map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
			"vlanFiltering": {BoolValue: new(*p.vlanFiltering)},
		}
	}
	if p.isNodeNIC != "" || p.isBelowNodeNIC { // With NET_RAW, a pod can send in the node's VLAN.
		info.ExtraAttributes = map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"nodeNIC": {BoolValue: new(true)}}
	}
	if p.isDefault {
		return device.AsDefaultParent(info)
	}
	return info
}

// These methods of [device.Extended] follow from Info and Encode.

func (p *parent) IfName() string                        { return p.name() }
func (p *parent) KernelIfName() string                  { return p.kernelName }
func (p *parent) Attrs() types.Attributes               { return p.Info().Attributes() }
func (p *parent) Validate(cfg types.DeviceConfig) error { return p.Info().Validate(cfg) }
func (p *parent) MarshalJSON() ([]byte, error)          { return p.Encode(device.ClaimStatus) }
func (p *parent) Link() nic.Identity                    { return nic.Identity{} }
func (p *parent) HostState() nic.State                  { return nic.State{} }

func (p *parent) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool { return p.Info().Match(f) }

func (p *parent) name() string { return nameOf(p.manager, p.Parent.IfName) }

func (p *parent) newShare(name, owner string) device.Extended {
	l := &link{
		kernel: p.kernel, manager: p.manager, name: name, parentDevice: p.name(), owner: hash("alias of " + owner),
		placement: &placement{p.Parent.IfName, p.Mode}, mtu: p.mtu, rdma: p.hardware.rdma,
	}
	if p.isDefault {
		l.placement.Parent = p.kernelName
	}
	if l.hasOwnMAC() {
		l.mac = macseed.Address(owner)
	}
	return l
}

func (l *link) hasOwnMAC() bool { return devicekind.Of(l.manager).HasOwnMAC }

// Remember implements [device.Extended].
func (p *parent) Remember(context.Context, types.DeviceConfig) (types.Device, error) { return p, nil }

// Setup implements [device.Extended]. It always fails, because only shares are prepared.
func (p *parent) Setup(_ context.Context, cfg types.DeviceConfig) (types.Device, error) {
	return nil, p.Validate(cfg)
}

// Free implements [device.Extended]. It always fails, like Setup.
func (p *parent) Free(_ context.Context, cfg types.DeviceConfig) error {
	return p.Validate(cfg)
}

// Merge implements [device.Extended].
func (p *parent) Merge(types.Device) types.Device { return p }

// Encode implements [device.Extended]. The result is only displayed, never decoded.
func (p *parent) Encode(device.Store) ([]byte, error) {
	return json.Marshal(map[string]any{"name": p.name(), "parent": p.Parent.IfName, "mode": p.Mode, "links": p.Links})
}
