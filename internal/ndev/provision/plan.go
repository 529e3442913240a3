// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/l2segment"
	"github.com/cilium/networkdriver/internal/objects/blueprint"
)

// plan is a request with the decisions that depend on the cluster.
type plan struct {
	*request
	targets []*target
	// pools are the names of the targets' pools.
	pools []string
	// selectsNIC is true if those pools can have other devices, so that the class must name the NIC.
	selectsNIC bool
}

// Objects returns the objects of a network for a cluster that has no config yet.
func Objects(r Request) ([]*unstructured.Unstructured, error) {
	parsed, err := r.parse()
	if err != nil {
		return nil, err
	}
	parsed.Driver = cmp.Or(parsed.Driver, v2alpha1.DefaultDriverName)
	c, err := parsed.newClusterConfig()
	if err != nil {
		return nil, err
	}
	p, err := parsed.plan(&state{}, []*target{{config: c}})
	if err != nil {
		return nil, err
	}
	if _, err := p.targets[0].addition.applyTo(c); err != nil {
		return nil, err
	}
	clear(c.uses) // The objects belong to whoever applies them.
	object, err := c.encode()
	if err != nil {
		return nil, err
	}
	others, err := p.objects()
	return append([]*unstructured.Unstructured{object}, others...), err
}

func (r *request) plan(s *state, targets []*target) (*plan, error) {
	p := &plan{request: r, targets: targets}
	for _, t := range targets {
		if t.spec.DriverName != r.Driver {
			return nil, fmt.Errorf("%s is for the driver %s, not %s; choose the nodes of one driver with --selector",
				t, t.spec.DriverName, r.Driver)
		}
		t.reported = s.reported
		pool, err := r.choosePool(t)
		if err != nil {
			return nil, err
		}
		t.addition = addition{request: r, pool: pool}
		if r.Manager == blueprint.SRIOV {
			t.addition.pfSelector = t.pfSelectorOf(r.NIC)
		}
		p.pools = append(p.pools, pool)
	}
	p.pools = slices.Compact(slices.Sorted(slices.Values(p.pools)))
	for _, t := range targets {
		p.selectsNIC = p.selectsNIC || slices.ContainsFunc(t.spec.Pools, func(pool poolConfig) bool {
			return slices.Contains(p.pools, pool.PoolName) && r.port().coverageBy(pool) != equals
		})
	}
	return p, p.checkAddresses(s)
}

// checkAddresses refuses a network that would conflict with another.
func (p *plan) checkAddresses(s *state) error {
	segments := l2segment.NewTable()
	for _, t := range p.targets {
		for _, node := range t.nodes {
			pfs := map[string][]string{t.addition.pool: {p.NIC}}
			for _, pool := range cmp.Or(s.reported[node], &nodeConfig{}).Status.Pools {
				pfs[pool.Name] = append(pfs[pool.Name], pool.PFs...)
			}
			segments.Set(node, pfs)
		}
	}
	network := p.network()
	// Conflict considers only older networks, and the client's clock may be behind.
	others := slices.Clone(s.networks)
	for i := range others {
		others[i].CreationTimestamp = metav1.Time{}
	}
	network.CreationTimestamp = metav1.Now()
	if conflict := network.Conflict(others, segments.Between); conflict != "" {
		return fmt.Errorf("%s; choose another --subnet, --range or --vlan", conflict)
	}
	return nil
}

func (p *plan) network() *v2alpha1.CiliumNetworkDriverNetwork {
	network := blueprint.Network(p.Name, p.spec)
	network.Spec.Pools = p.pools
	return network
}

// resourceName returns the extended resource by which pods request the network.
func (p *plan) resourceName() string { return v2alpha1.DefaultDriverName + "/" + p.Name }

// class returns a DeviceClass with all parameters, so that a pod needs only its name.
func (p *plan) class() *resourceapi.DeviceClass {
	var conditions []string
	if p.selectsNIC {
		conditions = append(conditions, fmt.Sprintf("?deviceManager.orValue(\"\") == %q", p.Manager),
			fmt.Sprintf("?%s.orValue(\"\") == %q", p.port().attribute(), p.NIC))
	}
	if !p.selector.Empty() {
		conditions = append(conditions, fmt.Sprintf("?%s.hasValue()", attributeOf(p.Name)))
	}
	class := blueprint.DeviceClass(blueprint.ClassName(p.Name), p.Driver, p.pools, conditions...)
	class.Spec.ExtendedResourceName = new(p.resourceName())
	parameters := fmt.Appendf(nil, `{"network": %q, "podIfName": %q}`, p.Name, p.Interface)
	class.Spec.Config = []resourceapi.DeviceClassConfiguration{
		{DeviceConfiguration: blueprint.Parameters(p.Driver, parameters)},
	}
	return class
}

// objects returns the network, the class and the templates, in that order.
func (p *plan) objects() (objects []*unstructured.Unstructured, err error) {
	typed := []runtime.Object{p.network(), p.class()}
	for _, namespace := range p.Namespaces {
		template := blueprint.Template(namespace, p.Name)
		template.Spec.Spec.Devices.Requests = blueprint.OneDevice(blueprint.ClassName(p.Name))
		typed = append(typed, template)
	}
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
