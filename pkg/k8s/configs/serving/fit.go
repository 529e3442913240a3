// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

import (
	"cmp"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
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

// Fit judges whether one of the NICs suits a network in the VLAN. Without a NIC, it has no objection.
func Fit(spec *networkSpec, vlan int32, nics ...v2alpha1.NICStatus) (first Verdict) {
	if len(nics) == 0 {
		return Verdict{}
	}
	config := configOf(spec, vlan)
	for _, nic := range nics {
		v := Verdict{State: Failed, Cause: Misfit}
		if refusals := devicefit.Check(config, devicefit.OnNIC(spec, nic)); len(refusals) > 0 {
			v.Detail = problem.Sprintf("%s", refusals[0].Cause).Fix("%s", refusals[0].Fix)
		}
		switch {
		case v.Detail != "":
		case nic.Fault != "":
			v.Cause = Unhealthy
			v.Subject = nic.Name + " has no healthy device"
			v.Detail = nic.Fault
		default:
			return Verdict{}
		}
		if first.State == Serves {
			first = v
		}
	}
	return first
}

// configOf returns the configuration of a claim without parameters of its own.
func configOf(spec *networkSpec, vlan int32) claimconfig.DeviceConfig {
	// These fields decide nothing here, and converting them for each node would take most of the operator's time.
	link := *spec
	link.Device = nil
	link.Subnets = nil
	link.KeepOnEth0 = nil
	link.Vlan = vlan
	return devicefit.WithClass(claimconfig.DeviceConfig{Joined: netsettings.Of(&link)}, spec)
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
