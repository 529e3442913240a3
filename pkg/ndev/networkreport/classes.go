// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkreport

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// The operator knows neither the classes that someone has written nor the rules that taint devices. This file narrows
// each node to the pools and NICs that they leave to a network, and package serving judges those.

// selection is the devices of some pools that some classes select. It knows nothing else of a network, so all networks
// with the same pools and selectors share one, and each selector is evaluated once.
type selection struct {
	// pools is empty for all pools.
	pools     []string
	selectors []supply.Selector
	// offers has the nodes that have one of the pools.
	offers map[string]*offer
}

// offer is what a selection has on one node.
type offer struct {
	pools []*offeredPool
	// verdicts are those of the node, with only the selected pools and NICs.
	verdicts serving.NodeVerdicts
}

type offeredPool struct {
	config poolConfig
	// managers and names describe the selected devices, or the pool's filter if it has no devices.
	managers, names []string
	// nics have a selected device without a taint.
	nics        []v2alpha1.NICStatus
	isPublished bool
	// lacksDevices is true if the NodeConfig looks right, but nics is empty. trouble may have the cause.
	lacksDevices bool
	trouble      advice.Advice
}

func (s *survey) readClasses(ctx context.Context) {
	var err error
	s.classes, err = s.read.Classes(ctx)
	if s.wasRead("the device classes", err) {
		s.replaceClasses()
	}
	for _, class := range s.classes {
		if e := s.networks[supply.NetworkOfClass(class, s.drivers)]; e != nil {
			e.classes = append(e.classes, class)
		}
	}
}

// selectPools gives a selection to each network that names no device, and returns the different ones.
func (s *survey) selectPools(hosts []host) map[string]*selection {
	selections := map[string]*selection{}
	for _, e := range s.networks {
		if e.wish != nil {
			continue
		}
		key := fmt.Sprintf("%q", e.spec.AllowedPools())
		for _, class := range e.classes {
			key += fmt.Sprintf("%q%t", supply.Expressions(class.Spec.Selectors), supply.AsksForRDMA(class, s.drivers))
		}
		if selections[key] == nil {
			selections[key] = newSelection(e.spec.AllowedPools(), e.classes, s.drivers, hosts)
		}
		e.selection = selections[key]
	}
	return selections
}

func newSelection(pools []string, classes []*resourceapi.DeviceClass, drivers []string, hosts []host) *selection {
	s := &selection{pools: pools, offers: map[string]*offer{}}
	for _, class := range classes {
		s.selectors = append(s.selectors, supply.NewSelector(drivers, class))
	}
	for _, h := range hosts {
		o := &offer{verdicts: h.verdicts}
		for _, pool := range wishes.Pools(h.config) {
			if !s.mayHave(h.config, pool) {
				continue
			}
			p := &offeredPool{config: pool}
			for _, selector := range s.selectors {
				if p.trouble.IsEmpty() {
					p.trouble = selector.NamedNICTrouble(h.config)
				}
			}
			o.pools = append(o.pools, p)
		}
		if len(o.pools) > 0 {
			s.offers[h.config.Name] = o
		}
	}
	return s
}

// anyClass reports whether one of the classes passes the test. A network without a class allows any device.
func (s *selection) anyClass(test func(supply.Selector) bool) bool {
	return len(s.selectors) == 0 || slices.ContainsFunc(s.selectors, test)
}

func (s *selection) mayUse(pool poolConfig) bool {
	return s.anyClass(func(selector supply.Selector) bool { return selector.MayUse(pool) })
}

// mayHave judges an empty pool by its filter. For any other, its devices decide.
func (s *selection) mayHave(config *nodeConfig, pool poolConfig) bool {
	return pool.Filter != nil && (len(s.pools) == 0 || slices.Contains(s.pools, pool.PoolName)) &&
		(serving.PoolStatus(config, pool.PoolName).Devices > 0 || s.mayUse(pool))
}

