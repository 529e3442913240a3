// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package provision implements the commands "kubectl ndev create" and "kubectl ndev delete".
//
// A request becomes a network, a DeviceClass, a claim template, and an addition to each config that manages one of the
// selected nodes. The first three have an annotation that marks them as created here. A config is shared with its
// author and with other networks, so its annotation records each part that was added.
//
// It must not import the agent's packages, which build only on Linux.
package provision

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/objects/blueprint"
)

// Request describes a network in the terms of the command's flags.
type Request struct {
	Name string
	// Manager is the device manager that provides the devices, and NIC is its parent, PF or physical NIC.
	Manager, NIC string
	// Pool chooses one of several pools on the NIC, or names a new pool. It may be empty.
	Pool           string
	VFs, VLAN, MTU int32

	DHCP                      bool
	Subnets, Gateways, Ranges []string
	// Interface is the name of the interface in pods. It defaults to Name.
	Interface string

	// Namespaces get a claim template. Only they may join the network, unless AllNamespaces is true.
	Namespaces    []string
	AllNamespaces bool
	// Selector selects the nodes by their labels. If it is empty, it selects all.
	Selector string
	// Driver defaults to the driver name of the existing configs.
	Driver string
}

// request is a valid [Request], with its parsed values.
type request struct {
	Request
	spec     v2alpha1.CiliumNetworkDriverNetworkSpec
	selector labels.Selector
}

// maxIfName is the kernel's limit for the length of an interface name.
const maxIfName = 15

// parse checks all that can be checked without a cluster, except what the configs' own validation finds.
func (r Request) parse() (*request, error) {
	if err := checkName(r.Name); err != nil {
		return nil, err
	}
	switch {
	case r.VFs != 0 && r.Manager != blueprint.SRIOV:
		return nil, errors.New("--vfs applies only to --sriov")
	case r.VLAN != 0 && r.Manager == blueprint.Netdev:
		return nil, errors.New("--vlan: the driver cannot confine a physical NIC to a VLAN; set it on the switch port")
	case strings.Contains(r.NIC, "#"):
		return nil, fmt.Errorf("%q is not the name of an interface", r.NIC)
	case r.Interface == "" && !isPodIfName(r.Name):
		return nil, fmt.Errorf("%s cannot be the name of the pods' interface; choose one with --interface", r.Name)
	case r.Interface == "":
		r.Interface = r.Name
	case !isPodIfName(r.Interface):
		return nil, fmt.Errorf("--interface: %q is reserved, or is not 1 to %d letters, digits, '-', '_' and '.'",
			r.Interface, maxIfName)
	}
	r.Namespaces = slices.Compact(slices.Sorted(slices.Values(r.Namespaces)))
	parsed := &request{Request: r}
	var err error
	if parsed.selector, err = labels.Parse(r.Selector); err != nil {
		return nil, fmt.Errorf("--selector: %w", err)
	}
	if _, err := parsed.nodeSelector(); err != nil {
		return nil, err
	}
	if parsed.spec, err = r.networkSpec(); err != nil {
		return nil, err
	}
	if err := blueprint.Network(r.Name, parsed.spec).Validate(); err != nil {
		return nil, fmt.Errorf("the network would be invalid: %w", err)
	}
	return parsed, nil
}

func checkName(name string) error {
	if len(validation.IsDNS1123Label(name)) > 0 {
		return fmt.Errorf("%q is not the name of a network: use up to 63 lower case letters, digits and '-'", name)
	}
	return nil
}

// isPodIfName accepts the usual interface names, except those that every pod has or that the kernel reserves.
func isPodIfName(name string) bool {
	return name != "" && len(name) <= maxIfName && len(validation.IsValidLabelValue(name)) == 0 &&
		!slices.Contains([]string{"lo", "eth0", "all", "default"}, name)
}

func (r Request) networkSpec() (spec v2alpha1.CiliumNetworkDriverNetworkSpec, err error) {
	spec.Vlan, spec.MTU = r.VLAN, r.MTU
	var namespaces []v2alpha1.LabelValue
	for _, name := range r.Namespaces {
		if len(validation.IsDNS1123Label(name)) > 0 {
			return spec, fmt.Errorf("%q is not the name of a namespace", name)
		}
		namespaces = append(namespaces, v2alpha1.LabelValue(name))
	}
	if spec.NamespaceSelector = blueprint.Namespaces(namespaces); r.AllNamespaces {
		spec.NamespaceSelector = &v2alpha1.LabelSelector{}
	}
	if r.DHCP {
		spec.DHCP = &v2alpha1.NetworkDHCP{SendHostname: true}
	}
	for _, text := range r.Subnets {
		cidr, err := netip.ParsePrefix(text)
		if err != nil {
			return spec, fmt.Errorf("--subnet: %q is not a subnet such as 192.0.2.0/24", text)
		}
		spec.Subnets = append(spec.Subnets, v2alpha1.NetworkSubnet{CIDR: cidr.Masked().String()})
	}
	for _, text := range r.Ranges {
		if err := addRange(&spec, text); err != nil {
			return spec, fmt.Errorf("--range: %w", err)
		}
	}
	for _, text := range r.Gateways {
		if err := addGateway(&spec, text); err != nil {
			return spec, fmt.Errorf("--gateway: %w", err)
		}
	}
	return spec, nil
}

