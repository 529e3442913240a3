// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimparams"
)

// maxVLANPriority is the highest priority of a VLAN's tag (802.1p).
const maxVLANPriority = 7

// maxMTU is the highest MTU that the API accepts.
const maxMTU = claimparams.MaxMTU

// maxInterfaceSetting is the highest value of any numeric field of [InterfaceSettings].
const maxInterfaceSetting = 8

func checkInterfaceSettings(s InterfaceSettings) error {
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
	if err := checkJoined(c.Joined); err != nil {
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

func checkJoined(n *Network) error {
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
	if err := checkInterfaceSettings(n.Interface); err != nil {
		return fmt.Errorf("interface.%w", err)
	}
	return errors.Join(checkLease(n.Lease), checkJoinedAddresses(n))
}

// A network gives a device at most one address for each family, and the API's maximum of routes plus one derived route.
// The claim can add preferred routes, and perNode subnets add theirs.
const maxAddresses, maxRoutes = 2, 33 + MaxRoutes + v2alpha1.MaxPerNodeRoutes

func checkJoinedAddresses(n *Network) error {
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
		if !isWellFormed(r) || (r.Via.IsValid() && r.To.Addr().Is4() != r.Via.Is4()) {
			return fmt.Errorf("routes[%d]: is not a route", i)
		}
	}
	return nil
}
