// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package provision implements the commands create, set and delete of "kubectl ndev".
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

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// Request describes a network in the terms of the command's flags.
type Request struct {
	Name string
	// Manager is the device manager that provides the devices, and NIC is its parent, PF or physical NIC. If both are
	// empty, the network uses macvlan on the NIC of each node's default route.
	Manager, NIC string
	// Pool chooses one of several pools on the NIC, or names a new pool. It may be empty.
	Pool           string
	VFs, VLAN, MTU int32
	// PublishPFs makes the pool publish its PF instead of each VF.
	PublishPFs bool
	// DPDK binds each VF or physical NIC to vfio-pci, and RDMA gives containers the device's RDMA files.
	DPDK, RDMA bool
	// AllowSharedRDMA and PolicyRouted set the fields of the same name in a new pool. AllowSharedRDMA implies RDMA.
	AllowSharedRDMA, PolicyRouted bool

	DHCP    bool
	Subnets []string
	Settings
	// Interface is the name of the interface in pods. It defaults to Name.
	Interface string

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
	if r.Manager == "" {
		r.Manager, r.NIC = devicekind.Macvlan, v2alpha1.DefaultParent
	}
	r.RDMA = r.RDMA || r.AllowSharedRDMA
	if err := r.checkUserspace(); err != nil {
		return nil, err
	}
	switch {
	case strings.Contains(r.NIC, ","):
		return nil, fmt.Errorf("--%s takes one interface; for several, list them in one pool of a ClusterConfig, "+
			"and write a network with that pool and deviceClass: {}", DeviceFlags()[r.Manager])
	case r.NIC == v2alpha1.DefaultParent && !devicekind.Of(r.Manager).IsSubinterface:
		return nil, fmt.Errorf("--%s: only macvlan and ipvlan can use the NIC of the default route; name an interface",
			DeviceFlags()[r.Manager])
	case r.VFs != 0 && r.Manager != devicekind.SRIOV:
		return nil, errors.New("--vfs applies only to --sriov")
	case r.PublishPFs && r.Manager != devicekind.SRIOV:
		return nil, errors.New("--publish-pfs applies only to --sriov")
	case r.PolicyRouted && !devicekind.Of(r.Manager).IsHardware:
		return nil, errors.New("--policy-routed applies only to --sriov and --nic")
	case r.VLAN != 0 && r.Manager == devicekind.Netdev:
		return nil, errors.New("--vlan: the driver cannot confine a physical NIC to a VLAN; set it on the switch port")
	case strings.Contains(r.NIC, "#"), strings.HasPrefix(r.NIC, "--"):
		return nil, fmt.Errorf("%q is not the name of an interface", r.NIC)
	case r.DPDK: // The device has no interface.
	case r.Interface == "" && !isPodIfName(r.Name):
		return nil, fmt.Errorf("%s cannot be the name of the pods' interface; choose one with --interface", r.Name)
	case r.Interface == "":
		r.Interface = r.Name
	case !isPodIfName(r.Interface):
		return nil, fmt.Errorf("--interface: %q is reserved, or is not 1 to %d letters, digits, '-', '_' and '.'",
			r.Interface, maxIfName)
	}
	r.Namespaces = sorted(r.Namespaces)
	parsed := &request{Request: r}
	var err error
	if parsed.selector, err = labels.Parse(r.Selector); err != nil {
		return nil, fmt.Errorf("--selector: %w", err)
	}
	if _, err := labelSelectorOf(parsed.selector); err != nil {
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

func (r Request) checkUserspace() error {
	switch {
	case r.Driver == v2alpha1.DriverVFIO:
		return errors.New("--driver names the DRA driver; to bind the devices to vfio-pci, use --dpdk")
	case r.DPDK && !devicekind.Of(r.Manager).IsHardware:
		return errors.New("--dpdk applies only to --sriov and --nic")
	case r.DPDK && (r.RDMA || r.DHCP || r.Interface != ""):
		return errors.New("--dpdk leaves the device without a kernel interface; remove --rdma, --dhcp and --interface")
	case r.RDMA && !devicekind.Of(r.Manager).IsHardware:
		return errors.New("--rdma applies only to --sriov and --nic; on a shared NIC, set rdma: true in the config's " +
			"parent and in a network's deviceClass")
	}
	return nil
}

// bindsNICs reports whether the pool needs allowVFIO.
func (r Request) bindsNICs() bool { return r.DPDK && r.Manager == devicekind.Netdev }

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

// DeviceFlags maps each device manager that a request can name to its flag.
func DeviceFlags() map[string]string {
	return map[string]string{
		devicekind.Macvlan: "macvlan", devicekind.IPvlan: "ipvlan", devicekind.Bridge: "bridge",
		devicekind.SRIOV: "sriov", devicekind.Netdev: "nic",
	}
}

func (r Request) networkSpec() (spec networkSpec, err error) {
	spec.Vlan, spec.MTU = r.VLAN, r.MTU
	if r.DHCP {
		spec.DHCP = &v2alpha1.NetworkDHCP{}
	}
	for _, text := range r.Subnets {
		cidr, err := netip.ParsePrefix(text)
		if err != nil {
			return spec, fmt.Errorf("--subnet: %q is not a subnet such as 192.0.2.0/24", text)
		}
		spec.Subnets = append(spec.Subnets, v2alpha1.NetworkSubnet{CIDR: cidr.Masked().String()})
	}
	err = r.Settings.applyTo(&spec)
	if r.DHCP {
		spec.DHCP.SendHostname = hasOneNamespace(&spec)
	}
	return spec, err
}

func (r *request) fixedFlags() fixedFlags {
	flags := fixedFlags{DeviceFlags()[r.Manager]: r.NIC, "pool": r.Pool}
	if r.VFs != 0 {
		flags["vfs"] = fmt.Sprint(r.VFs)
	}
	if r.DPDK {
		flags["dpdk"] = ""
	}
	if r.RDMA {
		flags["rdma"] = ""
	}
	if r.Interface != r.Name {
		flags["interface"] = r.Interface
	}
	if !r.selector.Empty() {
		flags["selector"] = "'" + r.selector.String() + "'"
	}
	return flags
}

func (r *request) settings() string { return describeSettings(r.fixedFlags(), &r.spec) }
