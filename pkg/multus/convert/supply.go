// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

// This file checks whether the pools of a workload can get a device.

// shortage is the reason why a pool has no device, or may have none. The zero value means that there is no such reason.
type shortage struct {
	risk  risk
	cause string
}

type risk int

const (
	noRisk risk = iota
	// needsPF concerns only the pods that do not use sriov-cni, because that plugin takes only VFs with a PF.
	needsPF
	mayBeEmpty
	isEmptyPool
)

func worse(a, b shortage) shortage {
	if b.risk > a.risk {
		return b
	}
	return a
}

// supply has the resources of a group of nodes, each with the shortage of its best pool.
type supply map[*resource]shortage

func (s supply) add(r *resource, found shortage) {
	if known, isKnown := s[r]; !isKnown || found.risk < known.risk {
		s[r] = found
	}
}

// namedPool is a pool in the configuration of a group of nodes.
type namedPool struct {
	*pool
	name string
}

const virtioVendor = "1af4"

// vendorsWithoutPF are Amazon, Google and VMware. A node has their NICs only as a virtual machine.
var vendorsWithoutPF = []string{"1d0f", "1ae0", "15ad"}

// assess adds the pools of a group of nodes to its supply, and reports their shortages.
func (c *converter) assess(s supply, pools []namedPool, sriov *v2alpha1.SRIOVDeviceManagerConfig) {
	for _, p := range pools {
		found := worse(worse(p.hardwareShortage(), p.vfShortage(sriov)), p.rivalry(pools))
		hasLabelsOfPool := func(node labels.Set) bool { return hasLabels(node, p.nodes) }
		if len(c.nodes) > 0 && !slices.ContainsFunc(c.nodes, hasLabelsOfPool) {
			found = worse(found, shortage{mayBeEmpty, "no Node of the input has the labels " + labels.Set(p.nodes).String()})
		}
		s.add(c.resources[p.resourceKey], found)
		if found.risk != noRisk {
			p.source.remarkf("%s", found.cause)
		}
	}
}

func (p *pool) hardwareShortage() shortage {
	hasPF := func(vendor string) bool { return !devicematch.HasPCIID(vendorsWithoutPF, vendor) }
	switch f := p.filter; {
	case slices.Equal(f.Drivers, []string{"mlx5_ib"}):
		return shortage{isEmptyPool, "no device has the PCI driver mlx5_ib; write mlx5_core"}
	case p.allowsVFIO && len(f.VendorIDs) == 1 && devicematch.HasPCIID(f.VendorIDs, virtioVendor):
		return shortage{isEmptyPool, "the agent refuses a virtio NIC of " + p.resourceKey + " that is already bound, " +
			"because it could bypass the IOMMU; leave it on its kernel driver, and replace the pool's drivers with pciAddrs"}
	case p.allowsVFIO:
		return shortage{needsPF, "a physical NIC of " + p.resourceKey + " needs an IOMMU, which most cloud instances lack, " +
			"and an IOMMU group of its own; the agent refuses no-IOMMU mode, and a virtio NIC that is already bound"}
	case slices.Contains(f.DeviceManagers, devicekind.Netdev) && slices.ContainsFunc(f.Drivers, isUserspaceDriver):
		return shortage{needsPF, "the pool of " + p.resourceKey + " takes a physical NIC only while it has its kernel " +
			"driver; for DPDK, bind it on the node and list only vfio-pci in drivers"}
	case !slices.Equal(f.DeviceManagers, []string{devicekind.SRIOV}):
	case len(f.VendorIDs) > 0 && !slices.ContainsFunc(f.VendorIDs, hasPF):
		return shortage{isEmptyPool, fmt.Sprintf("the pool of %s takes only VFs, and a NIC of vendor %s shows no PF; "+
			"such a NIC needs host-device or a limit, and either its kernel driver or vfio-pci with allowVFIO",
			p.resourceKey, strings.Join(f.VendorIDs, ", "))}
	case p.mayBePhysical:
		return shortage{needsPF, "the pool of " + p.resourceKey + " takes only VFs, so the node needs their PF, which " +
			"a virtual machine or a cloud instance lacks"}
	}
	return shortage{}
}

// rivalry applies the agent's rule that a device goes to the first pool by name that selects it.
func (p namedPool) rivalry(pools []namedPool) (found shortage) {
	for _, other := range pools {
		if other.name >= p.name || other.resourceKey == p.resourceKey {
			continue
		}
		o := overlapOf(other.filter, p.filter)
		if p.allowsVFIO && !other.allowsVFIO { // The other pool can get the VFs, but no physical NIC that is bound.
			o = min(o, overlapsSome)
		}
		switch {
		case o == overlapsAll:
			return takenBy(other.pool, p.pool)
		case o == overlapsSome && !other.isNamedDevice(): // One device less does not empty a pool.
			found = shortage{mayBeEmpty, fmt.Sprintf("resource %s may get the devices of %s, because their selectors "+
				"can overlap; make them distinct, or divide the VFs with ranges such as ens1f0#0-3",
				other.resourceKey, p.resourceKey)}
		}
	}
	return found
}