// readDevices applies the selectors and the taints to the published devices.
func (s *survey) readDevices(ctx context.Context, selections map[string]*selection) (complete bool) {
	if len(selections) == 0 {
		return true
	}
	rules, err := s.read.TaintRules(ctx)
	s.wasRead("the rules that taint devices", err)
	for _, driver := range s.drivers {
		err := s.read.Slices(ctx, driver, "", func(slice *resourceapi.ResourceSlice) {
			scheduling.ApplyTaints(&slice.Spec, rules)
			for _, selected := range selections {
				for _, p := range ptr.Deref(selected.offers[ptr.Deref(slice.Spec.NodeName, "")], offer{}).pools {
					selected.addDevices(ctx, p, slice)
				}
			}
		})
		if !s.wasRead("the nodes' devices", err) {
			return false
		}
	}
	for _, selected := range selections {
		selected.narrow()
	}
	return true
}

func (s *selection) addDevices(ctx context.Context, p *offeredPool, slice *resourceapi.ResourceSlice) {
	for i := range slice.Spec.Devices {
		d := &slice.Spec.Devices[i]
		// A slice keeps the name under which claims hold its devices.
		if cmp.Or(supply.Attribute(d, "pool"), path.Base(slice.Spec.Pool.Name)) != p.config.PoolName {
			continue
		}
		p.isPublished = true
		manager := supply.Attribute(d, "deviceManager")
		nic := serving.NICOf(manager, d.Attributes)
		nic.Name = supply.NICOf(d)
		matches := func(selector supply.Selector) bool {
			matches, _ := selector.Matches(ctx, slice, d) // The scheduler cannot allocate the device either.
			return matches
		}
		// One VF stands for its PF, which saves most evaluations of the selectors.
		if slices.Contains(p.nics, nic) || !s.anyClass(matches) {
			continue
		}
		insert(&p.managers, manager)
		insert(&p.names, nic.Name)
		if taint, isTainted := supply.TaintTrouble(d, nil); isTainted {
			p.trouble = taint
		} else {
			p.nics = append(p.nics, nic)
		}
	}
}

// narrow removes the pools and the NICs that a node has only for other networks.
func (s *selection) narrow() {
	needsRDMA := !s.anyClass(func(selector supply.Selector) bool { return !selector.AsksForRDMA })
	for node, o := range s.offers {
		o.pools = slices.DeleteFunc(o.pools, func(p *offeredPool) bool {
			return p.isPublished && len(p.names) == 0 && p.trouble.Cause == ""
		})
		if len(o.pools) == 0 {
			delete(s.offers, node)
		}
		pools := map[string]serving.Verdict{}
		nics := map[string][]v2alpha1.NICStatus{}
		for _, p := range o.pools {
			name := p.config.PoolName
			verdict := o.verdicts.Pools[name]
			if needsRDMA && verdict == (serving.Verdict{}) {
				verdict = o.verdicts.WithoutRDMA[name]
			}
			p.lacksDevices = len(p.nics) == 0 && (verdict.State == serving.Serves || verdict.Cause == serving.Unhealthy)
			if p.lacksDevices {
				verdict = serving.Verdict{State: serving.Failed}
			}
			pools[name] = verdict
			nics[name] = p.nics
			p.describeByFilter()
		}
		o.verdicts.Pools = pools
		o.verdicts.NICs = nics
	}
}

func (p *offeredPool) describeByFilter() {
	named := poolfilter.NICs(p.config.Filter)
	switch {
	case !p.isPublished:
		p.managers = p.config.Filter.DeviceManagers
		p.names = named
	case len(named) == 1 && len(p.names) > 0: // Such a name, as "default" does, can stand for another NIC on each node.
		p.names = named
	}
}

// withUsableRails returns the network without the rails that its classes exclude on a node.
func (s *selection) withUsableRails(spec *v2alpha1.CiliumNetworkDriverNetworkSpec, h host,
) *v2alpha1.CiliumNetworkDriverNetworkSpec {
	if len(spec.Rails) == 0 {
		return spec
	}
	usable := *spec
	usable.Rails = []v2alpha1.NetworkRail{}
	for _, rail := range spec.Rails {
		if s.isUsableRail(rail, h) {
			usable.Rails = append(usable.Rails, rail)
		}
	}
	return &usable
}

// isUsableRail reports whether the classes can select the rail's pool on a node.
func (s *selection) isUsableRail(rail v2alpha1.NetworkRail, h host) bool {
	for _, pool := range wishes.Pools(h.config) {
		if pool.PoolName == rail.Pool && pool.Filter != nil {
			_, isSelected := s.offers[h.config.Name].verdicts.Pools[rail.Pool]
			return isSelected
		}
	}
	return s.mayUse(poolConfig{PoolName: rail.Pool})
}
