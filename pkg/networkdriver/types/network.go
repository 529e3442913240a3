// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimparams"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// maxVLANPriority is the highest priority of a VLAN's tag (802.1p).
const maxVLANPriority = 7

// maxMTU is the highest MTU that the API accepts.
const maxMTU = claimparams.MaxMTU

// Network holds the settings that a network gives one device.
type Network struct {
	// VLAN is the VLAN id, 0 for none.
	VLAN int `json:"vlan,omitempty"`
	// VLANPriority is the priority in the tag, 0 to 7.
	VLANPriority int `json:"vlanPriority,omitempty"`
	// VLANProtocol is the tag's protocol as the API names it, empty for 802.1Q.
	VLANProtocol string `json:"vlanProtocol,omitempty"`
	// MTU is the MTU of the interface in the pod in bytes, or 0 to keep the device's MTU.
	MTU int `json:"mtu,omitempty"`
	// VF holds the settings that the PF applies to a VF.
	VF VFRights `json:"vf,omitzero"`
	// TrafficClass is the RoCE traffic class, or nil. Read it through [DeviceConfig.TrafficClass].
	TrafficClass *uint8 `json:"trafficClass,omitempty"`
	// PartitionKey is the partition of an IPoIB child, or 0 for the parent's.
	PartitionKey uint16 `json:"partitionKey,omitempty"`
	// Interface holds the sysctls of the interface in the pod.
	Interface InterfaceSettings `json:"interface,omitzero"`
	// Link holds the other settings of the interface in the pod, or is nil.
	Link *LinkSettings `json:"link,omitempty"`
	// Policy is the network's spec.policy.
	Policy *v2alpha1.PolicyEnforcement `json:"policy,omitempty"`
	// AllowSpoofing exempts the pod from the check of its VLAN tags and source addresses.
	AllowSpoofing bool `json:"allowSpoofing,omitempty"`
	// AllowInfrastructure lets the pod act as a DHCP server or a router.
	AllowInfrastructure bool `json:"allowInfrastructure,omitempty"`
	// PodCapabilities is the network's device.podCapabilities.
	PodCapabilities string `json:"podCapabilities,omitempty"`
	// Wish is set if the network names its device. It is not stored.
	Wish *v2alpha1.Wish `json:"-"`
	// DHCP is set if the IPv4 address comes from a DHCP server.
	DHCP *v2alpha1.NetworkDHCP `json:"dhcp,omitempty"`
	// Lease is the address from that server, or nil. [DeviceConfig.InPod] lists it among the addresses.
	Lease *Lease `json:"lease,omitempty"`
	// SLAAC is set if the IPv6 addresses come from router advertisements.
	SLAAC *SLAAC `json:"slaac,omitempty"`
	// Bandwidth limits the traffic of the interface in the pod.
	Bandwidth Bandwidth `json:"bandwidth,omitzero"`
	// ReachableFromNode gives the node a path to the addresses of its own subinterface.
	ReachableFromNode bool `json:"reachableFromNode,omitempty"`
	// Detection is the mode of duplicate address detection. It is empty for the mode Report and for a network without
	// a mode, so that earlier releases can read the record.
	Detection v2alpha1.DuplicateAddressDetection `json:"duplicateAddressDetection,omitempty"`
	// FirstProbe tells those two apart. It is not stored, so it is nil for a device that an earlier agent has prepared.
	FirstProbe *FirstProbe `json:"-"`
	// Addresses are the addresses allocated to the device, with their prefix lengths, at most one for each family.
	Addresses []netip.Prefix `json:"addresses,omitempty"`
	// OutsideRanges is true if an address is a static IP that the network would not allocate dynamically.
	OutsideRanges bool `json:"outsideRanges,omitempty"`
	// Lacks names a family in which the network has subnets, but none for the device's node. The device has no address
	// of that family.
	Lacks Family `json:"lacks,omitempty"`
	// Routes are the routes to add in the pod, in addition to the routes to the addresses' subnets.
	Routes []Route `json:"routes,omitempty"`
	// PolicyRouting puts the routes into a separate table for the device, which is used for packets from the device's
	// addresses.
	PolicyRouting bool `json:"policyRouting,omitempty"`
	// KeepOnEth0 are destinations that the pod reaches through eth0, whatever the device's routes say.
	KeepOnEth0 []netipx.IPRange `json:"keepOnEth0,omitempty"`
	// RailIfName is the default name of the interface in the pod. It is set only in a network with rails.
	RailIfName string `json:"railIfName,omitempty"`
	// Derive specifies the routes to derive from the addresses that a NIC keeps, or is nil.
	Derive *policyroute.Config `json:"derive,omitempty"`
	// Reservation identifies the device within its pod, if the network reserves addresses for the next pod with the
	// same name. Otherwise, it is nil.
	Reservation *v2alpha1.AddressReservation `json:"reservation,omitempty"`
	// VirtualMachine is set if the addresses belong to the pod's virtual machine. It excludes Reservation.
	VirtualMachine *VirtualMachine `json:"virtualMachine,omitempty"`
	// ForVirtualMachines is true if the network's addressOwner is VirtualMachine. It is not stored.
	ForVirtualMachines bool `json:"-"`
	// AllowsChosenMAC is the network's allowChosenMAC. It is not stored.
	AllowsChosenMAC bool `json:"-"`
	// Offer holds the candidates for the addresses. It is nil once they are allocated, or if the network has no
	// subnets. It is not stored.
	Offer *Offer `json:"-"`
}

