// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// Settings are the flags that create and set share. A field with its zero value leaves the network as it is, and an
// empty list removes what the network has.
//
// A further flag needs a field here, a step in [Settings.applyTo], and a line in [describeSettings].
type Settings struct {
	// Namespaces get a claim template. Only they may join the network, unless AllNamespaces is true.
	Namespaces    []string
	AllNamespaces bool
	// Gateways, Ranges and StaticRanges replace those of the subnets that they are in.
	Gateways, Ranges, StaticRanges []string
	// AllowMAC says whether pods may choose their MAC addresses.
	AllowMAC *bool
	// AllowInfrastructure says whether pods may act as DHCP servers and routers.
	AllowInfrastructure *bool
	// SLAAC and ReachableFromNode turn the fields of these names on or off.
	SLAAC, ReachableFromNode *bool
	// Bandwidth replaces the limits. An item is RATE for both directions, egress=RATE or ingress=RATE.
	Bandwidth []string
	// Multicast says whether multicasts and broadcasts use the network if their sender names no interface.
	Multicast *bool
	// KeepOnEth0 replaces the ranges that pods keep reaching through eth0.
	KeepOnEth0 []string
}

type (
	networkSpec   = v2alpha1.CiliumNetworkDriverNetworkSpec
	addressRanges = []v2alpha1.AddressRange
)

func (s Settings) applyTo(spec *networkSpec) error {
	if err := s.setNamespaces(spec); err != nil {
		return err
	}
	err := setRanges(spec, s.Ranges, func(s *v2alpha1.NetworkSubnet) *addressRanges { return &s.Ranges })
	if err != nil {
		return fmt.Errorf("--range: %w", err)
	}
	err = setRanges(spec, s.StaticRanges, func(s *v2alpha1.NetworkSubnet) *addressRanges { return &s.StaticRanges })
	if err != nil {
		return fmt.Errorf("--static-range: %w", err)
	}
	if err := setGateways(spec, s.Gateways); err != nil {
		return fmt.Errorf("--gateway: %w", err)
	}
	setSLAAC(spec, s.SLAAC)
	if err := setBandwidth(spec, s.Bandwidth); err != nil {
		return fmt.Errorf("--bandwidth: %w", err)
	}
	if err := setMulticast(spec, s.Multicast); err != nil {
		return fmt.Errorf("--multicast: %w", err)
	}
	if err := setKeepOnEth0(spec, s.KeepOnEth0); err != nil {
		return fmt.Errorf("--keep-on-eth0: %w", err)
	}
	spec.ReachableFromNode = ptr.Deref(s.ReachableFromNode, spec.ReachableFromNode)
	spec.AllowChosenMAC = ptr.Deref(s.AllowMAC, spec.AllowChosenMAC)
	spec.AllowInfrastructure = ptr.Deref(s.AllowInfrastructure, spec.AllowInfrastructure)
	return nil
}

func (s Settings) setNamespaces(spec *networkSpec) error {
	var names []v2alpha1.LabelValue
	for _, name := range sorted(s.Namespaces) {
		if len(validation.IsDNS1123Label(name)) > 0 {
			return fmt.Errorf("%q is not the name of a namespace", name)
		}
		names = append(names, v2alpha1.LabelValue(name))
	}
	hadOne := hasOneNamespace(spec)
	switch {
	case s.AllNamespaces:
		spec.NamespaceSelector = &v2alpha1.LabelSelector{}
	case len(names) > 0:
		spec.NamespaceSelector = blueprint.Namespaces(names)
	case s.Namespaces != nil:
		return errors.New("--namespaces: name at least one namespace")
	}
	if hadOne && !hasOneNamespace(spec) && spec.DHCP != nil {
		spec.DHCP.SendHostname = false
	}
	return nil
}

// hasOneNamespace is true if no pod on the network could take the host name of another tenant's pod.
func hasOneNamespace(spec *networkSpec) bool {
	names, _ := namespacesOf(spec)
	return len(names) == 1
}

func sorted(names []string) []string {
	names = slices.Sorted(slices.Values(names))
	return slices.Compact(names)
}

// namespacesOf returns the namespaces that a network lists by name, and whether it admits all namespaces.
func namespacesOf(spec *networkSpec) (names []string, all bool) {
	selector := cmp.Or(spec.NamespaceSelector.AsLabelSelector(), &metav1.LabelSelector{})
	if name, found := selector.MatchLabels[corev1.LabelMetadataName]; found {
		return []string{name}, false
	}
	for _, r := range selector.MatchExpressions {
		if r.Key == corev1.LabelMetadataName && r.Operator == metav1.LabelSelectorOpIn {
			return sorted(r.Values), false
		}
	}
	return nil, len(selector.MatchLabels)+len(selector.MatchExpressions) == 0
}

