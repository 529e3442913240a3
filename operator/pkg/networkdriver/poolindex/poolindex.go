// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package poolindex follows which configs have which pools, and what each node makes of them.
package poolindex

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/problem"
)

// delayPerNetwork spreads the reconciliations of many networks that share a pool, which limits their status writes.
const delayPerNetwork = 100 * time.Millisecond

type (
	queue       = workqueue.TypedRateLimitingInterface[reconcile.Request]
	networkSpec = v2alpha1.CiliumNetworkDriverNetworkSpec
)

// Index belongs to one controller of networks. It is complete when that controller starts.
type Index struct {
	mu      sync.RWMutex // guards the maps
	nodes   nodeGroups
	configs map[string]*clusterConfig
	// changed has the pools and wishes whose networks have yet to be enqueued.
	changed sets.Set[string]
}

// clusterConfig is what a ClusterConfig means for networks.
type clusterConfig struct {
	driver string
	// pools has the pools of the spec and of the node groups. The value is true if a NodeConfig has the pool by now.
	pools map[string]bool
	// isReady is true if the operator has written the NodeConfigs of the present spec.
	isReady bool
}

// Watch makes the controller reconcile each network whose pools change, and returns its index.
func Watch(mgr manager.Manager, b *builder.Builder) (*Index, error) {
	// The scheme has the Go type in which other components already cache ClusterConfigs.
	kind, err := mgr.GetScheme().New(v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.ClusterConfigKind))
	if err != nil {
		return nil, err
	}
	x := &Index{nodes: newNodeGroups(), configs: map[string]*clusterConfig{}, changed: sets.New[string]()}
	b.Watches(&nodeconfigs.NodeConfig{}, x.handler(mgr, x.setNode))
	b.Watches(kind.(client.Object), x.handler(mgr, x.setConfig))
	return x, nil
}

// handler calls set with each object, or with nil after its deletion. set returns the pools that have changed,
// and the keys of such wishes.
func (x *Index) handler(mgr manager.Manager, set func(name string, o client.Object) []string) handler.EventHandler {
	flush := func(ctx context.Context, q queue) {
		pools := x.takeChanged()
		networks := &v2alpha1.CiliumNetworkDriverNetworkList{}
		if err := mgr.GetClient().List(ctx, networks, client.UnsafeDisableDeepCopy); err != nil {
			mgr.GetLogger().Error(err, "Cannot list networks")
		}
		var affected []*v2alpha1.CiliumNetworkDriverNetwork
		for i := range networks.Items {
			if n := &networks.Items[i]; slices.ContainsFunc(pools, concerns(&n.Spec)) {
				affected = append(affected, n)
			}
		}
		x.mu.RLock()
		delay := serving.BatchDelay(len(x.nodes.byName)) + time.Duration(len(affected))*delayPerNetwork
		x.mu.RUnlock()
		for _, n := range affected {
			request := reconcile.Request{NamespacedName: client.ObjectKeyFromObject(n)}
			if meta.IsStatusConditionTrue(n.Status.Conditions, v2alpha1.ConditionStalled) {
				q.Add(request) // Flux would fail the very commit that repairs the network's config.
			} else {
				q.AddAfter(request, delay)
			}
		}
	}
	enqueue := func(ctx context.Context, pools []string, q queue) {
		if delay, isFirst := x.addChanged(pools); isFirst {
			// The context of an event ends with its handler.
			time.AfterFunc(delay, panics.Guard(func() { flush(context.WithoutCancel(ctx), q) }))
		}
	}
	return handler.Funcs{
		CreateFunc: func(ctx context.Context, e event.CreateEvent, q queue) {
			pools := set(e.Object.GetName(), e.Object)
			if !e.IsInInitialList { // Every network is reconciled at the start.
				enqueue(ctx, pools, q)
			}
		},
		UpdateFunc: func(ctx context.Context, e event.UpdateEvent, q queue) {
			enqueue(ctx, set(e.ObjectNew.GetName(), e.ObjectNew), q)
		},
		DeleteFunc: func(ctx context.Context, e event.DeleteEvent, q queue) { enqueue(ctx, set(e.Object.GetName(), nil), q) },
	}
}