// Bandwidth holds limits in bits per second. 0 means no limit.
type Bandwidth struct {
	Egress  uint64 `json:"egress,omitempty"`
	Ingress uint64 `json:"ingress,omitempty"`
}

// Family is "IPv4" or "IPv6".
type Family string

const (
	IPv4 Family = "IPv4"
	IPv6 Family = "IPv6"
)

// FamilyOf returns the family of an address.
func FamilyOf(addr netip.Addr) Family {
	if addr.Is4() {
		return IPv4
	}
	return IPv6
}

// Offer holds the addresses and routes that a network makes available to the devices of one node.
type Offer struct {
	// Subnets are in the order in which they are tried.
	Subnets []Subnet
	// Static holds the addresses that a claim may request, besides those of the subnets. It may be nil.
	Static *netipx.IPSet
	// Spare holds the addresses outside the network's ranges that a claim may request if AllowSpare is set. It may be
	// nil.
	Spare      *netipx.IPSet
	AllowSpare bool
	// LoadBalancers holds the addresses of LoadBalancer Services. A device gets one only if it requests the address or
	// has had it. It may be nil.
	LoadBalancers *netipx.IPSet
	// Routes are the network's routes, which [Subnet.Route] resolves.
	Routes []Route
	// Derive specifies the routes to derive from IPv4 addresses, or is nil.
	Derive *policyroute.Config
	// PerNode is true if the network gives nodes their own prefixes.
	PerNode bool
	// Reserve keeps the addresses for the next pod with the same name.
	Reserve bool
	// NeedsOverlapCheck means that the agent must check each address for overlap itself. It is true if the operator has not
	// checked this version of the network yet, if another network on the same L2 segment has some of the same
	// addresses, or if the claim requests a spare address.
	NeedsOverlapCheck bool
}

// Subnet is a subnet and the addresses in it that are allocated dynamically.
type Subnet struct {
	Prefix    netip.Prefix
	Addresses *netipx.IPSet
	// Gateway is zero if the subnet has no gateway.
	Gateway netip.Addr
	// Certain is true if Addresses holds only the static IP that the claim requested.
	Certain bool
}

// InterfaceSettings are the sysctls of a pod's interface that have their own field in the API. A nil field keeps
// the pod's default, except that a nil AcceptRA means 0.
type InterfaceSettings struct {
	ARPIgnore   *int  `json:"arpIgnore,omitempty"`
	ARPAnnounce *int  `json:"arpAnnounce,omitempty"`
	RPFilter    *int  `json:"rpFilter,omitempty"`
	Forwarding  *bool `json:"forwarding,omitempty"`
	AcceptRA    *int  `json:"acceptRA,omitempty"`
}

// maxInterfaceSetting is the highest value of any numeric field of [InterfaceSettings].
const maxInterfaceSetting = 8

func (s InterfaceSettings) check() error {
	for _, setting := range []struct {
		field string
		value *int
	}{{"arpIgnore", s.ARPIgnore}, {"arpAnnounce", s.ARPAnnounce}, {"rpFilter", s.RPFilter}, {"acceptRA", s.AcceptRA}} {
		if setting.value != nil && (*setting.value < 0 || *setting.value > maxInterfaceSetting) {
			return fmt.Errorf("%s: %d is not in 0..%d", setting.field, *setting.value, maxInterfaceSetting)
		}
	}
	return nil
}