func setRanges(spec *networkSpec, texts []string, listOf func(*v2alpha1.NetworkSubnet) *addressRanges) error {
	given := map[string]addressRanges{}
	for _, text := range texts {
		addresses, err := ipspec.ParseRange(text)
		if err != nil {
			return fmt.Errorf("%q is not a range such as 192.0.2.100-192.0.2.199", text)
		}
		subnet, err := subnetOf(spec, addresses.From())
		if err != nil {
			return err
		}
		given[subnet.CIDR] = append(given[subnet.CIDR],
			v2alpha1.AddressRange{From: addresses.From().String(), To: addresses.To().String()})
	}
	for i, subnet := range spec.Subnets {
		if ranges := given[subnet.CIDR]; ranges != nil || isEmptyList(texts) {
			*listOf(&spec.Subnets[i]) = ranges
		}
	}
	return nil
}

func isEmptyList(texts []string) bool { return texts != nil && len(texts) == 0 }

// setGateways gives a subnet's first gateway a default route in the device's own routing table. A pod then answers
// clients in other subnets through the gateway, and keeps the default route of eth0 for everything else.
func setGateways(spec *networkSpec, texts []string) error {
	if isEmptyList(texts) {
		return removeGateways(spec)
	}
	given := map[string]bool{}
	for _, text := range texts {
		gateway, err := netip.ParseAddr(text)
		if err != nil {
			return fmt.Errorf("%q is not an IP address", text)
		}
		subnet, err := subnetBehind(spec, gateway)
		if err != nil {
			return err
		}
		if given[subnet.CIDR] {
			return fmt.Errorf("the subnet %s has the gateway %s already", subnet.CIDR, subnet.Gateway)
		}
		route := defaultRouteOf(gateway)
		hasRoute := slices.ContainsFunc(spec.Routes, func(r v2alpha1.NetworkRoute) bool { return r.To == route.To })
		if subnet.Gateway == "" && !hasRoute {
			if i := slices.IndexFunc(spec.Routes, isUnicastRoute); i >= 0 && spec.PolicyRouting == nil {
				return fmt.Errorf("the flag turns on policyRouting, so pods would lose the route to %s unless they "+
					"bind to their address; %s", spec.Routes[i].To, editRoutes)
			}
			spec.Routes = append(spec.Routes, route)
			spec.PolicyRouting = cmp.Or(spec.PolicyRouting, &v2alpha1.NetworkPolicyRouting{})
		}
		given[subnet.CIDR] = true
		subnet.Gateway = gateway.String()
	}
	return nil
}

func removeGateways(spec *networkSpec) error {
	for i, subnet := range spec.Subnets {
		if subnet.Gateway == "" {
			continue
		}
		spec.Subnets[i].Gateway = ""
		route := defaultRouteOf(subnet.Prefix().Addr())
		spec.Routes = slices.DeleteFunc(spec.Routes, func(r v2alpha1.NetworkRoute) bool { return r == route })
		for _, r := range spec.Routes {
			// Without a gateway, pods would look for the destination on their own L2 segment.
			if isUnicastRoute(r) && r.Via == "" && strings.Contains(r.To, ":") == subnet.Prefix().Addr().Is6() {
				return fmt.Errorf("the route to %s uses the gateway %s; %s", r.To, subnet.Gateway, editRoutes)
			}
		}
		if p := spec.PolicyRouting; p != nil && p.Derive == nil && !slices.ContainsFunc(spec.Routes, isUnicastRoute) {
			spec.PolicyRouting = nil
		}
	}
	return nil
}

const editRoutes = `change the gateway and the routes together, in the network's file or with "kubectl edit ndnet"`

func isUnicastRoute(r v2alpha1.NetworkRoute) bool {
	to, _ := ipspec.ParseDestination(r.To)
	return !ipspec.IsMulticastOrBroadcast(to)
}

func defaultRouteOf(family netip.Addr) v2alpha1.NetworkRoute {
	return v2alpha1.NetworkRoute{To: netip.PrefixFrom(family, 0).Masked().String()}
}

// subnetBehind returns the subnet of a gateway. That may be outside of it, as for a /32, if no other subnet could be meant.
func subnetBehind(spec *networkSpec, gateway netip.Addr) (*v2alpha1.NetworkSubnet, error) {
	subnet, err := subnetOf(spec, gateway)
	isOfFamily := func(s v2alpha1.NetworkSubnet) bool { return s.Prefix().Addr().Is4() == gateway.Is4() }
	if i := slices.IndexFunc(spec.Subnets, isOfFamily); err != nil && i >= 0 && !slices.ContainsFunc(spec.Subnets[i+1:], isOfFamily) {
		return &spec.Subnets[i], nil
	}
	return subnet, err
}

