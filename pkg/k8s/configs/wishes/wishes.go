// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package wishes adds what networks ask of a node to the spec of its NodeConfig.
//
// A wish is a request for devices on a node, which a network makes with its field device. The operator writes it into
// the NodeConfig, and the agent turns it into a pool and the settings of a device manager. A wish names no network, so
// any number of networks can share it.
//
// The wishes are merged one by one, the oldest first. What someone has written in the spec wins, then a wish that has
// pods, and then an older one. A wish that cannot hold is skipped as a whole, so it is a problem only for its own
// networks.
package wishes

import (
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
)

type (
	nodeConfig = v2alpha1.CiliumNetworkDriverNodeConfig
	poolConfig = v2alpha1.CiliumNetworkDriverDevicePoolConfig
	filter     = v2alpha1.CiliumNetworkDriverDeviceFilter
)

// PFEntry is the path under which an agent reports on what wishes ask of a PF.
const PFEntry = "wishes"

// PortOf returns the NIC that the wish names first.
func PortOf(w *v2alpha1.Wish) poolfilter.Port {
	_, manager, nic := w.Kind()
	return poolfilter.Port{Manager: manager, NIC: nic}
}

// PortOn returns the NIC that a node has chosen for the wish, under the name that the node's status has for it.
func PortOn(config *nodeConfig, w *v2alpha1.Wish) poolfilter.Port {
	port := PortOf(w)
	if s := StatusOf(config, w.Key); s != nil && s.IfName != "" {
		port.NIC = s.IfName
	}
	return port
}

func candidatesOf(w *v2alpha1.Wish) []poolfilter.Port {
	ports := []poolfilter.Port{PortOf(w)}
	for _, name := range w.OtherIfNames {
		ports = append(ports, poolfilter.Port{Manager: ports[0].Manager, NIC: name})
	}
	return ports
}

// Devices returns a filter for the devices of the NICs that the wish names, whichever pool has them.
func Devices(w *v2alpha1.Wish) *filter { return devicesOn(w, candidatesOf(w)...) }

func devicesOn(w *v2alpha1.Wish, ports ...poolfilter.Port) *filter {
	f := &filter{DeviceManagers: []string{ports[0].Manager}, PolicyRouted: w.PolicyRouted}
	for _, port := range ports {
		*port.Names(f) = append(*port.Names(f), port.NIC)
	}
	return f
}

// Pool returns the pool that a wish gets if it is the only one. Its claims can only join networks.
func Pool(w *v2alpha1.Wish) poolConfig {
	pool := poolConfig{
		PoolName: w.PoolName(), Filter: Devices(w), Wished: true, Mode: v2alpha1.ModeAttach, Publish: w.Publish,
		Claims: v2alpha1.ClaimsNetworkOnly, FaultEffect: v2alpha1.FaultEffectNoSchedule,
		AllowVFIO: w.AllowVFIO, AllowSharedRDMA: w.AllowSharedRDMA,
	}
	if devicekind.Of(PortOf(w).Manager).HasParent {
		// By default, a pool that restricts claims refuses a parent to a pod with NET_RAW. Containers have that
		// capability unless they drop it, so ordinary pods would not start.
		pool.PodCapabilities = v2alpha1.CapabilitiesNetRaw
	}
	return pool
}

// Has reports whether the operator has given the wish to the node.
func Has(config *nodeConfig, w *v2alpha1.Wish) bool {
	for i := range config.Wishes {
		if config.Wishes[i].Key == w.Key {
			return true
		}
	}
	return false
}

// StatusOf returns what the agent reports on the wish with the key, or nil.
func StatusOf(config *nodeConfig, key string) *v2alpha1.WishStatus {
	if i := slices.IndexFunc(config.Status.Wishes, func(s v2alpha1.WishStatus) bool { return s.Key == key }); i >= 0 {
		return &config.Status.Wishes[i]
	}
	return nil
}

// Pools returns the pools of a node's spec, and those that its agent has added for wishes. The attributes of a pool
// include those of its wishes, although only the devices of their NICs have them.
func Pools(config *nodeConfig) []poolConfig {
	if len(config.Wishes) == 0 {
		return config.Spec.Pools
	}
	pools := config.Spec.DeepCopy().Pools
	for i := range config.Wishes {
		w := &config.Wishes[i]
		s := StatusOf(config, w.Key)
		if s == nil || s.Skipped != "" {
			continue
		}
		at := slices.IndexFunc(pools, func(p poolConfig) bool { return p.PoolName == s.Pool })
		if at < 0 {
			at = len(pools)
			pools = append(pools, Pool(w))
			pools[at].PoolName = s.Pool
			pools[at].Filter = devicesOn(w, PortOn(config, w))
		}
		if pools[at].Attributes == nil {
			pools[at].Attributes = map[string]v2alpha1.PoolAttribute{}
		}
		pools[at].Attributes[w.Attribute] = Marked
	}
	return pools
}

// Marked is the value of a wish's attribute.
const Marked = "true"

// PFs returns the PFs of a node's pools. The name of a wish's own pool has the PFs of its NIC, because that name stands
// for the NIC in [v2alpha1.CiliumNetworkDriverNetworkSpec.AllowedPools].
func PFs(config *nodeConfig) map[string][]string {
	pfs := map[string][]string{}
	for _, pool := range config.Status.Pools {
		pfs[pool.Name] = pool.PFs
	}
	for _, w := range config.Wishes {
		if s := StatusOf(config, w.Key); s != nil && len(s.PFs) > 0 {
			names := slices.Concat(pfs[w.PoolName()], s.PFs)
			slices.Sort(names)
			pfs[w.PoolName()] = slices.Compact(names)
		}
	}
	return pfs
}
