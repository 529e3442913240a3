// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"go4.org/netipx"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// withoutEffect describes the settings of a valid network that have no effect. They do no harm, and stored networks may
// have them, so they do not make the network invalid.
func withoutEffect(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) []string {
	var notes []string
	for i := range spec.Subnets {
		notes = append(notes, subnetNotes(spec, i)...)
	}
	isIPv4 := func(s v2alpha1.NetworkSubnet) bool { return !strings.Contains(s.CIDR, ":") }
	if p := spec.PolicyRouting; p != nil && p.Derive != nil && spec.DHCP == nil && len(spec.Subnets) > 0 &&
		!slices.ContainsFunc(spec.Subnets, isIPv4) {
		notes = append(notes, "policyRouting.derive has no effect without an IPv4 subnet")
	}
	if r := spec.AddressReuse; r != nil && r.Mode == v2alpha1.AddressReuseNone && r.MaxPerNamespace > 0 {
		notes = append(notes, "addressReuse.maxPerNamespace has no effect in mode None")
	}
	if r := spec.AddressReuse; r != nil && r.Retain != "" {
		if _, err := time.ParseDuration(r.Retain); err != nil { // The CRD of release 0.13.0 has accepted such values.
			notes = append(notes, "addressReuse.retain is too long and counts as 24h: write at most 8760h")
		}
	}
	i := ptr.Deref(spec.Interface, v2alpha1.NetworkInterface{})
	if ignore := ptr.Deref(i.ARPIgnore, 0); ignore >= 4 && ignore <= 7 {
		notes = append(notes, "interface.arpIgnore has no effect: the kernel knows 0 to 3, and 8")
	}
	if ptr.Deref(i.AcceptRA, 0) == 1 && ptr.Deref(i.Forwarding, false) {
		notes = append(notes, "interface.acceptRA 1 has no effect with forwarding: write 2")
	}
	return notes
}

func subnetNotes(spec *v2alpha1.CiliumNetworkDriverNetworkSpec, i int) (notes []string) {
	subnet := &spec.Subnets[i]
	cidr, err := netip.ParsePrefix(subnet.CIDR)
	if err != nil {
		return nil
	}
	for _, text := range subnet.Exclude {
		if excluded, err := ipspec.ParseRange(text); err == nil && !excluded.Overlaps(netipx.RangeOfPrefix(cidr)) {
			notes = append(notes, fmt.Sprintf("exclude %s has no effect: it is outside subnet %s", text, cidr))
		}
	}
	hasGateway := func(s v2alpha1.NetworkSubnet) bool {
		gateway, err := netip.ParseAddr(s.Gateway)
		return err == nil && gateway.Is4() == cidr.Addr().Is4()
	}
	needsGateway := func(r v2alpha1.NetworkRoute) bool {
		to, err := ipspec.ParseDestination(r.To)
		return err == nil && r.Via == "" && to.Addr().Is4() == cidr.Addr().Is4() && !ipspec.IsMulticast(to)
	}
	lacksGateway := subnet.Gateway == "" && (subnet.PerNode == nil || subnet.PerNode.GatewayOffset == nil)
	if lacksGateway && slices.ContainsFunc(spec.Subnets, hasGateway) && slices.ContainsFunc(spec.Routes, needsGateway) {
		notes = append(notes, fmt.Sprintf("routes without via have no effect in subnet %s: it has no gateway", cidr))
	}
	if p := spec.PolicyRouting; p != nil && p.Derive != nil {
		if reason := whyNotDerived(spec, i, cidr); reason != "" {
			notes = append(notes, fmt.Sprintf("policyRouting.derive has no effect in subnet %s: %s", cidr, reason))
		}
	}
	return notes
}

// whyNotDerived returns why the devices of the i-th subnet get no derived route, or "".
func whyNotDerived(spec *v2alpha1.CiliumNetworkDriverNetworkSpec, i int, cidr netip.Prefix) string {
	set, err := spec.Addresses(i)
	if err != nil || len(set.Ranges()) == 0 {
		return ""
	}
	d := spec.PolicyRouting.Derive
	_, skips := policyroute.Derive(
		policyroute.Config{NexthopOffset: d.NexthopNetAddrOffset, DstPrefixLen: int(d.RouteDstPrefixLen)},
		[]policyroute.Address{{Local: set.Ranges()[0].From(), PrefixLen: cidr.Bits()}})
	if len(skips) == 0 {
		return ""
	}
	return skips[0].Reason
}
