// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/api/crdvalidation"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// maxPools is the API's limit for a node and for a network.
const maxPools = 32

// pool is a part of a resource, with the configuration that its nodes need for it.
type pool struct {
	source      *source
	resourceKey string
	class       class
	mtu         int32
	// nodes are the labels of its nodes.
	nodes map[string]string
	// priority decides between equal filters. The lowest number wins.
	priority int32
	filter   v2alpha1.CiliumNetworkDriverDeviceFilter
	ifaces   []v2alpha1.SRIOVDeviceConfig
	// pfs selects the PFs to configure by more than their names.
	pfs *v2alpha1.SRIOVPFSelector
	// isPolicy is true if a SriovNetworkNodePolicy defines the pool. linkType is that of the policy, in lower case.
	isPolicy bool
	linkType string
	// hasWorkload is true if a workload of the input uses the pool.
	hasWorkload bool
	// guids is set if the agent gives the VFs their InfiniBand GUIDs.
	guids *v2alpha1.GUIDRange
	// mode is the mode of a macvlan or ipvlan parent.
	mode string
	// mayBePhysical is true if the device plugin's selector also matched physical NICs.
	mayBePhysical bool
	// allowsVFIO is the pool's field allowVFIO.
	allowsVFIO bool
	// reportedTopology is true if the device plugin reported the devices' NUMA nodes to kubelet.
	reportedTopology bool
	// sharesRDMA lets claims use the parent's RDMA device.
	sharesRDMA bool
	// publishesPFs makes the pool publish one device for each PF.
	publishesPFs bool
	// createsBridge makes the agent create a parent bridge that is missing.
	createsBridge bool
	// isUnmanaged keeps the node's network manager off the pool's VFs.
	isUnmanaged bool
	poolGrants
}

// isNamedDevice reports whether the pool is that of one device, which a CNI configuration names.
func (p *pool) isNamedDevice() bool { return strings.HasPrefix(p.resourceKey, namedDevicePrefix) }

func (p *pool) includePhysicalNICs() {
	if !p.mayBePhysical {
		return
	}
	p.allowsVFIO = p.class.driver != "" && slices.Contains(p.filter.Drivers, vfioDriver)
	if p.class.driver == "" || p.allowsVFIO {
		p.filter.DeviceManagers = []string{devicekind.SRIOV, devicekind.Netdev}
	}
}

// addPools adds the pools of one source, unless the source has failed or one of the pools is invalid.
func (c *converter) addPools(pools ...*pool) {
	for _, p := range pools {
		if c.definedBy[p.resourceKey] != nil && len(validation.IsQualifiedName(p.resourceKey)) > 0 {
			p.source.failf("%.64q is not the name of an extended resource", p.resourceKey)
		}
		if c.isLive {
			if !slices.Contains([]string{"", "bridge", "private", "vepa", "L2", "L3", "datagram"}, p.mode) {
				p.source.failf("the mode %.64q is not supported; use bridge, private or vepa for macvlan, and l2 or l3 for ipvlan", p.mode)
			}
			continue
		}
		alone := c.newClusterConfig(nodeGroup{equal: p.nodes})
		p.addTo(&alone.Spec.Spec, "pool")
		if err := validate(alone); err != nil {
			p.source.failf("its ClusterConfig would be invalid: %v", err)
		}
	}
	for _, p := range pools {
		if !p.source.failed() {
			r, isNew := c.resource(p.resourceKey)
			r.setClass(p, isNew)
			c.pools = append(c.pools, p)
		}
	}
}

func validate(config *v2alpha1.CiliumNetworkDriverClusterConfig) error {
	config = config.DeepCopy()
	config.Spec.Spec.Default()
	return crdvalidation.ClusterConfig(config)
}

// addTo adds the pool to a node's configuration, and enables its device managers.
func (p *pool) addTo(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec, name string) {
	config := v2alpha1.CiliumNetworkDriverDevicePoolConfig{PoolName: name, Filter: &p.filter, AllowVFIO: p.allowsVFIO}
	m := spec.DeviceManagerConfigs
	parents := p.filter.ParentIfNames
	for _, manager := range p.filter.DeviceManagers {
		blueprint.Enable(m, manager)
		switch {
		case manager == devicekind.SRIOV:
			p.addPFs(m.SRIOV)
		case devicekind.Of(manager).HasParent:
			blueprint.AddParent(m, manager,
				blueprint.Parent{IfName: parents[0], Mode: p.mode, Create: p.createsBridge, RDMA: p.sharesRDMA})
		}
	}
	config.Claims = v2alpha1.ClaimsNetworkOnly
	if p.anyClaim {
		config.Claims = v2alpha1.ClaimsAny
	}
	if p.netAdmin {
		config.PodCapabilities = v2alpha1.CapabilitiesNetAdmin
	} else if len(parents) > 0 {
		config.PodCapabilities = v2alpha1.CapabilitiesNetRaw // A container has it by default, and ping needs it.
	}
	if p.isUnmanaged {
		config.Unmanaged = new(true)
	}
	if p.publishesPFs {
		config.Publish = v2alpha1.PublishPFs
	}
	spec.Pools = append(spec.Pools, config)
}

