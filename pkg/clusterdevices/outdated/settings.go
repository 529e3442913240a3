// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package outdated

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"go4.org/netipx"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// record is what a device was prepared with.
type record claimdevices.Config

// settings holds what a record and a network have in common, under the names of the network's fields. Equal meanings
// have equal values.
type settings struct {
	VLANPriority int32                     `json:"vlanPriority,omitempty"`
	VLANProtocol string                    `json:"vlanProtocol"`
	MTU          int32                     `json:"mtu,omitempty"`
	VF           v2alpha1.NetworkVF        `json:"vf"`
	TrafficClass *int32                    `json:"rdma.trafficClass,omitempty"`
	PartitionKey string                    `json:"partitionKey,omitempty"`
	Interface    v2alpha1.NetworkInterface `json:"interface"`

	AllowSpoofing       bool   `json:"allowSpoofing,omitempty"`
	AllowInfrastructure bool   `json:"allowInfrastructure,omitempty"`
	ReachableFromNode   bool   `json:"reachableFromNode,omitempty"`
	PodCapabilities     string `json:"device.podCapabilities,omitempty"`

	// Policy, DHCP, SLAAC and PolicyRouting have the value "set" if the network has that object, which can be empty.
	Policy        string   `json:"policy,omitempty"`
	PolicyMode    string   `json:"policy.mode,omitempty"`
	Attachments   []string `json:"policy.attachments,omitempty"`
	DHCP          string   `json:"dhcp,omitempty"`
	UseRoutes     bool     `json:"dhcp.useRoutes,omitempty"`
	SendHostname  bool     `json:"dhcp.sendHostname,omitempty"`
	SLAAC         string   `json:"slaac,omitempty"`
	DefaultRoute  bool     `json:"slaac.defaultRoute,omitempty"`
	PolicyRouting string   `json:"policyRouting,omitempty"`
	// Derive is set only without subnets. With them, the routes show it.
	Derive *v2alpha1.DerivedRoutes `json:"policyRouting.derive,omitempty"`

	Detection    v2alpha1.DuplicateAddressDetection `json:"duplicateAddressDetection"`
	AddressReuse string                             `json:"addressReuse.mode"`
	AddressOwner string                             `json:"addressOwner"`
	KeepOnEth0   []netipx.IPRange                   `json:"keepOnEth0,omitempty"`
	RailIfName   string                             `json:"rails.podIfName,omitempty"`
	DeviceClass  v2alpha1.NetworkDeviceClass        `json:"deviceClass"`

	// policy has the attachments of all namespaces.
	policy *v2alpha1.PolicyEnforcement
}

func setIf(isSet bool) string { return map[bool]string{true: "set"}[isSet] }

func (r record) settings() *settings {
	j := r.Joined
	link := j.Link.NetworkInterface
	_ = json.Unmarshal(j.Interface, &link) // It is empty if the network had none of these fields.
	link.NetworkTuning = j.Link.Tuning
	link.GSOMaxSize, link.GROMaxSize = j.Link.Sizes.GSO, j.Link.Sizes.GRO
	link.GSOIPv4MaxSize, link.GROIPv4MaxSize = j.Link.Sizes.GSOIPv4, j.Link.Sizes.GROIPv4
	s := settingsOf(&networkSpec{
		VlanPriority: j.VLANPriority, VlanProtocol: j.VLANProtocol, MTU: j.MTU, PartitionKey: j.PartitionKey, VF: &j.VF,
		RDMA: &v2alpha1.NetworkRDMA{TrafficClass: j.TrafficClass}, Interface: &link, Policy: j.Policy, DHCP: j.DHCP,
		DuplicateAddressDetection: j.DuplicateAddressDetection, AllowSpoofing: j.AllowSpoofing,
		AllowInfrastructure: j.AllowInfrastructure, SLAAC: j.SLAAC, ReachableFromNode: j.ReachableFromNode,
	})
	s.PodCapabilities = j.PodCapabilities
	s.PolicyRouting, s.KeepOnEth0 = setIf(j.PolicyRouting), j.KeepOnEth0
	if d := j.Derive; d != nil {
		s.Derive = &v2alpha1.DerivedRoutes{NexthopNetAddrOffset: d.NexthopOffset, RouteDstPrefixLen: int32(d.DstPrefixLen)}
	}
	if j.VirtualMachine != nil {
		s.AddressOwner = v2alpha1.AddressOwnerVirtualMachine
	}
	if j.Reservation != nil || j.VirtualMachine != nil && j.VirtualMachine.Reserved {
		s.AddressReuse = v2alpha1.AddressReusePodName
	}
	return s
}

