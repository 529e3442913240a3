// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package v2alpha1

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/cilium/networkdriver/api/v2alpha1/ifsysctl"
)

// The limits of a rate in bits per second, which are those of Kubernetes' bandwidth annotations.
const minBandwidth, maxBandwidth = 1_000, 1_000_000_000_000_000

// NetworkBandwidth limits the traffic of a pod's interface.
type NetworkBandwidth struct {
	// egress limits what the pod sends, in bits per second, such as 100M.
	//
	// +optional
	// +kubebuilder:validation:XValidation:rule="!quantity(string(self)).isLessThan(quantity('1k')) && !quantity(string(self)).isGreaterThan(quantity('1P'))",message="must be 1k to 1P bits per second, such as 100M"
	Egress *resource.Quantity `json:"egress,omitempty"`

	// ingress limits what the pod receives, in bits per second.
	//
	// +optional
	// +kubebuilder:validation:XValidation:rule="!quantity(string(self)).isLessThan(quantity('1k')) && !quantity(string(self)).isGreaterThan(quantity('1P'))",message="must be 1k to 1P bits per second, such as 100M"
	Ingress *resource.Quantity `json:"ingress,omitempty"`
}

// Rates returns the limits of a valid network in bits per second, with 0 for none. b may be nil.
func (b *NetworkBandwidth) Rates() (egress, ingress uint64) {
	b, none := cmp.Or(b, &NetworkBandwidth{}), &resource.Quantity{}
	return uint64(cmp.Or(b.Egress, none).Value()), uint64(cmp.Or(b.Ingress, none).Value())
}

// String returns the limits as the flag --bandwidth takes them, or "". b may be nil.
func (b *NetworkBandwidth) String() string {
	var limits []string
	if b != nil && b.Egress != nil {
		limits = append(limits, "egress="+b.Egress.String())
	}
	if b != nil && b.Ingress != nil {
		limits = append(limits, "ingress="+b.Ingress.String())
	}
	return strings.Join(limits, ",")
}

// NetworkSLAAC configures the IPv6 addresses that come from router advertisements.
type NetworkSLAAC struct {
	// defaultRoute sends all IPv6 traffic that leaves the cluster through the advertising router. Without it, only
	// replies go there. It needs the Helm value clusterCIDRs.
	//
	// +optional
	DefaultRoute bool `json:"defaultRoute,omitempty"`
}

// HasAddresses reports whether the network gives its pods an IP address.
func (s *CiliumNetworkDriverNetworkSpec) HasAddresses() bool {
	return len(s.Subnets) > 0 || s.DHCP != nil || s.SLAAC != nil
}

// validateLAN validates bandwidth, slaac and reachableFromNode.
func (s *CiliumNetworkDriverNetworkSpec) validateLAN(path *field.Path) (errs field.ErrorList) {
	forbid := func(isWrong bool, name, message string) {
		if isWrong {
			errs = append(errs, field.Forbidden(path.Child(name), message))
		}
	}
	class, device := cmp.Or(s.DeviceClass, &NetworkDeviceClass{}), cmp.Or(s.Device, &NetworkDevice{})
	if b := s.Bandwidth; b != nil {
		isWrong := func(q *resource.Quantity) bool {
			return q != nil && (q.CmpInt64(minBandwidth) < 0 || q.CmpInt64(maxBandwidth) > 0)
		}
		const message = "must be 1k to 1P bits per second, such as 100M"
		forbid(isWrong(b.Egress), "bandwidth.egress", message)
		forbid(isWrong(b.Ingress), "bandwidth.ingress", message)
		forbid(class.Driver != "" || class.RDMA, "bandwidth", "vfio-pci and RDMA bypass the limit: use vf.maxTxRate")
	}
	if s.SLAAC != nil {
		link := cmp.Or(s.Interface, &NetworkInterface{})
		isIPv6 := func(subnet NetworkSubnet) bool { return subnet.Prefix().Addr().Is6() }
		forbid(slices.ContainsFunc(s.Subnets, isIPv6), "slaac", "slaac replaces IPv6 subnets: remove one of them")
		forbid(s.MTU != 0 && s.MTU < minMTUWithIPv6, "mtu", mtuMessage)
		forbid(link.AcceptRA != nil || ifsysctl.AgainstSLAAC(link.SysctlIPv6.Map()) != "", "slaac",
			"slaac sets acceptRA, accept_ra, accept_ra_pinfo, addr_gen_mode, autoconf, disable_ipv6 and "+
				"router_solicitations itself: remove them from interface")
		forbid(class.Driver != "" || s.AddressOwner == AddressOwnerVirtualMachine, "slaac",
			"a userspace driver or a virtual machine does its own SLAAC: remove slaac")
		forbid(s.SLAAC.DefaultRoute && link.VRF != nil, "slaac", "a VRF has its own default route: remove defaultRoute")
		forbid(device.IPvlan != nil && device.IPvlan.Mode == "L3", "slaac", "ipvlan in the mode L3 hears no router: use L2")
	}
	forbid(s.ReachableFromNode && (device.Bridge != nil || device.SRIOV != nil || device.NIC != nil), "reachableFromNode",
		"applies only to macvlan and ipvlan")
	return errs
}
