// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package claimdevices

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"

	"go4.org/netipx"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// Record is the part of the agent's types.Record that the operator and the kubectl plugin read. It is untrusted, because
// anyone who can write the claim's status can change it.
type Record struct {
	PodUID kubetypes.UID
	Config Config
	// Only some kinds of devices have a PCI address.
	Device struct{ PCIAddr string }
}

// Config is a part of types.DeviceConfig.
type Config struct {
	Network, PodIfName, Driver string
	VLAN, MTU                  int32
	RDMA                       bool
	BondMember                 int
	Addresses                  []string
	CNI                        *struct{}
	Annotated                  struct{ MAC string }
	PFShare                    struct{ VF string }
	// Joined is nil for a device without a network.
	Joined *Network

	// The plugin displays these parameters as they are stored.
	MAC, Bond, Routes, InterfaceSysctlIPv4, InterfaceSysctlIPv6 json.RawMessage
}

// Network is a part of types.Network. Where that has the field names of the API, Network uses the API's types.
type Network struct {
	VLAN, VLANPriority, MTU, PartitionKey int32
	VLANProtocol, RailIfName, Lacks       string
	VF                                    v2alpha1.NetworkVF
	TrafficClass                          *int32
	Interface                             json.RawMessage
	Link                                  struct {
		v2alpha1.NetworkInterface
		Sizes  struct{ GSO, GRO, GSOIPv4, GROIPv4 int32 }
		Tuning v2alpha1.NetworkTuning
	}
	Policy                       *v2alpha1.PolicyEnforcement
	DHCP                         *v2alpha1.NetworkDHCP
	SLAAC                        *v2alpha1.NetworkSLAAC
	Bandwidth                    struct{ Egress, Ingress uint64 }
	ReachableFromNode            bool
	DuplicateAddressDetection    v2alpha1.DuplicateAddressDetection
	Addresses                    []netip.Prefix
	Routes                       []Route
	OutsideRanges, PolicyRouting bool
	AllowSpoofing                bool
	AllowInfrastructure          bool
	PodCapabilities              string
	KeepOnEth0                   []netipx.IPRange
	Derive                       *policyroute.Config
	Reservation                  *struct{}
	VirtualMachine               *struct{ Reserved bool }
}

// Route is a route in a pod. Via is zero for a destination on the link.
type Route struct {
	To        netip.Prefix
	Via       netip.Addr
	Metric    int
	Preferred bool
}

// String describes the route for a message.
func (r Route) String() string {
	text := "route to " + r.To.String()
	if r.Via.IsValid() {
		text += " via " + r.Via.String()
	}
	if r.Metric != 0 {
		text += fmt.Sprint(" with metric ", r.Metric)
	}
	if r.Preferred {
		text = "preferred " + text
	}
	return text
}

// ReadRecord returns the record in a device's status, or the zero value if it has none. It ignores the version, unknown
// fields and fields of another type, so that the devices of newer agents stay visible during an upgrade.
func ReadRecord(status *resourceapi.AllocatedDeviceStatus) (r Record) {
	if status.Data == nil {
		return r
	}
	err := json.Unmarshal(status.Data.Raw, &r)
	if _, skippedField := errors.AsType[*json.UnmarshalTypeError](err); err != nil && !skippedField {
		return Record{}
	}
	return r
}
