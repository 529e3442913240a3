// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networks

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/ndev/advice"
	"github.com/cilium/networkdriver/internal/ndev/supply"
	"github.com/cilium/networkdriver/internal/objects/scheduling"
)

// nodeState is a node that has a pool of a network.
type nodeState struct {
	pools []poolState
	// trouble concerns all pools.
	trouble advice.Advice
}

type poolState struct {
	config v2alpha1.CiliumNetworkDriverDevicePoolConfig
	vlan   int32
	// nics come from the pool's filter, which may name none.
	nics []string
	// published is true if the pool has devices, and selected if the network may use one of them.
	published, selected bool
	// workingNIC is the interface of a device with which a pod can start. Without one, trouble has the cause.
	workingNIC string
	trouble    advice.Advice
}

// readNodes finds each network's nodes, and whether pods can start there.
func (s *survey) readNodes(ctx context.Context) {
	var configs []*v2alpha1.CiliumNetworkDriverNodeConfig
	s.drivers = []string{cmp.Or(s.Driver, v2alpha1.DefaultDriverName)}
	complete := s.wasRead("the nodes", s.read.NodeConfigs(ctx, "", func(c *v2alpha1.CiliumNetworkDriverNodeConfig) {
		c.ManagedFields, configs = nil, append(configs, c)
		insert(&s.drivers, cmp.Or(s.Driver, c.Status.DriverName))
	}))
	s.readClasses(ctx)
	for _, e := range s.networks {
		e.addNodes(configs)
	}
	s.readLabels(ctx)
	if !complete || !s.readDevices(ctx) {
		return
	}
	for _, e := range s.networks {
		e.judgeNodes()
	}
}

func (s *survey) readClasses(ctx context.Context) {
	var err error
	s.classes, err = s.read.Classes(ctx)
	s.wasRead("the device classes", err)
	for _, class := range s.classes {
		if e := s.networks[supply.NetworkOfClass(class, s.drivers)]; e != nil {
			e.selectors = append(e.selectors, supply.NewSelector(class))
		}
	}
}

// anyClass reports whether one of the network's classes passes the test. A network without a class allows any device.
func (e *entry) anyClass(test func(supply.Selector) bool) bool {
	return len(e.selectors) == 0 || slices.ContainsFunc(e.selectors, test)
}

func (e *entry) addNodes(configs []*v2alpha1.CiliumNetworkDriverNodeConfig) {
	segments := e.spec.Segments()
	for _, config := range configs {
		var pools []poolState
		for _, pool := range config.Spec.Pools {
			i := slices.IndexFunc(segments, func(s *v2alpha1.CiliumNetworkDriverNetworkSpec) bool {
				return len(s.Pools) == 0 || slices.Contains(s.Pools, pool.PoolName)
			})
			if i < 0 || pool.Filter == nil || !e.anyClass(func(s supply.Selector) bool { return s.MayUse(pool) }) {
				continue
			}
			p := poolState{config: pool, vlan: segments[i].Vlan, nics: supply.NICs(pool)}
			p.trouble, _ = supply.PoolTrouble(config, pool)
			for _, selector := range e.selectors {
				nic, _ := selector.NamedNICTrouble(config)
				p.trouble = cmp.Or(p.trouble, nic)
			}
			pools = append(pools, p)
		}
		if len(pools) > 0 {
			trouble, _ := supply.AgentOutage(config)
			trouble = cmp.Or(trouble, e.missingRail(config.Spec.Pools))
			e.nodes[config.Name], e.driver = &nodeState{pools, trouble}, cmp.Or(e.driver, config.Status.DriverName)
		}
	}
}

// missingRail reports the first rail that a class may use and that is not among a node's pools.
func (e *entry) missingRail(pools []v2alpha1.CiliumNetworkDriverDevicePoolConfig) advice.Advice {
	for _, rail := range e.spec.Rails {
		pool := v2alpha1.CiliumNetworkDriverDevicePoolConfig{PoolName: rail.Pool}
		isOfRail := func(p v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
			return p.PoolName == rail.Pool && p.Filter != nil
		}
		if !slices.ContainsFunc(pools, isOfRail) && e.anyClass(func(s supply.Selector) bool { return s.MayUse(pool) }) {
			return advice.Advice{
				Cause: "the node lacks the pool " + rail.Pool + " of a rail", Fix: "add that pool to the node's config",
			}
		}
	}
	return advice.Advice{}
}

