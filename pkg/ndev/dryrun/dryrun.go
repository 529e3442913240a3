// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package dryrun runs the checks of the webhook and of the agent on a pod, with a list of objects in place of a cluster.
// It cannot run the checks that need a node's devices. Like the agent, it builds only on Linux.
package dryrun

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/plan"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Cluster holds claim templates, DeviceClasses, networks and pools. A template without a namespace is in all of them.
type Cluster struct {
	templates map[client.ObjectKey]*resourceapi.ResourceClaimTemplate
	classes   map[string]*resourceapi.DeviceClass
	networks  []v2alpha1.CiliumNetworkDriverNetwork
	// networkAt has the index of each network.
	networkAt map[string]int
	blocks    [][]*block
	pools     pools
}

// New ignores objects of other kinds.
func New(objects []runtime.Object) *Cluster {
	c := &Cluster{
		templates: map[client.ObjectKey]*resourceapi.ResourceClaimTemplate{},
		classes:   map[string]*resourceapi.DeviceClass{},
		networkAt: map[string]int{},
		pools:     pools{},
	}
	for _, object := range objects {
		switch o := object.(type) {
		case *resourceapi.ResourceClaimTemplate:
			c.templates[client.ObjectKeyFromObject(o)] = o
		case *v2alpha1.CiliumNetworkDriverClusterConfig:
			for _, pool := range o.Spec.Spec.Pools {
				c.pools[pool.PoolName] = pool.Claims
			}
		case *resourceapi.DeviceClass:
			c.classes[o.Name] = o
		case *v2alpha1.CiliumNetworkDriverNetwork:
			c.networkAt[o.Name] = len(c.networks)
			c.networks = append(c.networks, onAnyNode(o))
			if d := o.Spec.Device; d != nil && c.pools[d.PoolName()] == "" {
				c.pools[d.PoolName()] = v2alpha1.ClaimsNetworkOnly
			}
		}
	}
	c.blocks = blocksOf(c.networks)
	return c
}

// onAnyNode returns a copy of the network in which each perNode subnet is one ordinary subnet, because the pod's node is
// not known. A link-local address stands for that node's gateway.
func onAnyNode(network *v2alpha1.CiliumNetworkDriverNetwork) v2alpha1.CiliumNetworkDriverNetwork {
	network = network.DeepCopy()
	for i := range network.Spec.Subnets {
		s := &network.Spec.Subnets[i]
		if s.PerNode != nil && s.PerNode.GatewayOffset != nil {
			s.Gateway = "fe80::1"
			if s.Prefix().Addr().Is4() {
				s.Gateway = "169.254.0.1"
			}
		}
		s.PerNode = nil
	}
	return *network
}

// Device is what the agent would prepare for one claim.
type Device struct {
	Class  string
	Config types.DeviceConfig
}

// sharesMAC reports whether two interfaces of one parent have the same MAC address in a VLAN. The devices of other
// classes can be on different NICs.
func (d Device) sharesMAC(other Device) bool {
	kind := devicekind.OfPlugin(d.Config.CNISettings().Plugin)
	return kind.HasParent && kind.HasOwnMAC && d.Class == other.Class && d.Config.MAC != "" &&
		d.Config.MAC == other.Config.MAC && !admission.InDifferentVLANs(d.Config, other.Config)
}

// Check is [Cluster.DevicesOf] without the devices.
func (c *Cluster) Check(pod *corev1.Pod) (warnings []string, err error) {
	_, warnings, err = c.DevicesOf(pod)
	return warnings, err
}

// DevicesOf returns the devices that the pod would get if it were the only one, and the webhook's warnings.
func (c *Cluster) DevicesOf(pod *corev1.Pod) (devices []Device, warnings []string, err error) {
	var p plan.Plan
	selections, err := multus.Selections(pod, pod.Namespace)
	if err == nil {
		p, err = plan.Claims(context.Background(), c, selections, pod.Namespace)
	}
	if err == nil {
		err = p.RemoveReplaced(pod.DeepCopy())
	}
	if err != nil {
		return nil, nil, fmt.Errorf("the webhook will refuse it: %w", err)
	}
	for _, claim := range p.Claims {
		d, err := c.prepare(claim.Template, devices)
		if err != nil {
			return nil, nil, fmt.Errorf("the agent will refuse its claim %s: %w", claim.Entry, err)
		}
		devices = append(devices, d)
	}
	return devices, p.Warnings, nil
}

