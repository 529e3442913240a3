// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkreport

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// nodeState is a node that has a pool of a network.
type nodeState struct {
	config *v2alpha1.CiliumNetworkDriverNodeConfig
	pools  []poolState
	// trouble is set if no subnet selects the node, or the CRDs are not usable.
	trouble advice.Advice
}

// poolState adds to the verdict on a pool what its devices show.
type poolState struct {
	config  v2alpha1.CiliumNetworkDriverDevicePoolConfig
	verdict serving.Verdict
	vlan    int32
	// nics come from the pool's filter, which may name none.
	nics []string
	// published is true if the pool has devices, and selected if the network may use one of them.
	published, selected bool
	// workingNIC is the interface of a device with which a pod can start. Without one, trouble may have the cause.
	workingNIC string
	trouble    advice.Advice
}

// readNodes finds each network's nodes, and whether pods can start there.
func (s *survey) readNodes(ctx context.Context) {
	var configs []*v2alpha1.CiliumNetworkDriverNodeConfig
	byName := map[string]*v2alpha1.CiliumNetworkDriverNodeConfig{}
	s.drivers = []string{cmp.Or(s.Driver, v2alpha1.DefaultDriverName)}
	complete := s.wasRead("the nodes", s.read.NodeConfigs(ctx, "", func(c *v2alpha1.CiliumNetworkDriverNodeConfig) {
		c.ManagedFields, c.Status.SkippedDevices = nil, nil // These are most of its size.
		configs, byName[c.Name] = append(configs, c), c
		insert(&s.drivers, cmp.Or(s.Driver, c.Status.DriverName))
	}))
	if complete {
		s.cluster.Config = func(node string) *v2alpha1.CiliumNetworkDriverNodeConfig { return byName[node] }
	}
	s.readClasses(ctx)
	judged, judgeOf := s.groupAlike(configs)
	for _, e := range judged {
		for _, class := range e.classes {
			e.selectors = append(e.selectors, supply.NewSelector(s.drivers, class))
		}
		e.addNodes(configs)
		for name, n := range e.nodes {
			if n.trouble = s.outage; n.trouble.Cause == "" && !serving.HasSubnet(&e.spec, nil) {
				if set := s.cluster.OfNode(name); set != nil && !serving.HasSubnet(&e.spec, set) {
					n.trouble = supply.Advise(n.config, serving.NoSubnet())
				}
			}
		}
	}
	if !complete || !s.readDevices(ctx, judged) {
		return
	}
	for _, e := range judged {
		e.judgeNodes()
	}
	for e, judge := range judgeOf {
		e.Managers, e.NICs, e.NodeCount = judge.Managers, judge.NICs, judge.NodeCount
		if e.NodeCount.All == 0 && e.spec.DeviceClass != nil && !e.blocked {
			e.Trouble = cmp.Or(supply.UnmetField(e.object, configs...), e.Trouble)
		}
	}
}

// groupAlike chooses one of the networks that get the same verdict from every node. Most networks of a large cluster
// differ only in their addresses and their VLANs, and judging each would cost networks times nodes.
func (s *survey) groupAlike(configs []*v2alpha1.CiliumNetworkDriverNodeConfig) (judged []*entry, judgeOf map[*entry]*entry) {
	reported := sets.New[v2alpha1.VLANRange]()
	for _, config := range configs {
		for _, p := range config.Status.Problems {
			reported.Insert(p.VLANs...)
		}
	}
	ranges, first := reported.UnsortedList(), map[string]*entry{}
	judgeOf = map[*entry]*entry{}
	for _, e := range s.networks {
		class := ptr.Deref(e.spec.DeviceClass, v2alpha1.NetworkDeviceClass{})
		class.PodIfName = ""
		traits := []any{e.blocked, e.wish, e.spec.MTU, e.spec.Interface, class, len(e.spec.Rails), e.spec.VF,
			e.spec.VlanPriority, e.spec.VlanProtocol, e.spec.PartitionKey, e.spec.DHCP == nil}
		for _, segment := range e.spec.Segments() {
			traits = append(traits, segment.Pools, segment.Vlan == 0, slices.DeleteFunc(slices.Clone(ranges),
				func(r v2alpha1.VLANRange) bool { return segment.Vlan < r.From || r.To < segment.Vlan }))
		}
		for _, subnet := range e.spec.Subnets {
			traits = append(traits, subnet.NodeSelector)
		}
		for _, class := range e.classes {
			traits = append(traits, class.Spec.Selectors, supply.AsksForRDMA(class, s.drivers))
		}
		key, _ := json.Marshal(traits) // Marshaling cannot fail for these field types.
		if first[string(key)] == nil {
			first[string(key)], judged = e, append(judged, e)
		}
		judgeOf[e] = first[string(key)]
	}
	return judged, judgeOf
}