// addPFs adds the pool's PFs. As with the operator, policies that divide a PF get the highest VF count and MTU.
func (p *pool) addPFs(sriov *v2alpha1.SRIOVDeviceManagerConfig) {
	sriov.GUIDRange = cmp.Or(sriov.GUIDRange, p.guids)
	for _, pf := range p.ifaces {
		i := slices.IndexFunc(sriov.Ifaces, func(o v2alpha1.SRIOVDeviceConfig) bool { return o.IfName == pf.IfName })
		if i < 0 {
			sriov.Ifaces = append(sriov.Ifaces, pf)
			continue
		}
		known := &sriov.Ifaces[i]
		known.VfCount = max(known.VfCount, pf.VfCount)
		known.MTU = max(known.MTU, pf.MTU)
		known.Resize = cmp.Or(known.Resize, pf.Resize)
	}
	if p.pfs == nil {
		return
	}
	for i := range sriov.PFSelectors {
		if known := &sriov.PFSelectors[i]; slices.Equal(known.VendorIDs, p.pfs.VendorIDs) &&
			slices.Equal(known.DeviceIDs, p.pfs.DeviceIDs) && slices.Equal(known.PciAddrs, p.pfs.PciAddrs) &&
			slices.Equal(known.IfNames, p.pfs.IfNames) {
			known.VfCount = max(known.VfCount, p.pfs.VfCount)
			known.MTU = max(known.MTU, p.pfs.MTU)
			known.Resize = cmp.Or(known.Resize, p.pfs.Resize)
			return
		}
	}
	// The first matching selector applies, so one that creates no VFs must not hide another.
	at := len(sriov.PFSelectors)
	for p.pfs.VfCount > 0 && at > 0 && sriov.PFSelectors[at-1].VfCount == 0 {
		at--
	}
	sriov.PFSelectors = slices.Insert(sriov.PFSelectors, at, *p.pfs)
}

// clusterConfigs returns one ClusterConfig for each group of nodes that have the same pools.
func (c *converter) clusterConfigs() ([]runtime.Object, error) {
	slices.SortStableFunc(c.pools, func(a, b *pool) int { return cmp.Compare(a.priority, b.priority) })
	var configs []runtime.Object
	for _, group := range c.nodeGroups() {
		config := c.newClusterConfig(group)
		c.supplies = append(c.supplies, c.fill(&config.Spec.Spec, group.pools))
		if err := validate(config); err != nil {
			return nil, fmt.Errorf("a node's pools do not fit into a ClusterConfig; convert fewer objects: %w", err)
		}
		configs = append(configs, config)
		if c.hasOwnConfigs {
			c.general["Only one ClusterConfig can manage a node. Merge the result with those that you have."] = true
		}
	}
	return configs, nil
}

// fill adds pools to a node's configuration. If several pools have equal filters, it keeps the first.
func (c *converter) fill(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec, pools []*pool) supply {
	count := map[*resource]int{}
	s := supply{}
	var added []namedPool
	for i, p := range pools {
		if len(spec.Pools) > maxPools {
			return s // Validation refuses the result.
		}
		same := slices.IndexFunc(pools[:i], func(other *pool) bool { return reflect.DeepEqual(other.filter, p.filter) })
		if same >= 0 {
			if winner := pools[same].resourceKey; winner != p.resourceKey {
				p.source.notef("changed: on nodes that have both, resource %s gets the devices of %s",
					winner, p.resourceKey)
				s.add(c.resources[p.resourceKey], takenBy(pools[same], p))
			}
			if sriov := spec.DeviceManagerConfigs.SRIOV; sriov != nil && p.priority == pools[same].priority {
				p.addPFs(sriov)
			}
			continue
		}
		r := c.resources[p.resourceKey]
		p.addTo(spec, r.poolName(count[r]))
		added = append(added, namedPool{p, r.poolName(count[r])})
		count[r]++
		r.poolCount = max(r.poolCount, count[r])
	}
	c.assess(s, added, spec.DeviceManagerConfigs.SRIOV)
	return s
}

func (c *converter) newClusterConfig(group nodeGroup) *v2alpha1.CiliumNetworkDriverClusterConfig {
	config := &v2alpha1.CiliumNetworkDriverClusterConfig{
		TypeMeta:   metav1.TypeMeta{APIVersion: v2alpha1.SchemeGroupVersion.String(), Kind: v2alpha1.ClusterConfigKind},
		ObjectMeta: metav1.ObjectMeta{Name: "converted"},
	}
	config.Spec.Spec.DriverName = c.DriverName
	config.Spec.Spec.DeviceManagerConfigs = &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{}
	if len(group.equal)+len(group.unequal) == 0 {
		return config
	}
	config.Name += "-" + shortHash(fmt.Sprint(group.equal, group.unequal))
	selector := &v2alpha1.LabelSelector{MatchLabels: map[string]v2alpha1.LabelValue{}}
	for key, value := range group.equal {
		selector.MatchLabels[key] = v2alpha1.LabelValue(value)
	}
	for _, key := range slices.Sorted(maps.Keys(group.unequal)) {
		for values := range slices.Chunk(group.unequal[key], maxLabelValues) {
			requirement := v2alpha1.LabelSelectorRequirement{Key: key, Operator: metav1.LabelSelectorOpNotIn}
			for _, value := range values {
				requirement.Values = append(requirement.Values, v2alpha1.LabelValue(value))
			}
			selector.MatchExpressions = append(selector.MatchExpressions, requirement)
		}
	}
	config.Spec.NodeSelector = selector
	return config
}
