// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicefit

import (
	"errors"
	"fmt"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/problem"
)

// This file has the rules for what the device itself must apply.

func checkParameters(c *config, _ *Facts) *Refusal {
	err := c.CheckLink()
	if err == nil {
		return nil
	}
	return &Refusal{Err: err, Cause: fmt.Sprintf("the claim's parameters conflict with the network (%v)", err),
		Fix: "change the claim or the network"}
}

func checkKind(c *config, d *Facts) *Refusal {
	if d.Kind == nil {
		return nil
	}
	// The cause completes a sentence that begins with the network.
	refuse := func(cause, forClaim, forNetwork string) *Refusal {
		return &Refusal{Err: problem.Errorf("network: %s %s", c.Network, cause).Fix("%s", forClaim),
			Cause: "the network " + cause, Fix: forNetwork}
	}
	const useVF = "request a VF or use another network"
	switch tag := c.Tag(); {
	case tag.VLAN != 0 && !d.Kind.HasVLANs:
		return refuse(fmt.Sprintf("is VLAN %d, but %s cannot be confined to a VLAN", tag.VLAN, d.Noun),
			"request a VF or use an untagged network", "remove spec.vlan, and set the VLAN on the switch port")
	case c.Joined != nil && c.Joined.PartitionKey != 0 && d.Kind.Name != devicekind.IPoIB:
		return refuse("has a partitionKey, which the driver cannot give to "+d.Noun,
			"request an IPoIB child, or remove the key and let the subnet manager assign the partition",
			"remove spec.partitionKey")
	case c.IsTuned() && !d.Kind.IsHardware:
		return refuse("sets rings, channels, coalescing or busy polling, but "+d.Noun+
			" has no hardware queues of its own",
			"request a VF or a physical NIC, or use another network", "remove them from spec.interface")
	case d.Kind.Name == devicekind.SRIOV && c.LinkSettings().Promiscuous && !ptr.Deref(c.Rights().Trust, false):
		const trust = "set vf.trust in the network"
		return refuse("sets interface.promiscuous, which a PF ignores for an untrusted VF", trust, trust)
	case d.Kind.Name == devicekind.SRIOV:
	case !c.Rights().IsZero():
		return refuse("has settings for VFs (spec.vf), but the device is "+d.Noun, useVF, "remove spec.vf")
	case tag.Priority != 0 || (tag.Protocol != "" && tag.Protocol != v2alpha1.VlanProtocol8021Q):
		return refuse("sets a VLAN priority or protocol, which only VFs support", useVF,
			"remove spec.vlanPriority and spec.vlanProtocol")
	}
	return nil
}

func checkRDMA(c *config, d *Facts) *Refusal {
	if c.RDMA && c.Driver == "" && d.NoRDMA {
		err := problem.Errorf("rdma: %s has no RDMA device", d.Name).
			Fix("load the NIC's RDMA kernel module on the node, or select devices whose rdma attribute is true")
		if d.ShareOf != "" {
			err = problem.Errorf("rdma: %s shares no RDMA device", d.ShareOf).
				Fix("ask an administrator to set parents[].rdma in the NodeConfig, or select devices " +
					"whose rdma attribute " +
					"is true")
		}
		return &Refusal{Err: err, Cause: d.NIC + " has no RDMA device",
			Fix: "load the RDMA module of its driver, or remove the network's spec.deviceClass.rdma"}
	}
	if _, isSet := c.TrafficClass(); isSet && d.IsInfiniBand {
		return &Refusal{
			Err: problem.Errorf("network: %s sets rdma.trafficClass, which is for RoCE, but %s is an InfiniBand device",
				c.Network, d.Name).Fix("use a network without it"),
			Cause: "rdma.trafficClass is for RoCE, but " + d.NIC + " is an InfiniBand device", Fix: "remove it",
		}
	}
	return nil
}

func checkMode(c *config, d *Facts) *Refusal {
	var cause problem.Error
	switch {
	case d.Mode != "L3":
		return nil
	case c.VLAN() != 0:
		cause = problem.Errorf("vlan: the node routes for L3 subinterfaces of %s and is not in VLAN %d",
			d.NIC, c.VLAN())
	case c.UsesDHCP():
		cause = problem.Errorf("network: %s uses DHCP, but L3 subinterfaces of %s cannot broadcast", c.Network, d.NIC)
	case c.SLAAC() != nil:
		cause = problem.Errorf("network: %s uses SLAAC, but L3 subinterfaces of %s hear no router", c.Network, d.NIC)
	default:
		return nil
	}
	return &Refusal{Err: cause.Fix("ask an administrator to use mode L2 for this parent"),
		Cause: "ipvlan in the mode L3 supports neither a VLAN nor DHCP nor SLAAC", Fix: "use the mode L2"}
}