// addChanged collects the changes of many nodes for one search among the networks, which is due after the delay. Each
// node's own search would cost networks times nodes.
func (x *Index) addChanged(pools []string) (delay time.Duration, isFirst bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	isFirst = len(x.changed) == 0 && len(pools) > 0
	x.changed.Insert(pools...)
	return time.Duration(len(x.nodes.byName)) * time.Millisecond, isFirst
}

func (x *Index) takeChanged() []string {
	x.mu.Lock()
	defer x.mu.Unlock()
	defer clear(x.changed)
	return x.changed.UnsortedList()
}

func allowedBy(spec *networkSpec) func(pool string) bool {
	allowed := spec.AllowedPools()
	return func(pool string) bool { return len(allowed) == 0 || slices.Contains(allowed, pool) }
}

// concerns returns a test for the results of a handler's function set.
func concerns(spec *networkSpec) func(string) bool {
	if wish := spec.Wish(); wish != nil {
		return func(key string) bool { return key == wish.Key }
	}
	return allowedBy(spec)
}

func (x *Index) setNode(name string, o client.Object) (changed []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	before := x.nodes.remove(name)
	now := serving.NodeVerdicts{}
	if o != nil {
		now = o.(*nodeconfigs.NodeConfig).Verdicts
		x.nodes.add(name, now)
	}
	for _, pool := range keysOfBoth(before.Pools, now.Pools) {
		if poolChanged(before, now, pool) {
			changed = append(changed, pool)
		}
	}
	for _, key := range keysOfBoth(before.Wishes, now.Wishes) {
		if before.Driver != now.Driver || !reflect.DeepEqual(before.Wishes[key], now.Wishes[key]) {
			changed = append(changed, key)
		}
	}
	return changed
}

// poolChanged reports whether two verdicts of a node differ in anything that concerns the pool.
func poolChanged(before, now serving.NodeVerdicts, pool string) bool {
	was, had := before.Pools[pool]
	is, has := now.Pools[pool]
	return had != has || was != is ||
		before.Driver != now.Driver ||
		before.Unsupported != now.Unsupported ||
		!reflect.DeepEqual(before.VLANs[pool], now.VLANs[pool]) ||
		!slices.Equal(before.NICs[pool], now.NICs[pool]) ||
		slices.Contains(before.VFPools, pool) != slices.Contains(now.VFPools, pool)
}

func (x *Index) setConfig(name string, o client.Object) (changed []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	before := cmp.Or(x.configs[name], &clusterConfig{})
	now := &clusterConfig{}
	delete(x.configs, name)
	if o != nil && o.GetDeletionTimestamp() == nil {
		now = summarize(o)
		x.configs[name] = now
	}
	if reflect.DeepEqual(before, now) {
		return nil
	}
	return keysOfBoth(before.pools, now.pools)
}

// keysOfBoth returns the keys of two maps. A key that both have appears twice.
func keysOfBoth[V any](a, b map[string]V) []string {
	keys := slices.Collect(maps.Keys(a))
	return slices.AppendSeq(keys, maps.Keys(b))
}

// summarize skips what it cannot decode, because the ClusterConfig's own status reports that.
func summarize(o client.Object) *clusterConfig {
	var config v2alpha1.CiliumNetworkDriverClusterConfig
	encoded, _ := json.Marshal(o)
	_ = json.Unmarshal(encoded, &config)
	c := &clusterConfig{
		driver: cmp.Or(config.Spec.Spec.DriverName, v2alpha1.DefaultDriverName), pools: map[string]bool{},
		isReady: config.Status.ObservedGeneration == config.Generation &&
			meta.IsStatusConditionPresentAndEqual(config.Status.Conditions, v2alpha1.ConditionReady, metav1.ConditionTrue),
	}
	for _, group := range config.Spec.NodeGroups {
		var added v2alpha1.CiliumNetworkDriverNodeConfigSpec
		_ = json.Unmarshal(group.Patch.Raw, &added)
		for _, pool := range added.Pools {
			c.pools[pool.PoolName] = false
		}
	}
	for _, pool := range config.Spec.Spec.Pools {
		c.pools[pool.PoolName] = config.Status.ConfiguredNodes > 0
	}
	return c
}

