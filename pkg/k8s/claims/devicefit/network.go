// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicefit

import (
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
)

// This file makes the arguments of [Check] outside the agent, from a network and from what a node reports.

type networkSpec = v2alpha1.CiliumNetworkDriverNetworkSpec

// Settings returns what a new pod would get from a network before its addresses are allocated. onPool is the result of
// [netsettings.OnPool].
func Settings(spec, onPool *networkSpec) *netsettings.Network {
	n := netsettings.Of(onPool)
	if len(onPool.Subnets) > 0 {
		// The status of an invalid network has the error.
		n.Offer, _ = netsettings.OfferOf(spec, onPool, onPool.Subnets)
	}
	return n
}

// WithClass returns the configuration with the parameters of the network's own class, if it has one.
func WithClass(c claimconfig.DeviceConfig, spec *networkSpec) claimconfig.DeviceConfig {
	if class := spec.DeviceClass; class != nil {
		c.Driver = class.Driver
		c.RDMA = class.RDMA
		c.Clock = class.Clock
	}
	return c
}

// OnNIC describes the network's devices on a NIC. The kind of an application's own device manager is unknown.
func OnNIC(spec *networkSpec, nic v2alpha1.NICStatus) Facts {
	kind := devicekind.Of(nic.Manager)
	if !kind.IsBuiltIn() {
		return Facts{}
	}
	d := Facts{
		Kind: &kind, Noun: "a " + nic.Manager + " device", Name: nic.Name, NIC: nic.Name, MaxMTU: int(nic.MaxMTU),
		NoRDMA: nic.NoRDMA, NoVLANFiltering: nic.NoVLANFiltering, IsInfiniBand: kind.Name == devicekind.IPoIB,
	}
	if kind.HasParent {
		d.ShareOf = nic.Name
	}
	switch choice := spec.Device; {
	case choice == nil:
	case choice.Macvlan != nil:
		d.Mode = choice.Macvlan.Mode
	case choice.IPvlan != nil:
		d.Mode = choice.IPvlan.Mode
	}
	return d
}
