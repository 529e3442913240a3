// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"context"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"sync"
	"time"
	"unique"

	"github.com/go-logr/logr"
	"go4.org/netipx"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	toolscache "k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/summaries"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
)

// countDelay is how long address changes are collected before they are reconciled.
const countDelay = 2 * time.Second

type queue = workqueue.TypedRateLimitingInterface[reconcile.Request]

// address is an immutable summary of a CiliumNetworkDriverAddress.
type address struct {
	name                            string
	uid                             types.UID
	version                         string
	addr                            netip.Addr
	network, pool, node             string
	vlan                            int32
	namespace, pod, claim, claimUID string
	// reserved is true if the address stays reserved after release. released is the time of the release, or zero while
	// the address is in use.
	reserved bool
	released time.Time
	// owner identifies the device of a pod's name or a virtual machine for which the address is reserved.
	owner string
	// shared is the whole spec while two pods of a virtual machine use the address, and otherwise nil.
	shared *v2alpha1.CiliumNetworkDriverAddressSpec
	// instance identifies the virtual machine of the address's pod, if any. isLeftToGuest is true if that pod has ended.
	instance      unique.Handle[string]
	isLeftToGuest bool
}

// summary summarizes an object. It interns the strings that many addresses share.
func summary(o *v2alpha1.CiliumNetworkDriverAddress) *address {
	common := func(s string) string { return unique.Make(s).Value() }
	spec := &o.Spec
	addr, _ := netip.ParseAddr(spec.Address) // The schema validates the address, and the zero value matches no subnet.
	a := &address{
		name: o.Name, uid: o.UID, version: o.ResourceVersion, addr: addr, network: common(spec.Network), pool: common(spec.Pool), node: common(spec.Node),
		vlan: spec.Vlan, namespace: common(spec.Namespace), pod: spec.Pod.Name, claim: spec.Claim.Name, claimUID: common(spec.Claim.UID), reserved: spec.IsReserved(),
	}
	a.owner = o.Labels[v2alpha1.LabelReservation]
	a.instance = unique.Make(o.Labels[kubevirt.InstanceLabel])
	a.isLeftToGuest = kubevirt.IsLeftToGuest(o.Labels)
	if spec.IsShared() {
		a.shared = new(*spec)
	}
	if spec.State == v2alpha1.AddressReleased {
		// The node's clock may be ahead of the operator's.
		a.released = spec.ReleasedAt.Time
		if now := time.Now(); a.released.After(now) {
			a.released = now
		}
	}
	return a
}

// inUse reports whether a device, a migrated guest or a Service has the address.
func (a *address) inUse() bool { return a.released.IsZero() }

// isUsedByClaim is false for the address of a Service, which has no claim and no node.
func (a *address) isUsedByClaim() bool { return a.inUse() && a.claimUID != "" }

// secondNode returns the node of the address's second user, or "".
func (a *address) secondNode() string {
	if a.shared == nil {
		return ""
	}
	return a.shared.SecondUser.Node
}

// addressIndex holds all addresses, from one list and one watch. There may be 100,000 of them, so it stores only
// summaries, and readers iterate over them without copying.
type addressIndex struct {
	mu     sync.RWMutex // guards the fields below
	synced bool
	// byName holds all addresses. byNetwork and byNode index them by network and by node.
	byName            map[string]*address
	byNetwork, byNode map[string]map[string]*address
	// claims counts the addresses in use, by network and claim UID.
	claims map[string]map[string]int
	// spans has a range in each IP family around all addresses that a network has had since it last had none.
	// The inner key is true for IPv6.
	spans map[string]map[bool]netipx.IPRange
	// subscribers are called for each address that is added, changed or deleted.
	subscribers []func(*address)
}

func newAddressIndex() *addressIndex {
	l := &addressIndex{}
	l.clear()
	return l
}

func (l *addressIndex) clear() {
	l.spans = map[string]map[bool]netipx.IPRange{}
	l.byName = map[string]*address{}
	l.byNetwork = map[string]map[string]*address{}
	l.byNode = map[string]map[string]*address{}
	l.claims = map[string]map[string]int{}
}

// run watches the addresses until ctx is canceled.
func (l *addressIndex) run(ctx context.Context, log logr.Logger, config *rest.Config) error {
	custom, _, err := client.NewCustom(config)
	if err != nil {
		return fmt.Errorf("addresses: %w", err)
	}
	lw := toolscache.NewListWatchFromClient(custom, v2alpha1.AddressResource, metav1.NamespaceAll, fields.Everything())
	toolscache.NewReflectorWithOptions(lw, &v2alpha1.CiliumNetworkDriverAddress{}, l.store(),
		toolscache.ReflectorOptions{Logger: &log, Name: "addresses"}).RunWithContext(ctx)
	return nil
}

func (l *addressIndex) store() toolscache.ReflectorStore { return summaries.NewStore(summary, l) }

// source returns an event source that enqueues nameOf(address) after an address changes. The delay merges a burst of
// changes into one reconciliation.
func (l *addressIndex) source(nameOf func(*address) string) source.Source {
	return source.Func(panics.Guard(func(ctx context.Context, q queue) error {
		notify := func(a *address) {
			if name := nameOf(a); name != "" && ctx.Err() == nil {
				q.AddAfter(reconcile.Request{NamespacedName: types.NamespacedName{Name: name}}, countDelay)
			}
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.subscribers = append(l.subscribers, notify)
		for _, a := range l.byName {
			notify(a)
		}
		return nil
	}))
}

// ready reports whether the initial list has been loaded.
func (l *addressIndex) ready() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.synced
}

