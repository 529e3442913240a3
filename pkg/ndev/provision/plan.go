// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// plan is a request with the decisions that depend on the cluster.
type plan struct {
	*request
	targets []*target
	// pools are the names of the targets' pools.
	pools []string
	// selectsNIC is true if those pools can have other devices, so that the class must name the NIC.
	selectsNIC bool
	// isNew is true if the network does not exist yet.
	isNew    bool
	warnings []string
	// changes has each config that the command has written or kept.
	changes []change
	// networks are those that the cluster had before.
	networks []v2alpha1.CiliumNetworkDriverNetwork
	// readsParents is true if the command must see the published parent before it is done.
	readsParents bool
	// isOnNodeNIC is true once an agent has reported that the ipvlan parent is its node's own NIC.
	isOnNodeNIC bool
	// silentNodes are the nodes of which that is unknown.
	silentNodes []string
}

// Objects returns the objects of a network for a cluster that has no config yet. It prints warnings to progress.
func Objects(r Request, progress io.Writer) ([]*unstructured.Unstructured, error) {
	parsed, err := r.parse()
	if err != nil {
		return nil, err
	}
	parsed.Driver = cmp.Or(parsed.Driver, v2alpha1.DefaultDriverName)
	c, err := newClusterConfig(parsed.selector, parsed.Driver)
	if err != nil {
		return nil, err
	}
	p, err := parsed.plan(&state{}, []*target{{config: c}})
	if err != nil {
		return nil, err
	}
	p.chooseNetRaw(&state{})
	if p.targets[0].refusesNetRaw() {
		p.warnf("Pods must drop the capability NET_RAW, because on the node's own NIC %s.", posesAsNode)
	}
	if _, err := p.targets[0].addition.applyTo(c); err != nil {
		return nil, err
	}
	warn(progress, p.warnings)
	clear(c.uses) // The objects belong to whoever applies them.
	object, err := c.encode()
	if err != nil {
		return nil, err
	}
	others, err := p.objects()
	return append([]*unstructured.Unstructured{object}, others...), err
}

func (r *request) plan(s *state, targets []*target) (*plan, error) {
	p := &plan{request: r, targets: targets, isNew: s.network(r.Name) == nil, networks: s.networks}
	for _, t := range targets {
		if t.spec.DriverName != r.Driver {
			return nil, fmt.Errorf("%s is for the driver %s, not %s; choose the nodes of one driver with --selector",
				t, t.spec.DriverName, r.Driver)
		}
		t.reported, t.addition.request = s.reported, r
		var err error
		if t.seen, err = t.specWith(t.addition.groupIn(t.config)); err != nil {
			return nil, err
		}
		if t.addition.pool, err = r.choosePool(t); err != nil {
			return nil, err
		}
		if r.Manager == devicekind.SRIOV {
			t.addition.pfSelector = t.pfSelectorOf(r.NIC)
			if t.createsVFs() {
				t.addition.unmanaged = new(true)
			}
		}
		if err := p.checkPools(s, t); err != nil {
			return nil, err
		}
		p.pools = append(p.pools, t.addition.pool)
	}
	p.pools = sorted(p.pools)
	for _, t := range targets {
		p.selectsNIC = p.selectsNIC || slices.ContainsFunc(t.seen.Pools, func(pool poolConfig) bool {
			return slices.Contains(p.pools, pool.PoolName) && r.port().In(pool.Filter) != poolfilter.Equals
		})
	}
	for i, text := range r.Subnets {
		if cidr, _ := netip.ParsePrefix(text); cidr != cidr.Masked() {
			p.warnf("%s means the whole subnet %s.", text, r.spec.Subnets[i].CIDR)
		}
	}
	if p.isNew {
		p.warnings = append(p.warnings, s.protectHosts(&r.spec, r.fixedFlags())...)
		p.warnOfNeighbors(s)
	}
	if conflict := s.conflictOf(p.network(), targets); conflict != "" {
		return nil, fmt.Errorf("%s; choose another --subnet, --range or --vlan", conflict)
	}
	return p, nil
}

// createsVFs reports whether the network is the first to ask for VFs of its PF. A node may depend on its network manager
// for VFs that exist already.
func (t *target) createsVFs() bool {
	parts, _ := t.addition.missing(t.seen) // The dry run reports the error.
	return slices.Contains(parts, partVFCount) && slices.Contains(parts, partPool) &&
		!slices.ContainsFunc(t.nodes, func(node string) bool { return pfStatus(t.reported[node], t.addition.NIC).VFs > 0 })
}

func (p *plan) network() *v2alpha1.CiliumNetworkDriverNetwork {
	network := blueprint.Network(p.Name, p.spec)
	network.Spec.Pools = p.pools
	return network
}

// class returns a DeviceClass with all parameters, so that a pod needs only its name.
func (p *plan) class() *resourceapi.DeviceClass {
	access := blueprint.Access{
		Network: p.Name, Driver: p.Driver, Pools: p.pools, IfName: p.Interface, VFIO: p.DPDK, RDMA: p.RDMA,
	}
	if p.selectsNIC {
		access.Conditions = []string{blueprint.Equals("deviceManager", p.Manager), blueprint.Equals(p.port().Attribute())}
	}
	if !p.selector.Empty() {
		access.Conditions = append(access.Conditions, fmt.Sprintf("?%s.hasValue()", attributeOf(p.Name)))
	}
	return access.Class()
}

// objects returns the network, the class and the templates, in that order.
func (p *plan) objects() ([]*unstructured.Unstructured, error) {
	return manifests(append([]runtime.Object{p.network(), p.class()}, templatesOf(p.Name, p.Namespaces)...))
}

func templatesOf(network string, namespaces []string) (templates []runtime.Object) {
	for _, namespace := range namespaces {
		templates = append(templates, blueprint.Access{Network: network}.Template(namespace))
	}
	return templates
}

func manifests(typed []runtime.Object) (objects []*unstructured.Unstructured, _ error) {
	for _, t := range typed {
		object, err := blueprint.Manifest(t)
		if err != nil {
			return nil, err
		}
		omitZeros(object.Object)
		objects = append(objects, object)
	}
	return objects, nil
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
