// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkreport

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
)

// This file decides on which nodes a network's pods can start. A network gets its devices in one of two ways:
//
//   - The network lan names the NIC eth1 in spec.device. The operator writes that request, which is called a wish, into
//     the NodeConfigs of node-1 and node-2. judgeByWish takes the verdict on that wish from each.
//   - The network storage lists the pool fast, which an administrator has written into a config. judgeByPools takes
//     the verdict on that pool from each node that has it.
//
// If node-2 has no eth1, lan counts one of two nodes as ready, and lists node-2 with that trouble. If node-3 lacks the
// wish, it is not configured for lan and does not count at all.

type (
	network    = v2alpha1.CiliumNetworkDriverNetwork
	nodeConfig = v2alpha1.CiliumNetworkDriverNodeConfig
	poolConfig = v2alpha1.CiliumNetworkDriverDevicePoolConfig
)

// host is a node with the verdicts that the operator has for it.
type host struct {
	config   *nodeConfig
	verdicts serving.NodeVerdicts
}

// readConfigs reads the nodes' configs, and the classes, which need the names of the driver from those.
func (s *survey) readConfigs(ctx context.Context) {
	configs := map[string]*nodeConfig{}
	err := s.read.NodeConfigs(ctx, "", func(c *nodeConfig) {
		c.ManagedFields = nil
		c.Status.SkippedDevices = nil // These are most of its size.
		if s.foresee != nil {
			c = s.foresee(c)
		}
		configs[c.Name] = c
		insert(&s.drivers, cmp.Or(s.Driver, c.Status.DriverName))
	})
	if s.wasRead("the nodes", err) {
		s.configs = configs
		s.cluster.Config = func(node string) *nodeConfig { return configs[node] }
	}
	s.readClasses(ctx)
}

// judgeNetworks finds each network's nodes, and whether pods can start there.
func (s *survey) judgeNetworks(ctx context.Context) {
	configs := slices.Collect(maps.Values(s.configs))
	hosts := hostsOf(configs)
	if s.configs == nil || !s.readDevices(ctx, s.selectPools(hosts)) {
		return
	}
	for _, e := range s.networks {
		s.judgeNodes(e, hosts)
		if e.NodeCount.All == 0 && e.spec.DeviceClass != nil && !e.blocked {
			if unmet := supply.UnmetField(e.object, configs...); !unmet.IsEmpty() {
				e.Trouble = unmet
			}
		}
	}
}

func hostsOf(configs []*nodeConfig) (hosts []host) {
	for _, config := range configs {
		hosts = append(hosts, host{config, serving.Of(config)})
	}
	slices.SortFunc(hosts, func(a, b host) int { return cmp.Compare(a.config.Name, b.config.Name) })
	return hosts
}

// judgeNodes counts the nodes on which pods can start, or could if a device were free.
func (s *survey) judgeNodes(e *entry, hosts []host) {
	e.NodeCount = &NodeCount{}
	judge := e.judgeByPools
	if e.wish != nil {
		judge = e.judgeByWish
	}
	needsLabels := !serving.HasSubnet(&e.spec, nil)
	for _, h := range hosts {
		node, isConfigured := judge(h, s.isDetailed())
		if !isConfigured {
			continue
		}
		if e.driver == "" {
			e.driver = h.config.Status.DriverName
		}
		if needsLabels {
			if set := s.cluster.OfNode(node.Name); set != nil && !serving.HasSubnet(&e.spec, set) {
				node.Trouble = supply.Advise(h.config, serving.NoSubnet())
			}
		}
		if !s.outage.IsEmpty() {
			node.Trouble = s.outage
		}
		works := node.Trouble.Cause == ""
		node.IsFull = node.IsFull && works
		e.NodeCount.All++
		if works && !e.blocked {
			e.NodeCount.Ready++
		}
		// A list that kept all nodes would need memory for networks times nodes.
		if s.isDetailed() || !works || node.Warning != "" {
			e.Nodes = append(e.Nodes, node)
		}
	}
}