func settingsOf(spec *networkSpec) *settings {
	s := &settings{
		VLANPriority: spec.VlanPriority, VLANProtocol: cmp.Or(spec.VlanProtocol, v2alpha1.VlanProtocol8021Q), MTU: spec.MTU,
		VF: ptr.Deref(spec.VF, v2alpha1.NetworkVF{}), Interface: ptr.Deref(spec.Interface, v2alpha1.NetworkInterface{}),
		Detection:    cmp.Or(spec.DuplicateAddressDetection, v2alpha1.DetectionReport),
		AddressReuse: v2alpha1.AddressReuseNone, AddressOwner: cmp.Or(spec.AddressOwner, v2alpha1.AddressOwnerPod),
		KeepOnEth0: ipspec.ValidRanges(spec.KeepOnEth0), policy: spec.Policy, AllowSpoofing: spec.AllowSpoofing,
		AllowInfrastructure: spec.AllowInfrastructure, ReachableFromNode: spec.ReachableFromNode,
	}
	if spec.Device != nil {
		s.PodCapabilities = spec.Device.PodCapabilities
	}
	if spec.RDMA != nil {
		s.TrafficClass = spec.RDMA.TrafficClass
	}
	if spec.PartitionKey != 0 {
		s.PartitionKey = fmt.Sprintf("%#x", spec.PartitionKey)
	}
	if spec.Policy != nil {
		s.Policy, s.PolicyMode = setIf(true), spec.Policy.Mode
	}
	if spec.DHCP != nil {
		s.DHCP, s.UseRoutes, s.SendHostname = setIf(true), spec.DHCP.UseRoutes, spec.DHCP.SendHostname
	}
	if spec.SLAAC != nil {
		s.SLAAC, s.DefaultRoute = setIf(true), spec.SLAAC.DefaultRoute
	}
	if len(spec.Subnets) == 0 && spec.PolicyRouting != nil {
		s.Derive = spec.PolicyRouting.Derive
	}
	s.PolicyRouting = setIf(len(spec.Subnets) > 0 && spec.PolicyRouting != nil)
	if spec.KeepFor() > 0 {
		s.AddressReuse = v2alpha1.AddressReusePodName
	}
	return s
}

// ignoreWhatIsNotApplied makes those settings equal that a new pod with the same claim would not get either.
func (d Device) ignoreWhatIsNotApplied(r record, had, now *settings) {
	if r.MTU != 0 {
		now.MTU = had.MTU
	}
	if !r.RDMA {
		now.TrafficClass = had.TrafficClass
	}
	if r.Joined.VirtualMachine == nil && !d.IsVirtualMachine {
		now.AddressOwner = had.AddressOwner
	}
	// The agent turns router advertisements off for a claim that may not choose a plugin's defaults.
	if r.CNI != nil && now.Interface.AcceptRA == nil && ptr.Deref(had.Interface.AcceptRA, 0) == 0 {
		now.Interface.AcceptRA = had.Interface.AcceptRA
	}
	for _, s := range []*settings{had, now} {
		if s.policy != nil {
			s.Attachments = slices.Sorted(slices.Values(netpolicy.VisibleTo(d.Claim.Namespace, s.policy).Attachments))
		}
	}
}

// classSettings returns what the network's own class gave the request at its allocation, and what it gives now. Both
// are zero if the request has another class.
func (d Device) classSettings(request string, network *v2alpha1.CiliumNetworkDriverNetwork,
) (had, now v2alpha1.NetworkDeviceClass) {
	if network.Spec.DeviceClass == nil ||
		claimdevices.ClassByRequest(d.Claim)[request] != blueprint.ClassName(network.Name) {
		return had, now
	}
	decodeAll(d.parameters(resourceapi.AllocationConfigSourceClass, request), &had)
	now = *network.Spec.DeviceClass
	now.PodIfName = network.ClassIfName()
	return had, now
}

func decodeAll(parameters [][]byte, into any) {
	for _, raw := range parameters {
		_ = json.Unmarshal(raw, into) // The agent has refused invalid parameters.
	}
}
