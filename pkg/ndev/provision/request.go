// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package provision implements the commands create, set and delete of "kubectl ndev".
//
// A request becomes one network that names its device. The operator and the agents do the rest.
//
// It must not import the agent's packages, which build only on Linux.
package provision

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/selection"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/api/crdvalidation"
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
	// Pool names the NIC's pool, unless it has one. It may be empty.
	Pool           string
	VFs, VLAN, MTU int32
	// Resize lets the agent recreate a PF's VFs if their number is not VFs.
	Resize bool
	// PublishPFs makes the pool publish its PF instead of each VF.
	PublishPFs bool
	// DPDK binds each VF or physical NIC to vfio-pci, and RDMA gives containers the device's RDMA files.
	DPDK, RDMA bool
	// AllowSharedRDMA and PolicyRouted set the fields of the same name. AllowSharedRDMA implies RDMA.
	AllowSharedRDMA, PolicyRouted bool

	DHCP    bool
	Subnets []string
	Settings
	// Interface is the name of the interface in pods. It defaults to Name.
	Interface string

	// Selector selects the nodes by their labels. If it is empty, it selects all.
	Selector string
	// Driver is the name that the driver must have on those nodes. It may be empty.
	Driver string
}

// DeviceFlags maps each device manager that a request can name to its flag.
func DeviceFlags() map[string]string {
	return map[string]string{
		devicekind.Macvlan: "macvlan", devicekind.IPvlan: "ipvlan", devicekind.Bridge: "bridge",
		devicekind.SRIOV: "sriov", devicekind.Netdev: "nic",
	}
}

func checkName(name string) error {
	if len(validation.IsDNS1123Label(name)) > 0 {
		return fmt.Errorf("%q is not the name of a network: use up to 63 lower case letters, digits and '-'", name)
	}
	return nil
}

// network returns the network that the request describes, once the API's validation has accepted it.
func (r Request) network() (*network, error) {
	if err := checkName(r.Name); err != nil {
		return nil, err
	}
	spec, err := r.networkSpec()
	if err == nil {
		spec.Device, err = r.device()
	}
	if err != nil {
		return nil, err
	}
	spec.DeviceClass = &v2alpha1.NetworkDeviceClass{RDMA: r.RDMA || r.AllowSharedRDMA}
	if r.Interface != r.Name {
		spec.DeviceClass.PodIfName = r.Interface
	}
	if r.DPDK {
		spec.DeviceClass.Driver = v2alpha1.DriverVFIO
	}
	n := blueprint.Network(r.Name, spec)
	if err := crdvalidation.Network(n); err != nil {
		return nil, fmt.Errorf("the network would be invalid: %s", flagsOfFields.Replace(err.Error()))
	}
	return n, nil
}

// flagsOfFields names the flags that are not named after their fields.
var flagsOfFields = strings.NewReplacer("spec.deviceClass.podIfName", "--interface", "set podIfName", "set --interface",
	"spec.deviceClass.driver", "--dpdk", "spec.deviceClass.rdma", "--rdma", "spec.device.publish", "--publish-pfs",
	"spec.device.policyRouted", "--policy-routed", "spec.device.allowSharedRDMA", "--allow-shared-rdma")

func (r Request) device() (*v2alpha1.NetworkDevice, error) {
	switch {
	case r.Driver == v2alpha1.DriverVFIO:
		return nil, errors.New("--driver names the DRA driver; to bind the devices to vfio-pci, use --dpdk")
	case r.VFs != 0 && r.Manager != devicekind.SRIOV:
		return nil, errors.New("--vfs applies only to --sriov")
	case r.Resize && r.VFs == 0:
		return nil, errors.New("--resize needs --sriov, and the number of VFs in --vfs")
	case strings.HasPrefix(r.NIC, "--"): // The flag has taken the next one as its value.
		return nil, fmt.Errorf("%q is not the name of an interface", r.NIC)
	case strings.Contains(r.NIC, ","):
		return nil, fmt.Errorf("--%s takes one interface; for several, list them in one pool of a ClusterConfig, "+
			"and write a network with that pool and deviceClass: {}", DeviceFlags()[r.Manager])
	}
	d := &v2alpha1.NetworkDevice{}
	d.Pool = r.Pool
	d.PolicyRouted = r.PolicyRouted
	d.AllowSharedRDMA = r.AllowSharedRDMA
	if r.PublishPFs {
		d.Publish = v2alpha1.PublishPFs
	}
	switch r.Manager {
	case devicekind.Macvlan:
		d.Macvlan = &v2alpha1.MacvlanParent{IfName: r.NIC, RDMA: r.RDMA}
	case devicekind.IPvlan:
		d.IPvlan = &v2alpha1.IPvlanParent{IfName: r.NIC, RDMA: r.RDMA}
	case devicekind.Bridge:
		d.Bridge = &v2alpha1.BridgeParent{IfName: r.NIC}
	case devicekind.SRIOV:
		d.SRIOV = &v2alpha1.SRIOVDeviceConfig{IfName: r.NIC, VfCount: r.VFs}
		if r.Resize {
			d.SRIOV.Resize = v2alpha1.ResizeWhenFree
		}
	case devicekind.Netdev:
		d.NIC = &v2alpha1.PhysicalNIC{IfName: r.NIC}
	}
	var err error
	d.NodeSelector, err = parseSelector(r.Selector)
	if err != nil {
		return nil, fmt.Errorf("--selector: %w", err)
	}
	return d, nil
}

// parseSelector returns nil for an empty text.
func parseSelector(text string) (selector *v2alpha1.LabelSelector, _ error) {
	requirements, err := labels.ParseToRequirements(text)
	for _, r := range requirements {
		term := v2alpha1.LabelSelectorRequirement{Key: r.Key(), Operator: metav1.LabelSelectorOpIn}
		switch r.Operator() {
		case selection.NotEquals, selection.NotIn:
			term.Operator = metav1.LabelSelectorOpNotIn
		case selection.Exists:
			term.Operator = metav1.LabelSelectorOpExists
		case selection.DoesNotExist:
			term.Operator = metav1.LabelSelectorOpDoesNotExist
		case selection.GreaterThan, selection.LessThan:
			return nil, fmt.Errorf("a network cannot compare numbers, as in %s", &r)
		}
		for _, value := range r.Values().List() {
			term.Values = append(term.Values, v2alpha1.LabelValue(value))
		}
		selector = cmp.Or(selector, &v2alpha1.LabelSelector{})
		selector.MatchExpressions = append(selector.MatchExpressions, term)
	}
	return selector, err
}

func (r Request) networkSpec() (spec networkSpec, err error) {
	spec.Vlan = r.VLAN
	spec.MTU = r.MTU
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

// manifest returns a new object without the values that the API server fills in.
func manifest(typed runtime.Object) (*unstructured.Unstructured, error) {
	object, err := blueprint.Manifest(typed)
	if err == nil {
		omitZeros(object.Object)
	}
	return object, err
}

// omitZeros removes the numbers that are 0 from decoded JSON, at any depth. The API server fills in their defaults.
func omitZeros(value any) {
	switch value := value.(type) {
	case map[string]any:
		maps.DeleteFunc(value, func(_ string, child any) bool { omitZeros(child); return child == int64(0) })
	case []any:
		for _, child := range value {
			omitZeros(child)
		}
	}
}