func checkParent(c *config, d *Facts) *Refusal {
	switch {
	case d.Kind == nil:
	case d.MaxMTU != 0 && c.MTU() > d.MaxMTU && d.Kind.Name == devicekind.Netdev:
		cause := fmt.Sprintf("%s supports at most the MTU %d", d.NIC, d.MaxMTU)
		return &Refusal{Err: problem.Errorf("mtu: %s", cause).Fix("lower it"),
			Cause: cause, Fix: "lower the network's MTU"}
	case d.MaxMTU != 0 && c.MTU() > d.MaxMTU && !(c.VLAN() != 0 && d.VLANsHaveOwnMTU):
		err := problem.Errorf("mtu: %d is more than the MTU of the %s parent %s, which is %d",
			c.MTU(), d.Kind.Name, d.NIC, d.MaxMTU).Fix("lower it, or ask an administrator to raise the parent's")
		if c.PodMTU == 0 { // The MTU is the network's.
			err = Misconfiguration(err)
		}
		return &Refusal{
			Err:   err,
			Cause: fmt.Sprintf("%s has the MTU %d", d.NIC, d.MaxMTU),
			Fix:   "raise it on the node, or lower the network's MTU",
		}
	case c.Driver != "" && !d.Kind.IsHardware && devicekind.Of(d.Kind.Name).IsBuiltIn():
		return refusal("a device on "+d.NIC+" has no driver of its own",
			"use VFs or a physical NIC, or remove the network's spec.deviceClass.driver")
	case c.VLAN() != 0 && d.NoVLANFiltering:
		return refusal("the bridge "+d.NIC+" does not separate VLANs",
			"on the node, run: ip link set "+d.NIC+" type bridge vlan_filtering 1")
	}
	return nil
}

// checkUserspace refuses what a device with a userspace driver cannot have. The PF applies the VLAN, the VF settings
// and the MAC address, and the pod's program applies addresses, routes and the MTU.
func checkUserspace(c *config, d *Facts) *Refusal {
	refuse := func(settings, cause, fix string) *Refusal {
		return &Refusal{Cause: cause, Fix: fix, Err: problem.Errorf(
			"network: %s has %s, but the device has no interface", c.Network, settings).
			Fix("use a network without them")}
	}
	switch n := c.Joined; {
	case !hasNoInterface(c, d):
	case len(c.InterfaceSysctlIPv4)+len(c.InterfaceSysctlIPv6) > 0 || c.Bond != nil:
		return &Refusal{
			Err: errors.New("driver: the device has no interface that could have sysctls or join a bond; " +
				"remove them"),
			Cause: "a device with a userspace driver can have no sysctls and join no bond",
			Fix:   "remove them from the claim",
		}
	case n == nil:
	case c.IsTuned():
		return refuse("interface settings or DHCP",
			"the agent can tune only a VF or a physical NIC that keeps its kernel driver",
			"remove rings, channels, coalescing and busy polling from the network's spec.interface")
	case n.Interface != (claimconfig.InterfaceSettings{}) || n.Link != nil || n.DHCP != nil:
		return refuse("interface settings or DHCP",
			"a device with a userspace driver gets no lease and no interface settings",
			"remove the network's spec.dhcp and spec.interface")
	case n.SLAAC != nil || n.Bandwidth != claimconfig.Bandwidth{}:
		return refuse("slaac or bandwidth", "a device with a userspace driver gets no SLAAC and no bandwidth limit",
			"remove the network's spec.slaac and spec.bandwidth")
	}
	return nil
}

func checkClock(c *config, d *Facts) *Refusal {
	if c.Clock == "" || d.Kind == nil {
		return nil
	}
	if d.Kind.IsHardware && (c.Clock != v2alpha1.ClockSteer || d.Kind.OwnsPort) {
		return nil
	}
	return &Refusal{
		Err: problem.Errorf("clock: %s needs a physical NIC whose clock no other port uses, but the device is %s",
			c.Clock, d.Noun).Fix("use such a NIC"),
		Cause: "a device on " + d.NIC + " has no clock of its own",
		Fix:   "use a physical NIC, or remove the network's spec.deviceClass.clock",
	}
}

// refusal has the same words for the authors of the claim and of the network.
func refusal(cause, fix string) *Refusal {
	return &Refusal{Err: problem.Errorf("%s", cause).Fix("%s", fix), Cause: cause, Fix: fix}
}
