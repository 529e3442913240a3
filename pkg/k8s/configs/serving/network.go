// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

import (
	"cmp"
	"maps"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
)

// NodeVerdicts has all verdicts of a NodeConfig. It is small enough to keep for each node, and is not changed.
type NodeVerdicts struct {
	Config Verdict
	Pools  map[string]Verdict
	// VLANs has the pools on whose parents some VLANs have a problem.
	VLANs map[string]*VLANProblems
	// WithoutRDMA has the pools that refuse claims for RDMA.
	WithoutRDMA map[string]Verdict
	Unsupported Unsupported
	// NICs has the NICs of each pool.
	NICs map[string][]v2alpha1.NICStatus
	// VFPools are the pools that publish each of their VFs, but could publish PFs.
	VFPools []string
	// Wishes has the node's wishes by their keys.
	Wishes map[string]Wish
	// Driver is the name of the node's driver.
	Driver string
}

// Of judges a NodeConfig.
func Of(config *nodeConfig) NodeVerdicts {
	n := NodeVerdicts{
		Config: Config(config), Pools: make(map[string]Verdict, len(config.Spec.Pools)),
		Driver: cmp.Or(config.Spec.DriverName, v2alpha1.DefaultDriverName), Unsupported: UnsupportedOn(config),
	}
	for i := range config.Wishes {
		if n.Wishes == nil {
			n.Wishes = map[string]Wish{}
		}
		n.Wishes[config.Wishes[i].Key] = WishOf(config, &config.Wishes[i])
	}
	for _, pool := range wishes.Pools(config) {
		n.Pools[pool.PoolName] = Pool(config, pool)
		if nics := PoolStatus(config, pool.PoolName).NICs; nics != nil {
			if n.NICs == nil {
				n.NICs = map[string][]v2alpha1.NICStatus{}
			}
			n.NICs[pool.PoolName] = nics
		}
		if problems := VLANsOf(config, Draws(pool)); problems != nil {
			if n.VLANs == nil {
				n.VLANs = map[string]*VLANProblems{}
			}
			n.VLANs[pool.PoolName] = problems
		}
		if v := RDMA(config, pool.PoolName); v.State != Serves {
			if n.WithoutRDMA == nil {
				n.WithoutRDMA = map[string]Verdict{}
			}
			n.WithoutRDMA[pool.PoolName] = v
		}
		if publishesVFs(config, pool) {
			n.VFPools = append(n.VFPools, pool.PoolName)
		}
	}
	return n
}

func publishesVFs(config *nodeConfig, pool poolConfig) bool {
	status := PoolStatus(config, pool.PoolName)
	managers := config.Spec.DeviceManagerConfigs
	return pool.Publish != v2alpha1.PublishPFs && pool.Mode != v2alpha1.ModeAllocateOnly &&
		managers != nil && managers.SRIOV != nil && mayHaveVFs(pool) && int(status.Devices) > max(1, len(status.PFs))
}

func mayHaveVFs(pool poolConfig) bool {
	return poolfilter.Port{Manager: devicekind.SRIOV}.In(pool.Filter) != poolfilter.Excludes
}

// Network calls [Network] for the node's pools, and takes into account whether each suits the network. wish is the
// network's wish, or nil if it has none.
func (n NodeVerdicts) Network(spec *networkSpec, wish *v2alpha1.Wish) (pool string, v Verdict) {
	if wish != nil {
		w := n.Wishes[wish.Key]
		return w.Pool, w.Judge(spec)
	}
	pools := map[string]Verdict{}
	segments := spec.Segments()
	for name, v := range n.Pools {
		for _, segment := range segments {
			if len(segment.Pools) > 0 && !slices.Contains(segment.Pools, name) {
				continue
			}
			if v.State == Serves {
				v = Fit(spec, segment.Vlan, n.NICs[name]...)
			}
			if v.State == Serves && needsRDMA(spec) {
				v = n.WithoutRDMA[name]
			}
			switch unsupported := n.Unsupported.Judge(spec); {
			case v.State != Serves:
				pools[name] = v
			case unsupported.State != Serves:
				pools[name] = unsupported
			default:
				pools[name] = n.VLANs[name].Judge(segment.Vlan)
			}
		}
	}
	return Network(spec, pools)
}

// Network judges a network by the verdicts of a node's pools. One pool must serve, or with rails, all of them. It
// returns the pool that decides, or "" if the node has none of the network's pools and so does not count.
func Network(spec *v2alpha1.CiliumNetworkDriverNetworkSpec, pools map[string]Verdict) (pool string, v Verdict) {
	names := spec.AllowedPools()
	hasRails := len(spec.Rails) > 0
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(pools))
	}
	missing := ""
	for _, name := range names {
		next, found := pools[name]
		switch {
		case !found:
			if missing == "" {
				missing = name
			}
		case pool == "", hasRails && next.State > v.State, !hasRails && next.State < v.State:
			pool = name
			v = next
		}
	}
	if hasRails && pool != "" && missing != "" && v.State != Gone {
		return missing, Verdict{State: Failed, Cause: NoRail, Subject: "the node lacks the pool " + missing + " of a rail"}
	}
	return pool, v
}
