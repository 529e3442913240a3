// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"fmt"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// link is one claim's subinterface on a parent.
type link struct {
	device.Defaults
	kernel       kernel
	manager      types.DeviceManagerType
	name         string
	parentDevice string
	// owner is a hash that identifies the claim's request. It is part of the alias, so that another pod cannot make its
	// own interface look like this one.
	owner string
	// placement is nil if the device was decoded from an untrusted source.
	placement *placement
	location
	mtu  int    // of the parent
	mac  string // empty for ipvlan, which uses the parent's MAC address
	rdma sharedRDMA
}

// location is where Setup has left a subinterface. It is zero before that.
type location struct {
	// index is the subinterface's index on the host, or [deferredIndex].
	index int
	// lower is the index of the interface on which a deferred subinterface is to be created. It is not stored.
	lower int
}

func (l location) isSetUp() bool { return l.index != 0 }

// placement is the parent and the mode with which a subinterface is created.
type placement struct {
	Parent string `json:"parent"`
	Mode   string `json:"mode"`
}

func traitsOf(manager types.DeviceManagerType) device.Traits {
	switch manager {
	case types.DeviceManagerTypeBridge:
		return device.Traits{Manager: manager, Noun: "a bridge port", Parameters: portParameters}
	case types.DeviceManagerTypeIPoIB:
		return device.Traits{Manager: manager, Noun: "an IPoIB child", Parameters: ipoibParameters}
	case types.DeviceManagerTypeIPvlan:
		return device.Traits{Manager: manager, Noun: "an ipvlan subinterface", Parameters: ipvlanParameters}
	}
	return device.Traits{Manager: manager, Noun: "a macvlan subinterface", Parameters: macvlanParameters}
}

// An ipvlan subinterface always has the parent's MAC address.
var (
	ipvlanParameters  = device.InterfaceParameters("rdma", "vlan")
	macvlanParameters = device.InterfaceParameters("mac", "rdma", "vlan")
)

// Info implements [device.Extended].
func (l *link) Info() device.Info {
	return device.Info{
		Traits: traitsOf(l.manager), Name: l.name, KernelIfName: hostName(l.name), ShareOf: l.parentDevice,
		RDMAName: l.rdma.Name, Limits: l.limits(), CheckConfig: checkConfig, ReadRDMAPort: l.rdmaPort,
		LinkType: l.kernel.linkType(), NeededByNode: l.NeededByNode, IsOnNodeNIC: l.IsOnNodeNIC,
	}
}

// These methods of [device.Extended] follow from Info and Encode.

func (l *link) IfName() string                        { return l.name }
func (l *link) KernelIfName() string                  { return hostName(l.name) }
func (l *link) Attrs() types.Attributes               { return l.Info().Attributes() }
func (l *link) Validate(cfg types.DeviceConfig) error { return l.Info().Validate(cfg) }
func (l *link) MarshalJSON() ([]byte, error)          { return l.Encode(device.ClaimStatus) }

func (l *link) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool { return l.Info().Match(f) }

func (l *link) Link() nic.Identity {
	kind := l.manager.String()
	if l.isPort() {
		kind = "veth"
	}
	return nic.Identity{Kind: kind, Alias: aliasOf(l.name) + "/" + l.owner, Index: l.index}
}

// HostState has no MTU. A release restores this state, and the kernel refuses an MTU above that of the lower interface,
// which may be smaller than the parent's was. The subinterface would then never be released.
func (l *link) HostState() nic.State {
	if !l.isSetUp() {
		return nic.State{}
	}
	return nic.State{Name: hostName(l.name), MAC: l.mac}
}

func (l *link) limits() devicefit.Facts {
	// A VLAN on the default parent may be on the NIC below that parent, so the parent's MTU does not limit it. Setup
	// compares the VLAN's MTU with that of the NIC.
	d := devicefit.Facts{NIC: l.parentName(), VLANsHaveOwnMTU: l.followsDefaultRoute()}
	if l.placement != nil {
		d.Mode = l.placement.Mode
	}
	if !l.kernel.isForIPoIB() {
		d.MaxMTU = l.mtu
	}
	return d
}

func checkConfig(cfg types.DeviceConfig) error {
	if cfg.VLAN() != 0 && cfg.BridgePort != nil && cfg.BridgePort.TaggedOnly {
		return problem.Errorf("bridgePort: taggedOnly would drop the untagged frames of VLAN %d", cfg.VLAN()).
			Fix("remove one of them")
	}
	return nil
}

// parentName returns the parent's name in the configuration, or its device name if that is unknown.
func (l *link) parentName() string {
	if l.placement == nil {
		return l.parentDevice
	}
	return l.placement.Parent
}

// Merge implements [device.Extended]. A scan never returns a subinterface.
func (l *link) Merge(types.Device) types.Device { return l }

// Setup implements [device.Extended]. It creates the subinterface, even if an earlier one was destroyed with a pod's
// network namespace. It replaces a subinterface that an interrupted Setup left behind.
func (l *link) Setup(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	return l.prepare(ctx, cfg, func(ctx context.Context, h *nic.Place, p path) (location, error) {
		return l.createOnHost(ctx, h, p, cfg)
	})
}

// creator creates a subinterface on a path that has passed all checks, or decides to do so later.
type creator func(ctx context.Context, h *nic.Place, p path) (location, error)

func (l *link) prepare(ctx context.Context, cfg types.DeviceConfig, create creator) (types.Device, error) {
	if err := l.Validate(cfg); err != nil {
		return nil, err
	}
	if l.placement == nil {
		return nil, problem.Errorf("the parent NIC of the subinterface is no longer known").
			Fix("delete the pod, so that its claim is prepared again")
	}
	at, err := l.kernel.add(ctx, l, cfg, create)
	if err != nil {
		return nil, fmt.Errorf("make %s link on %s: %w", l.manager, l.placement.Parent, err)
	}
	created := *l
	created.location = at
	return &created, nil
}

// Free implements [device.Extended].
func (l *link) Free(ctx context.Context, cfg types.DeviceConfig) error {
	if err := l.kernel.remove(ctx, l, cfg.VLAN()); err != nil {
		return fmt.Errorf("remove %s link %s: %w", l.manager, l.name, err)
	}
	return nil
}