// judgeByWish judges a node for a network that names its device.
func (e *entry) judgeByWish(h host, isDetailed bool) (_ Node, isConfigured bool) {
	wish, isConfigured := h.verdicts.Wishes[e.wish.Key]
	if !isConfigured {
		return Node{}, false
	}
	_, verdict := h.verdicts.Network(&e.spec, e.wish)
	node := Node{Name: h.config.Name, Trouble: supply.AdviseFor(e.object, h.config, verdict), Warning: verdict.Warning}
	port := wishes.PortOn(h.config, e.wish)
	insert(&e.Managers, port.Manager)
	insert(&e.NICs, port.NIC)
	if !isDetailed {
		return node, true
	}
	pool := wishes.Pool(e.wish)
	pool.PoolName = wish.Pool
	for _, written := range h.config.Spec.Pools {
		if written.PoolName == wish.Pool {
			pool.Claims = written.Claims
			pool.PodCapabilities = written.PodCapabilities
		}
	}
	e.refusesNetRaw = e.refusesNetRaw || port.RefusesNetRaw(&pool) || supply.RefusesNetRaw(e.wish, wish)
	if verdict.State == serving.Serves {
		node.NIC = wish.NIC(port)
		node.Pending = pendingChange(h.config, pool)
		node.IsFull = supply.IsFull(serving.PoolStatus(h.config, pool.PoolName))
	}
	return node, true
}

// judgeByPools judges a node for a network that takes its devices from the pools of configs.
func (e *entry) judgeByPools(h host, isDetailed bool) (_ Node, isConfigured bool) {
	o := e.selection.offers[h.config.Name]
	if o == nil {
		return Node{}, false
	}
	decisive, verdict := o.verdicts.Network(e.selection.withUsableRails(&e.spec, h), nil)
	node := Node{Name: h.config.Name, Trouble: supply.AdviseFor(e.object, h.config, verdict), Warning: verdict.Warning}
	for _, p := range o.pools {
		if p.config.PoolName == decisive && p.lacksDevices {
			node.Trouble = p.trouble
			if node.Trouble.IsEmpty() {
				node.Trouble = supply.NoSlices()
			}
		}
		insert(&e.Managers, p.managers...)
		insert(&e.NICs, p.names...)
	}
	if isDetailed {
		e.addDetails(&node, h.config, o.pools)
	}
	return node, true
}

// addDetails adds what a description shows about the pools that have a working device.
func (e *entry) addDetails(node *Node, config *nodeConfig, pools []*offeredPool) {
	var working, full int
	for _, p := range pools {
		for _, manager := range p.managers {
			e.refusesNetRaw = e.refusesNetRaw || poolfilter.Port{Manager: manager}.RefusesNetRaw(&p.config)
		}
		nic := e.workingNIC(p)
		if nic == "" {
			continue
		}
		if node.NIC == "" {
			node.NIC = nic
		}
		if node.Pending == "" {
			node.Pending = pendingChange(config, p.config)
		}
		working++
		if supply.IsFull(serving.PoolStatus(config, p.config.PoolName)) {
			full++
		}
	}
	hasFullRail := len(e.spec.Rails) > 0 && full > 0 // A pod needs a device of each rail.
	node.IsFull = full == working || hasFullRail
}

// workingNIC returns a NIC of the pool that suits the network, or "".
func (e *entry) workingNIC(p *offeredPool) string {
	vlan := e.spec.Vlan
	for _, segment := range e.spec.Segments() {
		if slices.Contains(segment.Pools, p.config.PoolName) {
			vlan = segment.Vlan
		}
	}
	for _, nic := range p.nics {
		if serving.Fit(&e.spec, vlan, nic).State == serving.Serves {
			return nic.Name
		}
	}
	return ""
}

// pendingChange returns a setting of the pool's NICs that waits or has failed, or "".
func pendingChange(config *nodeConfig, pool poolConfig) string {
	return serving.NICs(config, serving.Draws(pool)).Detail
}
