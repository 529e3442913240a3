// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package outdated

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
)

// record is what a device was prepared with.
type record struct {
	claimconfig.DeviceConfig
	manager string
	// isPrebound is true if the host, and not the claim, has given the device a userspace driver.
	isPrebound bool
}

func newRecord(stored claimconfig.Record) record {
	function := claimdevices.PCIFunctionOf(stored)
	isVFWithoutInterface := stored.Manager == devicekind.SRIOV && function.PCIAddr != "" && function.KernelIfName == ""
	lacksInterface := stored.Config.Userspace || isVFWithoutInterface
	return record{stored.Config, stored.Manager.String(), lacksInterface && stored.Config.Driver == ""}
}

// addressHolder says whose a device's addresses are. A record shows that by their reservation, not by a setting.
type addressHolder struct{ isVirtualMachine, isReserved bool }

func (r record) addressHolder() addressHolder {
	vm := r.Joined.VirtualMachine
	return addressHolder{
		isVirtualMachine: vm != nil,
		isReserved:       r.Joined.Reservation != nil || (vm != nil && vm.Reserved),
	}
}

// addressHolder returns whose the addresses of a new pod with the same claim would be.
func (d Device) addressHolder(r record, spec *networkSpec) addressHolder {
	runsOne := d.IsVirtualMachine || r.Joined.VirtualMachine != nil
	return addressHolder{
		isVirtualMachine: runsOne && spec.AddressOwner == v2alpha1.AddressOwnerVirtualMachine,
		isReserved:       spec.KeepFor() > 0,
	}
}

// fieldsOf returns the settings under the names of the network's fields. Equal meanings have equal values.
func (d Device) fieldsOf(n netsettings.Network, holder addressHolder) fields {
	n = n.WithoutLive()
	// The VLAN, the addresses and the routes have sentences of their own.
	n.VLAN = 0
	n.Addresses = nil
	n.OutsideRanges = false
	n.Lacks = ""
	n.Routes = nil
	// The agent adds these for each device.
	n.Lease = nil
	n.Reservation = nil
	n.VirtualMachine = nil
	if n.SLAAC != nil {
		n.SLAAC = new(*n.SLAAC)
		n.SLAAC.InterfaceID = netip.Addr{}
		n.SLAAC.Reuse = false
	}
	if n.Policy != nil {
		n.Policy = netpolicy.VisibleTo(d.Claim.Namespace, n.Policy)
		slices.Sort(n.Policy.Attachments)
	}
	n.VLANProtocol = cmp.Or(n.VLANProtocol, v2alpha1.VlanProtocol8021Q)
	n.Detection = cmp.Or(n.Detection, v2alpha1.DetectionReport)

	f := fields{"addressOwner": v2alpha1.AddressOwnerPod, "addressReuse.mode": v2alpha1.AddressReuseNone}
	f.add("", n)
	if holder.isVirtualMachine {
		f["addressOwner"] = v2alpha1.AddressOwnerVirtualMachine
	}
	if holder.isReserved {
		f["addressReuse.mode"] = v2alpha1.AddressReusePodName
	}
	if n.PartitionKey != 0 {
		f["partitionKey"] = fmt.Sprintf("%#x", n.PartitionKey)
	}
	// These objects have a meaning even if they are empty.
	for name, isSet := range map[string]bool{
		"policy": n.Policy != nil, "dhcp": n.DHCP != nil, "slaac": n.SLAAC != nil, "policyRouting": n.PolicyRouting,
	} {
		if isSet {
			f[name] = "set"
		}
	}
	return f
}

// ignoreWhatIsNotApplied copies those settings from the record that a new pod with the same claim would not get either.
func (r record) ignoreWhatIsNotApplied(now *netsettings.Network) {
	had := r.Joined
	if r.PodMTU != 0 {
		now.MTU = had.MTU
	}
	if !r.RDMA {
		now.TrafficClass = had.TrafficClass
	}
	// The agent turns router advertisements off for a claim that may not choose a plugin's defaults.
	if r.CNI != nil && now.Interface.AcceptRA == nil && ptr.Deref(had.Interface.AcceptRA, 0) == 0 {
		now.Interface.AcceptRA = had.Interface.AcceptRA
	}
	if r.PodIfName != "" || r.Driver != "" || r.Bond != nil || isNamedAfter(had.RailIfName, now.RailIfName) {
		now.RailIfName = had.RailIfName
	}
}

// classSettings returns what the network's own class gave the request at its allocation, and what it gives now. Both
// are zero if the request has another class.
func (d Device) classSettings(request string, network *v2alpha1.CiliumNetworkDriverNetwork,
) (had, now v2alpha1.NetworkDeviceClass) {
	if !d.hasOwnClass(request, network) {
		return had, now
	}
	decodeAll(d.parameters(resourceapi.AllocationConfigSourceClass, request), &had)
	now = *network.Spec.DeviceClass
	now.PodIfName = network.ClassIfName()
	return had, now
}

func (d Device) hasOwnClass(request string, network *v2alpha1.CiliumNetworkDriverNetwork) bool {
	return network.Spec.DeviceClass != nil &&
		claimdevices.ClassByRequest(d.Claim)[request] == blueprint.ClassName(network.Name)
}

func decodeAll(parameters [][]byte, into any) {
	for _, raw := range parameters {
		_ = json.Unmarshal(raw, into) // The agent has refused invalid parameters.
	}
}