// VFRights are the settings that a PF applies to a VF: its permissions and limits. An unset field is left unchanged.
type VFRights struct {
	Trust      *bool  `json:"trust,omitempty"`
	SpoofCheck *bool  `json:"spoofCheck,omitempty"`
	LinkState  string `json:"linkState,omitempty"` // one of v2alpha1.LinkState...
	// MinTxRate and MaxTxRate are in Mbit/s, 0 for none.
	MinTxRate *int `json:"minTxRate,omitempty"`
	MaxTxRate *int `json:"maxTxRate,omitempty"`
}

// IsZero reports whether no field is set.
func (r VFRights) IsZero() bool { return r == VFRights{} }

// Of returns r with only the fields that are set in wanted. For example, if r holds a VF's current settings and a claim
// sets only Trust, the result is the Trust to restore later. The two rates count as one, because they are set together.
func (r VFRights) Of(wanted VFRights) VFRights {
	if wanted.Trust == nil {
		r.Trust = nil
	}
	if wanted.SpoofCheck == nil {
		r.SpoofCheck = nil
	}
	if wanted.LinkState == "" {
		r.LinkState = ""
	}
	if wanted.MinTxRate == nil && wanted.MaxTxRate == nil {
		r.MinTxRate, r.MaxTxRate = nil, nil
	}
	return r
}

// Tag is the VLAN tag that a PF adds to a VF's frames and strips from them. The zero value means untagged.
type Tag struct {
	// VLAN is the VLAN id, 0 for none.
	VLAN int
	// Priority is the priority in the tag, 0 to 7.
	Priority int
	// Protocol is the tag's protocol as the API names it, empty for 802.1Q.
	Protocol string
}

// Tag returns the tag to configure.
func (c DeviceConfig) Tag() Tag {
	switch {
	case c.Joined != nil:
		return Tag{VLAN: c.Joined.VLAN, Priority: c.Joined.VLANPriority, Protocol: c.Joined.VLANProtocol}
	case c.Vlan != nil:
		return Tag{VLAN: *c.Vlan}
	default:
		return Tag{}
	}
}

// Rights returns the VF settings to apply.
func (c DeviceConfig) Rights() VFRights {
	if c.Joined == nil {
		return VFRights{}
	}
	return c.Joined.VF
}

// AllowsSpoofing reports whether the device's network lets its pods forge tags and sources.
func (c DeviceConfig) AllowsSpoofing() bool { return c.Joined != nil && c.Joined.AllowSpoofing }

// Routers returns the interface's gateways and next hops, sorted.
func (c DeviceConfig) Routers() []netip.Addr {
	cni := c.CNISettings()
	routers := slices.Concat(cni.Gateways, ptr.Deref(cni.SourceRouting, SourceRouting{}).Gateways)
	for _, r := range ptr.Deref(c.InPod(), Network{}).Routes {
		routers = append(routers, r.Via)
	}
	routers = slices.DeleteFunc(routers, func(a netip.Addr) bool { return !a.IsValid() || a.IsUnspecified() })
	slices.SortFunc(routers, netip.Addr.Compare)
	return slices.Compact(routers)
}

// TrafficClass returns the RoCE traffic class, if the claim requests RDMA and its network sets one.
func (c DeviceConfig) TrafficClass() (class uint8, set bool) {
	if !c.RDMA || c.Joined == nil || c.Joined.TrafficClass == nil {
		return 0, false
	}
	return *c.Joined.TrafficClass, true
}

// MTU returns the MTU for the interface in the pod in bytes, or 0 to keep the device's MTU.
func (c DeviceConfig) MTU() int {
	if c.Joined == nil || c.PodMTU != 0 {
		return c.PodMTU
	}
	return c.Joined.MTU
}

// checkNetwork checks that Network and Joined are either both set or both unset, and that their values are valid.
func (c DeviceConfig) checkNetwork() error {
	switch {
	case c.Joined == nil && c.Network == "":
		return nil
	case c.Joined == nil:
		return fmt.Errorf("joined: is missing although the network %.64q is named", c.Network)
	case c.Network == "":
		return errors.New("joined: is set although no network is named")
	}
	if err := ValidateNetworkName(c.Network); err != nil {
		return fmt.Errorf("network: %w", err)
	}
	if err := c.Joined.check(); err != nil {
		return fmt.Errorf("joined.%w", err)
	}
	return nil
}

