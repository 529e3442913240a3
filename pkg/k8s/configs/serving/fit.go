// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

import (
	"cmp"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/problem"
)

type networkSpec = v2alpha1.CiliumNetworkDriverNetworkSpec

// NICOf describes the NIC of a device with these attributes.
func NICOf(manager string, attrs map[resourceapi.QualifiedName]resourceapi.DeviceAttribute) v2alpha1.NICStatus {
	limit := attrs["pfMTU"]
	if devicekind.Of(manager).ParentLimitsMTU {
		limit = attrs["mtu"]
	}
	text := func(name resourceapi.QualifiedName) string { return ptr.Deref(attrs[name].StringValue, "") }
	return v2alpha1.NICStatus{
		Manager: manager, Name: cmp.Or(text("pfName"), text("kernelIfName"), text("ifName")),
		MaxMTU: int32(ptr.Deref(limit.IntValue, 0)), NoRDMA: !ptr.Deref(attrs["rdma"].BoolValue, false),
		NoVLANFiltering: !ptr.Deref(attrs["vlanFiltering"].BoolValue, true),
		NodeNIC:         ptr.Deref(attrs["nodeNIC"].BoolValue, false),
	}
}

// Fit judges whether one of the NICs suits a network in the VLAN. An older agent reports none, and its node serves.
func Fit(spec *networkSpec, vlan int32, nics ...v2alpha1.NICStatus) (first Verdict) {
	for _, nic := range nics {
		v := Verdict{State: Failed, Cause: Misfit, Detail: misfit(spec, vlan, nic)}
		switch {
		case v.Detail != "":
		case nic.Fault != "":
			v.Cause = Unhealthy
			v.Subject = nic.Name + " has no healthy device"
			v.Detail = nic.Fault
		default:
			return Verdict{}
		}
		first = cmp.Or(first, v)
	}
	return first
}

// misfit returns why Prepare refuses the network's pods on the NIC, with the fix, or "".
func misfit(spec *networkSpec, vlan int32, nic v2alpha1.NICStatus) string {
	kind := devicekind.Of(nic.Manager)
	class := ptr.Deref(spec.DeviceClass, v2alpha1.NetworkDeviceClass{})
	link := ptr.Deref(spec.Interface, v2alpha1.NetworkInterface{})
	vf := ptr.Deref(spec.VF, v2alpha1.NetworkVF{})
	needs := devicekind.Needs{
		VLAN: int(vlan), HasVLANDetails: spec.VlanPriority != 0 || spec.VlanProtocol == v2alpha1.VlanProtocol8021ad,
		HasPartitionKey: spec.PartitionKey != 0, HasVFSettings: vf != v2alpha1.NetworkVF{},
		IsTuned:                   link.NetworkTuning != v2alpha1.NetworkTuning{},
		IsPromiscuousWithoutTrust: link.Promiscuous && !ptr.Deref(vf.Trust, false),
	}
	isL3 := spec.Device != nil && spec.Device.IPvlan != nil && spec.Device.IPvlan.Mode == "L3"
	switch m := kind.Check(needs, "a "+nic.Manager+" device"); {
	case !kind.IsBuiltIn():
		return ""
	case m != nil:
		return problem.Sprintf("the network %s", m.Cause).Fix("%s", m.ForNetwork)
	case nic.MaxMTU != 0 && nic.MaxMTU < spec.MTU:
		return problem.Sprintf("%s has the MTU %d", nic.Name, nic.MaxMTU).Fix("raise it on the node, or lower the network's MTU")
	case needs.IsTuned && class.Driver != "":
		return problem.Sprintf("the agent can tune only a VF or a physical NIC that keeps its kernel driver").
			Fix("remove rings, channels, coalescing and busy polling from the network's spec.interface")
	case class.Clock != "" && !kind.IsHardware, class.Clock == v2alpha1.ClockSteer && !kind.OwnsPort:
		return problem.Sprintf("a device on %s has no clock of its own", nic.Name).
			Fix("use a physical NIC, or remove the network's spec.deviceClass.clock")
	case class.RDMA && class.Driver == "" && nic.NoRDMA:
		return problem.Sprintf("%s has no RDMA device", nic.Name).
			Fix("load the RDMA module of its driver, or remove the network's spec.deviceClass.rdma")
	case class.Driver != "" && !kind.IsHardware:
		return problem.Sprintf("a device on %s has no driver of its own", nic.Name).
			Fix("use VFs or a physical NIC, or remove the network's spec.deviceClass.driver")
	case vlan != 0 && nic.NoVLANFiltering:
		return problem.Sprintf("the bridge %s does not separate VLANs", nic.Name).
			Fix("on the node, run: ip link set %s type bridge vlan_filtering 1", nic.Name)
	case spec.ReachableFromNode && !kind.IsSubinterface:
		return problem.Sprintf("reachableFromNode is only for macvlan and ipvlan").
			Fix("use such a device, or remove the network's spec.reachableFromNode")
	case isL3 && (vlan != 0 || spec.DHCP != nil):
		return problem.Sprintf("ipvlan in the mode L3 supports neither a VLAN nor DHCP").Fix("use the mode L2")
	}
	return ""
}

// NoSubnet is the verdict on a node for which [HasSubnet] is false.
func NoSubnet() Verdict {
	return Verdict{State: Failed, Cause: Misfit,
		Detail: problem.Sprintf("no subnet selects the node").Fix("label the node, or add a subnet")}
}

// HasSubnet reports whether a network needs no subnet, or has one for a node with these labels.
func HasSubnet(spec *networkSpec, labels map[string]string) bool {
	return len(spec.Subnets) == 0 ||
		slices.ContainsFunc(spec.Subnets, func(subnet v2alpha1.NetworkSubnet) bool { return subnet.Selects(labels) })
}