func (c *Cluster) prepare(template *resourceapi.ResourceClaimTemplate, earlier []Device) (d Device, err error) {
	claim := template.Spec.Spec.Devices
	d.Class = claim.Requests[0].Exactly.DeviceClassName
	if err := c.CheckRestriction(template); err != nil {
		return d, err
	}
	var layers []resourceapi.DeviceConfiguration
	for _, entry := range c.classes[d.Class].Spec.Config {
		layers = append(layers, entry.DeviceConfiguration)
	}
	for _, layer := range append(layers, claim.Config[0].DeviceConfiguration) {
		config, err := types.ParseDeviceConfig(layer.Opaque.Parameters.Raw)
		if err != nil {
			return d, err
		}
		d.Config = d.Config.Override(config)
	}
	d.Config = d.Config.WithAllAddresses()
	if d.Config.Network != "" {
		d.Config, err = c.join(d, template.Namespace, earlier)
		if err != nil {
			return d, err
		}
	}
	if slices.ContainsFunc(earlier, d.sharesMAC) {
		return d, fmt.Errorf("mac: the pod has %s twice in one VLAN of a parent; choose another address", d.Config.MAC)
	}
	return d, devicefit.Check(d.Config, devicefit.Facts{}).Err()
}

func (c *Cluster) join(d Device, namespace string, earlier []Device) (types.DeviceConfig, error) {
	config := d.Config
	query := ipam.Query{Network: config.Network, Namespace: namespace}
	if pools := c.network(config.Network).Spec.Segments()[0].Pools; len(pools) > 0 {
		query.Pool = pools[0]
	}
	resolver := ipam.NewResolver(neighborhood{c, c.networkAt[config.Network]},
		func() labels.Set { return nil }, func(_, _ []string) string { return "" })
	found, err := resolver.Resolve(context.Background(), []ipam.Query{query})
	if detail := problem.Confidential(err); detail != "" { // The converter's user has written all networks.
		err = fmt.Errorf("%w (%s)", err, detail)
	}
	if err != nil {
		return config, err
	}
	if offer := found[0].Offer; offer != nil {
		offer.AllowSpare = c.restrictedPool(d.Class) == ""
	}
	config, err = admission.Join(config, found[0])
	if err != nil {
		return config, err
	}
	var taken []netip.Addr
	for _, d := range earlier {
		if d.Config.Network == config.Network {
			for _, a := range d.Config.Joined.Addresses {
				taken = append(taken, a.Addr())
			}
		}
	}
	config.Joined, err = ipam.Preview(config.Joined, taken)
	return config, err
}

func (c *Cluster) network(name string) *v2alpha1.CiliumNetworkDriverNetwork {
	if i, exists := c.networkAt[name]; exists {
		return &c.networks[i]
	}
	return nil
}

// Get implements [plan.Objects].
func (c *Cluster) Get(_ context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	switch into := into.(type) {
	case *resourceapi.ResourceClaimTemplate:
		template := c.templates[key]
		if template == nil { // A template without a namespace counts for all of them.
			template = c.templates[client.ObjectKey{Name: key.Name}]
		}
		return assign(into, template, key)
	case *resourceapi.DeviceClass:
		return assign(into, c.classes[key.Name], key)
	case *v2alpha1.CiliumNetworkDriverNetwork:
		return assign(into, c.network(key.Name), key)
	}
	into.SetLabels(namespaceLabels(key.Name))
	return nil
}

func assign[T any](into, found *T, key client.ObjectKey) error {
	if found == nil {
		return apierrors.NewNotFound(schema.GroupResource{}, key.Name)
	}
	*into = *found
	return nil
}

// ListNetwork implements [ipam.Reader].
func (c *Cluster) ListNetwork(_ context.Context, name string) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	if n := c.network(name); n != nil {
		return []v2alpha1.CiliumNetworkDriverNetwork{*n}, nil
	}
	return nil, nil
}

// NamespaceLabels implements [ipam.Reader].
func (c *Cluster) NamespaceLabels(_ context.Context, name string) (labels.Set, error) {
	return namespaceLabels(name), nil
}

func namespaceLabels(name string) labels.Set { return labels.Set{corev1.LabelMetadataName: name} }