// subnetOf returns the subnet that contains the address. An IPv6 link-local address belongs to the first IPv6 subnet.
func subnetOf(spec *v2alpha1.CiliumNetworkDriverNetworkSpec, address netip.Addr) (*v2alpha1.NetworkSubnet, error) {
	for i := range spec.Subnets {
		cidr := spec.Subnets[i].Prefix()
		if cidr.Contains(address) || (cidr.Addr().Is6() && address.Is6() && address.IsLinkLocalUnicast()) {
			return &spec.Subnets[i], nil
		}
	}
	if spec.DHCP != nil && address.Is4() {
		return nil, fmt.Errorf("%s is in no --subnet, because the DHCP server assigns the IPv4 addresses and the "+
			"router; omit the flag, and reserve any fixed address on that server for the pod's MAC address", address)
	}
	return nil, fmt.Errorf("%s is in no --subnet of the network", address)
}

// fixedFlags has the values of the flags that only create has, by name.
type fixedFlags map[string]string

func fixedFlagsOf(n *network) fixedFlags {
	flags := fixedFlags{}
	d := n.Spec.Device
	if d == nil {
		return flags
	}
	kind, _, nic := d.Kind()
	class := cmp.Or(n.Spec.DeviceClass, &v2alpha1.NetworkDeviceClass{})
	flags[kind] = nic
	flags["pool"] = d.Pool
	flags["interface"] = class.PodIfName
	if d.SRIOV != nil && d.SRIOV.VfCount != 0 {
		flags["vfs"] = fmt.Sprint(d.SRIOV.VfCount)
	}
	if d.NodeSelector != nil {
		flags["selector"] = "'" + nodesOf(n).String() + "'"
	}
	for name, isSet := range map[string]bool{
		"dpdk": class.Driver != "", "rdma": class.RDMA, "publish-pfs": d.Publish == v2alpha1.PublishPFs,
		"policy-routed": d.PolicyRouted, "allow-shared-rdma": d.AllowSharedRDMA,
		"resize": d.SRIOV != nil && d.SRIOV.Resize == v2alpha1.ResizeWhenFree,
	} {
		if isSet {
			flags[name] = ""
		}
	}
	return flags
}

// describeSettings returns the flags of create in one spelling, so that a second run can recognize its network.
func describeSettings(fixed fixedFlags, spec *networkSpec) string {
	var words []string
	add := func(flag string, isSet bool, value ...string) {
		if isSet {
			words = append(append(words, flag), value...)
		}
	}
	addFixed := func(names ...string) {
		for _, name := range names {
			add("--"+name, fixed[name] != "", fixed[name])
		}
	}
	addFixed(slices.Collect(maps.Values(DeviceFlags()))...)
	addFixed("pool", "vfs")
	for _, name := range []string{"resize", "dpdk", "rdma", "publish-pfs", "policy-routed", "allow-shared-rdma"} {
		_, isSet := fixed[name]
		add("--"+name, isSet)
	}
	add("--vlan", spec.Vlan != 0, fmt.Sprint(spec.Vlan))
	add("--mtu", spec.MTU != 0, fmt.Sprint(spec.MTU))
	add("--dhcp", spec.DHCP != nil)
	for _, subnet := range spec.Subnets {
		add("--subnet", true, subnet.CIDR)
		add("--gateway", subnet.Gateway != "", subnet.Gateway)
		for _, addresses := range subnet.Ranges {
			add("--range", true, addresses.From+"-"+addresses.To)
		}
		for _, addresses := range subnet.StaticRanges {
			add("--static-range", true, addresses.From+"-"+addresses.To)
		}
	}
	add("--slaac", spec.SLAAC != nil)
	add("--reachable-from-node", spec.ReachableFromNode)
	add("--bandwidth", spec.Bandwidth.String() != "", spec.Bandwidth.String())
	add("--multicast", slices.ContainsFunc(spec.Routes, isDiscoveryRoute))
	add("--keep-on-eth0", len(spec.KeepOnEth0) > 0, strings.Join(spec.KeepOnEth0, ","))
	addFixed("interface", "selector")
	names, all := namespacesOf(spec)
	add("--all-namespaces", all)
	add("--namespaces", len(names) > 0, strings.Join(names, ","))
	return strings.Join(words, " ")
}