// Tally judges a network on all nodes. ClusterConfigs only tell a misspelled pool from one that has no nodes yet.
// withoutSubnet has the nodes that none of the network's subnets selects.
func (x *Index) Tally(spec *networkSpec, withoutSubnet sets.Set[string]) *serving.Tally {
	x.mu.RLock()
	defer x.mu.RUnlock()
	tally := &serving.Tally{}
	isAllowed := allowedBy(spec)
	wish := spec.Wish()
	for _, g := range x.nodes.groups {
		switch pool, verdict := g.Network(spec, wish); {
		case pool == "":
		case len(withoutSubnet) == 0:
			tally.Add(verdict, g.names...)
		default:
			for _, name := range g.names {
				if withoutSubnet.Has(name) {
					tally.Add(serving.NoSubnet(), name)
				} else {
					tally.Add(verdict, name)
				}
			}
		}
	}
	if wish != nil {
		return tally
	}
	for _, name := range slices.Sorted(maps.Keys(x.configs)) {
		c := x.configs[name]
		for pool, isOnNodes := range c.pools {
			isPending := !c.isReady || (isOnNodes && tally.Nodes() == 0)
			if isAllowed(pool) && isPending && tally.Pending == "" {
				tally.Pending = "ClusterConfig " + name + " has its pool, but is not in effect"
			}
		}
	}
	allowed := spec.AllowedPools()
	var missing []string
	for _, pool := range allowed {
		if x.driverOf(func(name string) bool { return name == pool }) == "" {
			missing = append(missing, pool)
		}
	}
	switch {
	case len(missing) > 0:
		tally.NoPool = problem.Sprintf("no config has the pool %s", strings.Join(missing, ", ")).
			Fix("correct the name, or add the pool to a ClusterConfig")
		tally.NeedsPool = len(missing) == len(allowed) || len(spec.Rails) > 0
	case x.driverOf(isAllowed) == "":
		tally.NoPool = problem.Sprintf("no config has a pool").Fix("add one to a ClusterConfig")
		tally.NeedsPool = true
	}
	return tally
}

// VFPools returns the pools of a network's rails that publish each VF on some node.
func (x *Index) VFPools(spec *networkSpec) (pools []string) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, rail := range spec.Rails {
		for _, node := range x.nodes.groups {
			if slices.Contains(node.VFPools, rail.Pool) {
				pools = append(pools, rail.Pool)
				break
			}
		}
	}
	return pools
}

// Driver returns the name of the driver that publishes a network's pools.
func (x *Index) Driver(spec *networkSpec) string {
	x.mu.RLock()
	defer x.mu.RUnlock()
	wish := spec.Wish()
	first := ""
	if wish == nil {
		return cmp.Or(x.driverOf(allowedBy(spec)), v2alpha1.DefaultDriverName)
	}
	for _, n := range x.nodes.groups {
		if _, found := n.Wishes[wish.Key]; found && (first == "" || n.Driver < first) {
			first = n.Driver
		}
	}
	return cmp.Or(first, v2alpha1.DefaultDriverName)
}

// driverOf returns the alphabetically first driver that has a matching pool, or "". It prefers ClusterConfigs, which
// are few.
func (x *Index) driverOf(matches func(pool string) bool) (first string) {
	consider := func(driver, pool string) {
		if (first == "" || driver < first) && matches(pool) {
			first = driver
		}
	}
	for _, c := range x.configs {
		for pool := range c.pools {
			consider(c.driver, pool)
		}
	}
	if first != "" {
		return first
	}
	for _, n := range x.nodes.groups {
		for pool := range n.Pools {
			consider(n.Driver, pool)
		}
	}
	return first
}