func addRange(spec *v2alpha1.CiliumNetworkDriverNetworkSpec, text string) error {
	addresses, err := netipx.ParseIPRange(text)
	if err != nil {
		return fmt.Errorf("%q is not a range such as 192.0.2.100-192.0.2.199", text)
	}
	subnet, err := subnetOf(spec, addresses.From())
	if err != nil {
		return err
	}
	subnet.Ranges = append(subnet.Ranges,
		v2alpha1.AddressRange{From: addresses.From().String(), To: addresses.To().String()})
	return nil
}

// addGateway also adds a default route in the device's own routing table. A pod then answers clients in other subnets
// through the gateway, and keeps the default route of eth0 for everything else.
func addGateway(spec *v2alpha1.CiliumNetworkDriverNetworkSpec, text string) error {
	gateway, err := netip.ParseAddr(text)
	if err != nil {
		return fmt.Errorf("%q is not an IP address", text)
	}
	subnet, err := subnetOf(spec, gateway)
	if err != nil {
		return err
	}
	if subnet.Gateway != "" {
		return fmt.Errorf("the subnet %s has the gateway %s already", subnet.CIDR, subnet.Gateway)
	}
	subnet.Gateway, spec.PolicyRouting = gateway.String(), &v2alpha1.NetworkPolicyRouting{}
	route := v2alpha1.NetworkRoute{To: netip.PrefixFrom(gateway, 0).Masked().String()}
	if !slices.Contains(spec.Routes, route) {
		spec.Routes = append(spec.Routes, route)
	}
	return nil
}

// subnetOf returns the subnet that contains the address. An IPv6 link-local address belongs to the first IPv6 subnet.
func subnetOf(spec *v2alpha1.CiliumNetworkDriverNetworkSpec, address netip.Addr) (*v2alpha1.NetworkSubnet, error) {
	for i := range spec.Subnets {
		cidr := spec.Subnets[i].Prefix()
		if cidr.Contains(address) || cidr.Addr().Is6() && address.Is6() && address.IsLinkLocalUnicast() {
			return &spec.Subnets[i], nil
		}
	}
	return nil, fmt.Errorf("%s is in no --subnet", address)
}

// nodeSelector returns the selector for a ClusterConfig, which is nil for all nodes.
func (r *request) nodeSelector() (*v2alpha1.LabelSelector, error) {
	if r.selector.Empty() {
		return nil, nil
	}
	operators := map[selection.Operator]metav1.LabelSelectorOperator{
		selection.Equals: metav1.LabelSelectorOpIn, selection.DoubleEquals: metav1.LabelSelectorOpIn,
		selection.In: metav1.LabelSelectorOpIn, selection.NotEquals: metav1.LabelSelectorOpNotIn,
		selection.NotIn: metav1.LabelSelectorOpNotIn, selection.Exists: metav1.LabelSelectorOpExists,
		selection.DoesNotExist: metav1.LabelSelectorOpDoesNotExist,
	}
	selector := &v2alpha1.LabelSelector{}
	requirements, _ := r.selector.Requirements()
	for _, from := range requirements {
		to := v2alpha1.LabelSelectorRequirement{Key: from.Key(), Operator: operators[from.Operator()]}
		if to.Operator == "" {
			return nil, fmt.Errorf("--selector: a ClusterConfig cannot compare numbers, as in %s", &from)
		}
		for _, value := range from.Values().List() {
			to.Values = append(to.Values, v2alpha1.LabelValue(value))
		}
		selector.MatchExpressions = append(selector.MatchExpressions, to)
	}
	return selector, nil
}

// DeviceFlags maps each device manager that a request can name to its flag.
func DeviceFlags() map[string]string {
	return map[string]string{
		blueprint.Macvlan: "macvlan", blueprint.IPvlan: "ipvlan", blueprint.Bridge: "bridge", blueprint.SRIOV: "sriov",
		blueprint.Netdev: "nic",
	}
}

// settings returns the flags in one spelling, so that a second run can recognize its network. The result is stored.
func (r *request) settings() string {
	words := []string{"--" + DeviceFlags()[r.Manager], r.NIC}
	add := func(flag string, isSet bool, value ...string) {
		if isSet {
			words = append(append(words, flag), value...)
		}
	}
	add("--pool", r.Pool != "", r.Pool)
	add("--vfs", r.VFs != 0, fmt.Sprint(r.VFs))
	add("--vlan", r.VLAN != 0, fmt.Sprint(r.VLAN))
	add("--mtu", r.MTU != 0, fmt.Sprint(r.MTU))
	add("--dhcp", r.DHCP)
	for _, subnet := range r.spec.Subnets {
		add("--subnet", true, subnet.CIDR)
		add("--gateway", subnet.Gateway != "", subnet.Gateway)
		for _, addresses := range subnet.Ranges {
			add("--range", true, addresses.From+"-"+addresses.To)
		}
	}
	add("--interface", r.Interface != r.Name, r.Interface)
	add("--selector", !r.selector.Empty(), "'"+r.selector.String()+"'")
	add("--all-namespaces", r.AllNamespaces)
	add("--namespaces", !r.AllNamespaces, strings.Join(r.Namespaces, ","))
	return strings.Join(words, " ")
}