// readLabels finds the nodes that no subnet of a network selects. Most clusters have no such network.
func (s *survey) readLabels(ctx context.Context) {
	selective := slices.DeleteFunc(slices.Collect(maps.Values(s.networks)), func(e *entry) bool { return e.hasSubnetFor(nil) })
	if len(selective) == 0 {
		return
	}
	s.wasRead("the labels of the nodes", s.read.Nodes(ctx, "", func(node *corev1.Node) {
		for _, e := range selective {
			if n := e.nodes[node.Name]; n != nil && !e.hasSubnetFor(node.Labels) {
				n.trouble = advice.Advice{Cause: "no subnet selects the node", Fix: "label the node, or add a subnet"}
			}
		}
	}))
}

func (e *entry) hasSubnetFor(labels map[string]string) bool {
	return len(e.spec.Subnets) == 0 || slices.ContainsFunc(e.spec.Subnets, func(subnet v2alpha1.NetworkSubnet) bool {
		for key, value := range ptr.Deref(subnet.NodeSelector, v2alpha1.SubnetNodeSelector{}).MatchLabels {
			if has, ok := labels[key]; !ok || has != string(value) {
				return false
			}
		}
		return true
	})
}

func (s *survey) readDevices(ctx context.Context) (complete bool) {
	rules, err := s.read.TaintRules(ctx)
	s.wasRead("the rules that taint devices", err)
	for _, driver := range s.drivers {
		err := s.read.Slices(ctx, driver, "", func(slice *resourceapi.ResourceSlice) {
			scheduling.ApplyTaints(&slice.Spec, rules)
			node := ptr.Deref(slice.Spec.NodeName, "")
			pool := strings.TrimPrefix(slice.Spec.Pool.Name, node+"/")
			for _, e := range s.networks {
				pools := ptr.Deref(e.nodes[node], nodeState{}).pools
				if i := slices.IndexFunc(pools, func(p poolState) bool { return p.config.PoolName == pool }); i >= 0 {
					e.addDevices(ctx, &pools[i], slice)
				}
			}
		})
		if !s.wasRead("the nodes' devices", err) {
			return false
		}
	}
	return true
}

func (e *entry) addDevices(ctx context.Context, p *poolState, slice *resourceapi.ResourceSlice) {
	for i := range slice.Spec.Devices {
		d := &slice.Spec.Devices[i]
		nic := supply.NICOf(d)
		if p.published = true; nic == p.workingNIC {
			continue // One VF stands for its PF, which saves most evaluations of the selectors.
		}
		if !e.anyClass(func(s supply.Selector) bool { matches, _ := s.Matches(ctx, slice, d); return matches }) {
			continue
		}
		p.selected = true
		insert(&e.Managers, supply.Attribute(d, "deviceManager"))
		if len(p.nics) == 1 { // Such a name, as "default" does, can stand for another NIC on each node.
			insert(&e.NICs, p.nics[0])
		} else {
			insert(&e.NICs, nic)
		}
		misfit, _ := supply.Misfit(d, p.vlan, e.spec.MTU)
		taint, _ := supply.TaintTrouble(d, nil)
		if p.trouble = cmp.Or(misfit, taint); p.trouble.Cause == "" {
			p.workingNIC = nic
		}
	}
}

// judgeNodes counts a node as ready if one of its pools works, or with rails, if all do.
func (e *entry) judgeNodes() {
	e.NodeCount = &NodeCount{}
	for _, name := range slices.Sorted(maps.Keys(e.nodes)) {
		n, node := e.nodes[name], Node{Name: name}
		n.pools = slices.DeleteFunc(n.pools, func(p poolState) bool { return p.published && !p.selected && p.trouble.Cause == "" })
		if len(n.pools) == 0 {
			continue // The node has these pools for other networks.
		}
		for _, p := range n.pools {
			if node.NIC = cmp.Or(node.NIC, p.workingNIC); p.workingNIC == "" {
				node.Trouble = cmp.Or(node.Trouble, p.trouble, supply.NoSlices())
			}
			if !p.published {
				insert(&e.Managers, p.config.Filter.DeviceManagers...)
				insert(&e.NICs, p.nics...)
			}
		}
		if node.NIC != "" && len(e.spec.Rails) == 0 {
			node.Trouble = advice.Advice{}
		}
		if node.Trouble = cmp.Or(n.trouble, node.Trouble); node.Trouble.Cause == "" && !e.blocked {
			e.NodeCount.Ready++
		}
		e.Nodes = append(e.Nodes, node)
	}
	e.NodeCount.All = len(e.Nodes)
}