func takenBy(winner, loser *pool) shortage {
	return shortage{isEmptyPool, fmt.Sprintf("resource %s gets all devices of %s, because their selectors overlap; "+
		"make them distinct, or divide the VFs with ranges such as ens1f0#0-3", winner.resourceKey, loser.resourceKey)}
}

// vfShortage compares the VFs that a pool selects with those that the agent creates.
func (p *pool) vfShortage(sriov *v2alpha1.SRIOVDeviceManagerConfig) shortage {
	counts := p.vfCounts(sriov)
	if len(counts) == 0 {
		return shortage{}
	}
	least := slices.Min(counts)
	most := slices.Max(counts)
	first := int32(firstVF(p.filter))
	if p.pfs != nil && least < p.pfs.VfCount {
		p.source.notef("changed: a PF that another policy selects too may get only %d VFs; give both the same numVfs", least)
	}
	switch {
	case first >= most:
		return shortage{isEmptyPool, fmt.Sprintf("%s starts at VF %d, but its PF has only %d VFs; raise numVfs",
			p.resourceKey, first, most)}
	case first >= least:
		return shortage{mayBeEmpty, fmt.Sprintf("%s starts at VF %d, but its PF may have only %d VFs", p.resourceKey,
			first, least)}
	}
	return shortage{}
}

// vfCounts returns the numbers of VFs that the pool's PFs can get. An entry in ifaces wins over the selectors, and an
// earlier selector over a later one.
func (p *pool) vfCounts(sriov *v2alpha1.SRIOVDeviceManagerConfig) (counts []int32) {
	if p.pfs == nil && len(p.ifaces) == 0 {
		return nil
	}
	add := func(pfs filter, count int32) overlap {
		o := overlapOf(pfs, p.filter)
		if o != overlapsNone && count > 0 {
			counts = append(counts, count)
		}
		return o
	}
	for _, pf := range sriov.Ifaces {
		add(filter{PfNames: []string{pf.IfName}}, pf.VfCount)
	}
	for _, s := range sriov.PFSelectors {
		pfs := filter{VendorIDs: s.VendorIDs, PfDeviceIDs: s.DeviceIDs, PfPciAddrs: s.PciAddrs, PfNames: s.IfNames}
		if p.pfs == nil || add(pfs, s.VfCount) == overlapsAll {
			break
		}
	}
	return counts
}

// judgeSupply looks for a group of nodes on which each of the workload's resources can get a device.
func (c *converter) judgeSupply(w *workload) {
	for _, limit := range w.limits {
		c.doubtSecondDevice(w, limit)
	}
	needed, worksWithPF := c.resourcesOf(w)
	best := shortage{isEmptyPool, "no node has the pools of all its resources; give them a common nodeSelector"}
	if c.lacksCombinations {
		best.risk = mayBeEmpty
	}
	var worst shortage
	for _, s := range c.supplies {
		if slices.ContainsFunc(needed, func(r *resource) bool { _, has := s[r]; return !has }) {
			continue
		}
		var found shortage
		for _, r := range needed {
			if s[r].risk != needsPF || !worksWithPF[r] {
				found = worse(found, s[r])
			}
		}
		worst = worse(worst, found)
		if found.risk <= best.risk {
			best = found
		}
	}
	switch {
	case len(needed) == 0:
	case best.risk == noRisk && worst.risk != noRisk && len(c.nodes) == 0: // No node may have the labels of the best group.
		w.doubts = append(w.doubts, "on some nodes, "+worst.cause+"; to have the nodes checked, include them")
	case best.risk == noRisk:
	case best.risk == isEmptyPool:
		w.failf("%s", best.cause)
	default:
		w.doubts = append(w.doubts, best.cause)
	}
}

// resourcesOf returns the resources of the output from whose pools a workload gets devices.
func (c *converter) resourcesOf(w *workload) (needed []*resource, worksWithPF map[*resource]bool) {
	worksWithPF = map[*resource]bool{}
	for _, a := range w.attachments {
		if a == nil || a.resource == nil || a.source.failed() {
			continue
		}
		r := a.resource.owner()
		if !slices.ContainsFunc(c.pools, func(p *pool) bool { return c.resources[p.resourceKey] == r }) {
			w.doubts = append(w.doubts, "it needs a pool named "+r.name+", which the output lacks")
			continue
		}
		needed = append(needed, r)
		worksWithPF[r] = worksWithPF[r] || !a.takesAnyNIC()
	}
	for _, limit := range w.limits {
		if r := c.resources[c.findResource(limit)]; r != nil && r.extendedName == limit {
			needed = append(needed, r)
		}
	}
	return needed, worksWithPF
}
