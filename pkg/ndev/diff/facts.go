// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diff

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/forecast"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/ndev/networkreport"
	"github.com/cilium/networkdriver/pkg/ndev/provision"
)

type (
	network    = v2alpha1.CiliumNetworkDriverNetwork
	nodeConfig = v2alpha1.CiliumNetworkDriverNodeConfig
)

// facts is what the cluster has, and what it would have with all networks of the input. Its functions read the cluster
// only if a change needs that.
type facts struct {
	before, after *networkreport.Preview
	// nodes has a forecast, without its config, for each node that has a NodeConfig.
	nodes map[string]forecast.Node
	// namespaces and classes include those of the input.
	namespaces func() (map[string]labels.Set, error)
	classes    func() []*resourceapi.DeviceClass
	podsOnPF   func(pf string, nodes []string) ([]string, error)
}

func readFacts(ctx context.Context, cluster *provision.Cluster, read *reader.Reader, driver string, in *Input,
	reviews []provision.Review,
) (*facts, error) {
	f := &facts{before: &networkreport.Preview{}, nodes: map[string]forecast.Node{}}
	f.namespaces = sync.OnceValues(func() (map[string]labels.Set, error) {
		all := map[string]labels.Set{}
		err := read.Namespaces(ctx, func(n *corev1.Namespace) { all[n.Name] = n.Labels })
		for name, set := range in.namespaces {
			all[name] = labels.Merge(all[name], set)
		}
		return all, err
	})
	f.classes = sync.OnceValue(func() []*resourceapi.DeviceClass {
		present, _ := read.Classes(ctx) // The preview reports that they are unread.
		byName := map[string]*resourceapi.DeviceClass{}
		for _, class := range slices.Concat(present, in.classes) {
			byName[class.Name] = class
		}
		return slices.Collect(maps.Values(byName))
	})
	drivers := sets.New[string]()
	f.podsOnPF = func(pf string, nodes []string) (all []string, _ error) {
		for _, name := range sets.List(drivers) {
			pods, err := cluster.PodsOnPF(ctx, name, pf, sets.New(nodes...))
			if err != nil {
				return nil, err
			}
			all = append(all, pods...)
		}
		return all, nil
	}

	var changed []provision.Review
	var present, next []*network
	for _, r := range reviews {
		if !r.Changes() {
			continue
		}
		changed = append(changed, r)
		next = append(next, r.After)
		if r.Before != nil {
			present = append(present, r.Before)
		}
	}
	if len(next) == 0 {
		return f, nil
	}
	dropped, err := droppedWishes(ctx, read, changed)
	if err == nil && len(present) > 0 {
		f.before, err = networkreport.ReadPreview(ctx, read, driver, present, nil)
	}
	if err != nil {
		return nil, err
	}
	f.after, err = networkreport.ReadPreview(ctx, read, driver, next, func(config *nodeConfig) *nodeConfig {
		drivers.Insert(config.Status.DriverName)
		node := forecast.Of(config, f.changeOf(config.Name, changed, dropped))
		foreseen := node.Config
		node.Config = nil
		f.nodes[config.Name] = node
		return foreseen
	})
	drivers.Delete("")
	return f, err
}

// droppedWishes returns the keys of the wishes that only the former specs of the changed networks have.
func droppedWishes(ctx context.Context, read *reader.Reader, changed []provision.Review) (sets.Set[string], error) {
	dropped := sets.New[string]()
	next := map[string]*network{}
	for _, r := range changed {
		next[r.Name] = r.After
		if r.Before != nil && r.Before.Spec.Device != nil {
			dropped.Insert(r.Before.Spec.Wish().Key)
		}
	}
	if len(dropped) == 0 {
		return dropped, nil
	}
	keep := func(n *network) {
		if wish := n.Spec.Wish(); wish != nil {
			dropped.Delete(wish.Key)
		}
	}
	for _, n := range next {
		keep(n)
	}
	return dropped, read.Networks(ctx, func(n *network) {
		if next[n.Name] == nil {
			keep(n)
		}
	})
}

func (f *facts) changeOf(node string, changed []provision.Review, dropped sets.Set[string]) forecast.Change {
	change := forecast.Change{Dropped: dropped, Held: sets.New[string]()}
	isOnNode := func(pod networkreport.Pod) bool { return pod.Node == node }
	for _, r := range changed {
		if _, isSelected := slices.BinarySearch(r.Nodes, node); isSelected {
			change.Networks = append(change.Networks, &r.After.Spec)
		}
		if r.Before != nil && r.Before.Spec.Device != nil &&
			slices.ContainsFunc(f.before.Networks[r.Name].Pods, isOnNode) {
			change.Held.Insert(r.Before.Spec.Wish().Key)
		}
	}
	return change
}

// isConverted reports whether all classes of a network route as CNI plugins do, and it has at least one.
func (f *facts) isConverted(n *network) (found bool) {
	if n.Spec.DeviceClass != nil {
		return false
	}
	for _, class := range f.classes() {
		var config claimconfig.DeviceConfig
		for _, entry := range class.Spec.Config {
			if entry.Opaque != nil {
				_ = json.Unmarshal(entry.Opaque.Parameters.Raw, &config) // The class may be another driver's.
			}
		}
		if config.Network == n.Name && config.CNI == nil {
			return false
		}
		found = found || config.Network == n.Name
	}
	return found
}
