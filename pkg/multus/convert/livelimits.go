// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// validateLive repeats the CRD's rules for the fields that a NAD can set. Running the CRD itself would make the
// conversion of one tenant's NADs, for which all others wait, about ten times slower.
func validateLive(n *v2alpha1.CiliumNetworkDriverNetwork) error {
	errs := []error{n.Validate()}
	refuse := func(isWrong bool, field, message string) {
		if isWrong {
			errs = append(errs, errors.New("spec."+field+": "+message))
		}
	}
	limit := func(field string, value, lowest, highest int32) {
		refuse(value < lowest || value > highest, field, fmt.Sprintf("must be %d to %d, not %d", lowest, highest, value))
	}
	s := &n.Spec
	limit("vlan", s.Vlan, 0, 4094)
	limit("vlanPriority", s.VlanPriority, 0, 7)
	refuse(s.Vlan == 0 && s.VlanPriority != 0, "vlanPriority", "requires a VLAN: set vlan or remove vlanPriority")
	refuse(s.Vlan == 0 && s.VlanProtocol == v2alpha1.VlanProtocol8021ad, "vlanProtocol",
		"requires a VLAN: set vlan or remove vlanProtocol")
	refuse(!slices.Contains([]string{"", v2alpha1.VlanProtocol8021Q, v2alpha1.VlanProtocol8021ad}, s.VlanProtocol),
		"vlanProtocol", "must be 802.1Q or 802.1ad")
	limit("mtu", cmp.Or(s.MTU, 68), 68, math.MaxUint16)
	limit("partitionKey", s.PartitionKey, 0, math.MaxUint16)
	refuse(s.PartitionKey == 0x8000, "partitionKey", "0x8000 is only the membership bit: add the partition's number")
	if vf := s.VF; vf != nil {
		limit("vf.minTxRate", ptr.Deref(vf.MinTxRate, 0), 0, cmp.Or(ptr.Deref(vf.MaxTxRate, 0), math.MaxInt32))
		states := []string{"", v2alpha1.LinkStateAuto, v2alpha1.LinkStateEnable, v2alpha1.LinkStateDisable}
		refuse(!slices.Contains(states, vf.LinkState), "vf.linkState", "must be Auto, Enable or Disable")
	}
	refuse(len(s.Routes) > 32, "routes", "must have at most 32 items")
	refuse(len(s.Subnets) > 256, "subnets", "must have at most 256 items")
	for i, subnet := range s.Subnets {
		refuse(max(len(subnet.Ranges), len(subnet.StaticRanges)) > 16 || len(subnet.Exclude) > 64,
			fmt.Sprintf("subnets[%d]", i), "must have at most 16 ranges, 16 static ranges and 64 exclusions")
	}
	hasIPv6 := slices.ContainsFunc(s.Subnets, func(s v2alpha1.NetworkSubnet) bool { return s.Prefix().Addr().Is6() })
	refuse(hasIPv6 && s.MTU != 0 && s.MTU < 1280, "mtu", "must be at least 1280 in a network with IPv6")
	link := cmp.Or(s.Interface, &v2alpha1.NetworkInterface{})
	refuse(hasIPv6 && cmp.Or(link.SysctlIPv6.Map()["disable_ipv6"], "0") != "0", "interface.sysctlIPv6",
		"disable_ipv6 excludes IPv6 subnets: remove one of them")
	if vrf := link.VRF; vrf != nil {
		limit("interface.vrf.table", vrf.Table, 0, 1<<20-1)
		refuse(vrf.Table >= 253 && vrf.Table <= 255, "interface.vrf.table", "tables 253 to 255 belong to the kernel")
		refuse(s.PolicyRouting != nil || slices.ContainsFunc(s.Routes, func(r v2alpha1.NetworkRoute) bool { return r.Preferred }),
			"interface.vrf", "a VRF has its own routing table: remove policyRouting and preferred routes")
	}
	if s.PolicyRouting != nil && s.PolicyRouting.Derive != nil {
		limit("policyRouting.derive.routeDstPrefixLen", s.PolicyRouting.Derive.RouteDstPrefixLen, 0, 32)
	}
	return utilerrors.NewAggregate(errs)
}