// ofNetwork iterates over a network's addresses. The index is read-locked during the iteration.
func (l *addressIndex) ofNetwork(network string) iter.Seq[*address] {
	return l.read(func(yield func(*address) bool) {
		for _, a := range l.byNetwork[network] {
			if !yield(a) {
				return
			}
		}
	})
}

// allocatedIn is [addressIndex.ofNetwork] for the addresses alone, and whether each is in use.
func (l *addressIndex) allocatedIn(network string) iter.Seq2[netip.Addr, bool] {
	return func(yield func(netip.Addr, bool) bool) {
		l.ofNetwork(network)(func(a *address) bool { return yield(a.addr, a.inUse()) })
	}
}

// near iterates over the addresses of those other networks, including deleted ones, that may have one in the network's
// subnets. The index is read-locked during the iteration.
func (l *addressIndex) near(n *v2alpha1.CiliumNetworkDriverNetwork) iter.Seq[*address] {
	var subnets []netipx.IPRange
	for _, s := range n.Spec.Subnets {
		subnets = append(subnets, netipx.RangeOfPrefix(s.Prefix()))
	}
	return l.read(func(yield func(*address) bool) {
		for network, addresses := range l.byNetwork {
			overlaps := func(subnet netipx.IPRange) bool { return subnet.Overlaps(l.spans[network][subnet.From().Is6()]) }
			if network == n.Name || !slices.ContainsFunc(subnets, overlaps) {
				continue
			}
			for _, a := range addresses {
				if !yield(a) {
					return
				}
			}
		}
	})
}

func (l *addressIndex) read(seq iter.Seq[*address]) iter.Seq[*address] {
	return func(yield func(*address) bool) {
		l.mu.RLock()
		defer l.mu.RUnlock()
		seq(yield)
	}
}

// claimsOf returns the number of claims that use addresses of the network.
func (l *addressIndex) claimsOf(network string) int {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return len(l.claims[network])
}

// usedOn returns the addresses in use on a node. A migrated guest has left the node that its address names.
func (l *addressIndex) usedOn(node string) (used []*address) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, a := range l.byNode[node] {
		if a.inUse() && !a.isLeftToGuest {
			used = append(used, a)
		}
	}
	return used
}

// usedByNode returns a network's addresses in use on each node, or false until the initial list has been loaded.
func (l *addressIndex) usedByNode(network string) (map[string][]netip.Addr, bool) {
	ready := l.ready()
	used := map[string][]netip.Addr{}
	for a := range l.ofNetwork(network) {
		if a.isUsedByClaim() {
			used[a.node] = append(used[a.node], a.addr)
		}
	}
	return used, ready
}

// matching returns the addresses that pass the test. isKnown is false before the first list has ended.
func (l *addressIndex) matching(test func(netip.Addr) bool) (found []netip.Addr, isKnown bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, a := range l.byName {
		if test(a.addr) {
			found = append(found, a.addr)
		}
	}
	return found, l.synced
}

// put stores the named address, or removes it if a is nil. The caller holds the lock.
func (l *addressIndex) put(name string, a *address) {
	if before := l.byName[name]; before != nil {
		delete(l.byName, name)
		drop(l.byNetwork, before.network, name)
		if l.byNetwork[before.network] == nil {
			delete(l.spans, before.network)
		}
		drop(l.byNode, before.node, name)
		drop(l.byNode, before.secondNode(), name)
		if claims := l.claims[before.network]; before.isUsedByClaim() {
			claims[before.claimUID]--
			if claims[before.claimUID] == 0 {
				drop(l.claims, before.network, before.claimUID)
			}
		}
		l.notify(before)
	}
	if a == nil {
		return
	}
	l.byName[name] = a
	into(l.byNetwork, a.network)[name] = a
	l.widenSpan(a)
	into(l.byNode, a.node)[name] = a
	if a.shared != nil {
		into(l.byNode, a.secondNode())[name] = a
	}
	if a.isUsedByClaim() {
		into(l.claims, a.network)[a.claimUID]++
	}
	l.notify(a)
}

func (l *addressIndex) widenSpan(a *address) {
	if l.spans[a.network] == nil {
		l.spans[a.network] = map[bool]netipx.IPRange{}
	}
	ends := []netip.Addr{a.addr}
	if span := l.spans[a.network][a.addr.Is6()]; span.IsValid() {
		ends = append(ends, span.From(), span.To())
	}
	if a.addr.IsValid() {
		l.spans[a.network][a.addr.Is6()] = netipx.IPRangeFrom(slices.MinFunc(ends, netip.Addr.Compare), slices.MaxFunc(ends, netip.Addr.Compare))
	}
}

func (l *addressIndex) notify(a *address) {
	for _, subscriber := range l.subscribers {
		subscriber(a)
	}
}

func into[V any](index map[string]map[string]V, key string) map[string]V {
	if index[key] == nil {
		index[key] = map[string]V{}
	}
	return index[key]
}

func drop[V any](index map[string]map[string]V, key, name string) {
	delete(index[key], name)
	if len(index[key]) == 0 {
		delete(index, key)
	}
}

// Put implements [summaries.Sink].
func (l *addressIndex) Put(name string, a *address) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.put(name, a)
}

// Remove implements [summaries.Sink].
func (l *addressIndex) Remove(name string) { l.Put(name, nil) }

// Reset implements [summaries.Sink].
func (l *addressIndex) Reset(all map[string]*address) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.byName {
		l.notify(a) // The new list may lack the address.
	}
	l.clear()
	for name, a := range all {
		l.put(name, a)
	}
	l.synced = true
}