func (s *survey) readClasses(ctx context.Context) {
	var err error
	s.classes, err = s.read.Classes(ctx)
	s.wasRead("the device classes", err)
	for _, class := range s.classes {
		if e := s.networks[supply.NetworkOfClass(class, s.drivers)]; e != nil {
			e.classes = append(e.classes, class)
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
		var candidates []v2alpha1.CiliumNetworkDriverDevicePoolConfig
		if e.wish != nil {
			pools = e.poolOfWish(config)
		} else {
			candidates = wishes.Pools(config)
		}
		for _, pool := range candidates {
			i := slices.IndexFunc(segments, func(s *v2alpha1.CiliumNetworkDriverNetworkSpec) bool {
				return len(s.Pools) == 0 || slices.Contains(s.Pools, pool.PoolName)
			})
			isEmpty := serving.PoolStatus(config, pool.PoolName).Devices == 0 // Otherwise, its devices decide.
			if i < 0 || pool.Filter == nil || isEmpty && !e.anyClass(func(s supply.Selector) bool { return s.MayUse(pool) }) {
				continue
			}
			p := poolState{
				config: pool, verdict: serving.Pool(config, pool), vlan: segments[i].Vlan, nics: poolfilter.NICs(pool.Filter),
			}
			if !e.anyClass(func(s supply.Selector) bool { return !s.AsksForRDMA }) {
				p.verdict = cmp.Or(p.verdict, serving.RDMA(config, pool.PoolName))
			}
			for _, selector := range e.selectors {
				p.trouble = cmp.Or(p.trouble, selector.NamedNICTrouble(config))
			}
			pools = append(pools, p)
		}
		if len(pools) > 0 {
			e.nodes[config.Name] = &nodeState{config: config, pools: pools}
			e.driver = cmp.Or(e.driver, config.Status.DriverName)
		}
	}
}

// poolOfWish returns the operator's verdict on a network that names its device.
func (e *entry) poolOfWish(config *v2alpha1.CiliumNetworkDriverNodeConfig) []poolState {
	if !wishes.Has(config, e.wish) {
		return nil
	}
	w, pool := serving.WishOf(config, e.wish), wishes.Pool(e.wish)
	pool.PoolName = w.Pool
	for _, written := range config.Spec.Pools {
		if written.PoolName == w.Pool {
			pool.Claims, pool.PodCapabilities = written.Claims, written.PodCapabilities
		}
	}
	port := wishes.PortOn(config, e.wish)
	e.refusesNetRaw = e.refusesNetRaw || port.RefusesNetRaw(&pool) || supply.RefusesNetRaw(e.wish, w)
	p := poolState{config: pool, verdict: w.Judge(&e.spec), vlan: e.spec.Vlan, nics: []string{port.NIC}}
	if p.verdict.State == serving.Serves {
		p.workingNIC = w.NIC(port)
	}
	return []poolState{p}
}

// readDevices applies the selectors of the classes that someone may have written for a network with pools.
func (s *survey) readDevices(ctx context.Context, judged []*entry) (complete bool) {
	if judged = slices.DeleteFunc(slices.Clone(judged), func(e *entry) bool { return e.wish != nil }); len(judged) == 0 {
		return true
	}
	rules, err := s.read.TaintRules(ctx)
	s.wasRead("the rules that taint devices", err)
	for _, driver := range s.drivers {
		err := s.read.Slices(ctx, driver, "", func(slice *resourceapi.ResourceSlice) {
			scheduling.ApplyTaints(&slice.Spec, rules)
			node := ptr.Deref(slice.Spec.NodeName, "")
			for _, e := range judged {
				pools := ptr.Deref(e.nodes[node], nodeState{}).pools
				for i := range pools {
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
		// A slice keeps the name under which claims hold its devices.
		if cmp.Or(supply.Attribute(d, "pool"), path.Base(slice.Spec.Pool.Name)) != p.config.PoolName {
			continue
		}
		nic := supply.NICOf(d)
		if p.published = true; nic == p.workingNIC {
			continue // One VF stands for its PF, which saves most evaluations of the selectors.
		}
		if !e.anyClass(func(s supply.Selector) bool { matches, _ := s.Matches(ctx, slice, d); return matches }) {
			continue
		}
		p.selected = true
		port := poolfilter.Port{Manager: supply.Attribute(d, "deviceManager")}
		insert(&e.Managers, port.Manager)
		e.refusesNetRaw = e.refusesNetRaw || port.RefusesNetRaw(&p.config)
		if len(p.nics) == 1 { // Such a name, as "default" does, can stand for another NIC on each node.
			insert(&e.NICs, p.nics[0])
		} else {
			insert(&e.NICs, nic)
		}
		described := serving.NICOf(port.Manager, d.Attributes)
		described.Name = nic
		misfit := supply.Advise(nil, serving.Fit(&e.spec, p.vlan, described))
		taint, _ := supply.TaintTrouble(d, nil)
		if p.trouble = cmp.Or(misfit, taint); p.trouble.Cause == "" {
			p.workingNIC = nic
		}
	}
}

// judgeNodes counts the nodes on which pods can start, or could if a device were free.
func (e *entry) judgeNodes() {
	e.NodeCount = &NodeCount{}
	for _, name := range slices.Sorted(maps.Keys(e.nodes)) {
		n, node := e.nodes[name], Node{Name: name}
		n.pools = slices.DeleteFunc(n.pools, func(p poolState) bool { return p.published && !p.selected && p.trouble.Cause == "" })
		if len(n.pools) == 0 {
			continue // The node has these pools for other networks.
		}
		verdicts, troubles := map[string]serving.Verdict{}, map[string]advice.Advice{}
		var full []bool
		for _, p := range n.pools {
			verdicts[p.config.PoolName], troubles[p.config.PoolName] = p.judge(e.object, n.config)
			if node.NIC = cmp.Or(node.NIC, p.workingNIC); p.workingNIC != "" {
				full = append(full, supply.IsFull(serving.PoolStatus(n.config, p.config.PoolName)))
			}
			nics := serving.NICs(n.config, serving.Draws(p.config))
			if nics.State != serving.Serves && p.workingNIC != "" {
				node.Pending = cmp.Or(node.Pending, nics.Detail)
			}
			if !p.published {
				insert(&e.Managers, p.config.Filter.DeviceManagers...)
				insert(&e.NICs, p.nics...)
			}
		}
		pool, verdict := serving.Network(e.withUsableRails(n), verdicts)
		node.Trouble = cmp.Or(n.trouble, troubles[pool], supply.AdviseFor(e.object, n.config, verdict))
		if node.Warning = verdict.Warning; node.Trouble.Cause == "" {
			node.IsFull = !slices.Contains(full, false) || len(e.spec.Rails) > 0 && slices.Contains(full, true)
			if !e.blocked {
				e.NodeCount.Ready++
			}
		}
		e.Nodes = append(e.Nodes, node)
	}
	e.NodeCount.All = len(e.Nodes)
}

// judge fails a pool whose NodeConfig looks right, but whose devices are missing or do not suit the network.
func (p poolState) judge(n *v2alpha1.CiliumNetworkDriverNetwork, config *v2alpha1.CiliumNetworkDriverNodeConfig,
) (serving.Verdict, advice.Advice) {
	hasDevices := p.verdict.State == serving.Serves || p.verdict.Cause == serving.Unhealthy
	if !hasDevices || p.workingNIC != "" || n.Spec.Device != nil {
		verdict := cmp.Or(p.verdict, serving.VLANsOf(config, serving.Draws(p.config)).Judge(p.vlan))
		return verdict, supply.AdviseFor(n, config, verdict)
	}
	return serving.Verdict{State: serving.Failed}, cmp.Or(p.trouble, supply.NoSlices())
}

// withUsableRails returns the network without the rails that its classes exclude on a node.
func (e *entry) withUsableRails(n *nodeState) *v2alpha1.CiliumNetworkDriverNetworkSpec {
	spec := e.spec
	spec.Device = nil // The node has only the pool of that device, under any name.
	spec.Rails = slices.DeleteFunc(slices.Clone(spec.Rails), func(rail v2alpha1.NetworkRail) bool {
		isOfRail := func(p v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
			return p.PoolName == rail.Pool && p.Filter != nil
		}
		if slices.ContainsFunc(wishes.Pools(n.config), isOfRail) {
			return !slices.ContainsFunc(n.pools, func(p poolState) bool { return isOfRail(p.config) })
		}
		missing := v2alpha1.CiliumNetworkDriverDevicePoolConfig{PoolName: rail.Pool}
		return !e.anyClass(func(s supply.Selector) bool { return s.MayUse(missing) })
	})
	return &spec
}