// ValidateNetworkName checks that the name is a DNS label, as the name of a network must be.
func ValidateNetworkName(name string) error {
	if problems := validation.IsDNS1123Label(name); len(problems) > 0 {
		return fmt.Errorf("%.64q is not the name of a network: at most 63 lower case letters, digits and '-', beginning and ending with "+
			"a letter or digit, are allowed", name)
	}
	return nil
}

func (n *Network) check() error {
	switch {
	case n.VLAN < 0 || n.VLAN > MaxVLAN:
		return fmt.Errorf("vlan: %d is not in 0..%d", n.VLAN, MaxVLAN)
	case n.VLANPriority < 0 || n.VLANPriority > maxVLANPriority:
		return fmt.Errorf("vlanPriority: %d is not in 0..%d", n.VLANPriority, maxVLANPriority)
	case n.VLANProtocol != "" && n.VLANProtocol != v2alpha1.VlanProtocol8021ad:
		return fmt.Errorf("vlanProtocol: %.64q is not %s", n.VLANProtocol, v2alpha1.VlanProtocol8021ad)
	case n.VLAN == 0 && (n.VLANPriority != 0 || n.VLANProtocol != ""):
		return errors.New("vlan: is required with a VLAN priority or protocol")
	case n.MTU < 0 || n.MTU > maxMTU:
		return fmt.Errorf("mtu: %d is not in 0..%d", n.MTU, maxMTU)
	}
	if err := n.VF.Check(); err != nil {
		return fmt.Errorf("vf.%w", err)
	}
	if err := n.Interface.check(); err != nil {
		return fmt.Errorf("interface.%w", err)
	}
	return errors.Join(n.Lease.check(), n.checkAddresses())
}

// A network gives a device at most one address for each family, and the API's maximum of routes plus one derived route.
// The claim can add preferred routes, and perNode subnets add theirs.
const maxAddresses, maxRoutes = 2, 33 + MaxRoutes + v2alpha1.MaxPerNodeRoutes

func (n *Network) checkAddresses() error {
	if len(n.Addresses) > maxAddresses {
		return fmt.Errorf("addresses: there are %d, at most %d are allowed", len(n.Addresses), maxAddresses)
	}
	for i, a := range n.Addresses {
		if !a.IsValid() || a.Addr().Is4In6() || a.Addr().Zone() != "" {
			return fmt.Errorf("addresses[%d]: is not an address with a prefix length", i)
		}
	}
	if n.Lacks != "" && n.Lacks != IPv4 && n.Lacks != IPv6 {
		return fmt.Errorf("lacks: %.64q is neither %s nor %s", n.Lacks, IPv4, IPv6)
	}
	if len(n.KeepOnEth0) > v2alpha1.MaxKeepOnEth0 {
		return fmt.Errorf("keepOnEth0: there are %d, at most %d are allowed", len(n.KeepOnEth0), v2alpha1.MaxKeepOnEth0)
	}
	if len(n.Routes) > maxRoutes {
		return fmt.Errorf("routes: there are %d, at most %d are allowed", len(n.Routes), maxRoutes)
	}
	for i, r := range n.Routes {
		if !r.isWellFormed() || r.Via.IsValid() && r.To.Addr().Is4() != r.Via.Is4() {
			return fmt.Errorf("routes[%d]: is not a route", i)
		}
	}
	return nil
}

// Check refuses values that no PF accepts. The error starts with the field's name.
func (r VFRights) Check() error {
	switch r.LinkState {
	case "", v2alpha1.LinkStateAuto, v2alpha1.LinkStateEnable, v2alpha1.LinkStateDisable:
	default:
		return fmt.Errorf("linkState: %.64q is not a VF link state", r.LinkState)
	}
	for _, rate := range []struct {
		field string
		mbits *int
	}{{"minTxRate", r.MinTxRate}, {"maxTxRate", r.MaxTxRate}} {
		if rate.mbits != nil && (*rate.mbits < 0 || *rate.mbits > math.MaxInt32) {
			return fmt.Errorf("%s: %d is not in 0..%d", rate.field, *rate.mbits, math.MaxInt32)
		}
	}
	return nil
}
