// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package balancers compares networks with the addresses of LoadBalancer Services.
//
// A load balancer on a LAN answers at those addresses, so a pod must not get one. Agents watch nothing cluster-wide,
// and read the addresses from the network's status. A tenant can choose the address of a Service, so a conflict is only
// reported: it stops no pod and does not change the network's readiness.
package balancers

import (
	"context"
	"iter"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/summaries"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// minInterval limits the work and the writes that changing Services cause.
const minInterval = time.Second

// Tracker follows the addresses of LoadBalancer Services during one term.
type Tracker struct {
	log      *slog.Logger
	networks client.Reader
	api      kubernetes.Interface

	services, claims store
	changed          concurrency.Signal
	// current is nil until the first list of Services has ended.
	current atomic.Pointer[view]
	// published is notified after current has changed.
	published concurrency.Signal
	// needsClaims is closed once there are both a LoadBalancer address and a network with DHCP or without subnets. The
	// watch of all claims then runs until the term ends.
	needsClaims chan struct{}
	askOnce     sync.Once
	announcer   announcer
}

// Add adds a tracker to the manager. It has its own watches, because one that may not list would stop the manager's
// cache.
func Add(mgr manager.Manager, log *slog.Logger) (*Tracker, error) {
	restConfig := rest.CopyConfig(mgr.GetConfig())
	restConfig.ContentType = runtime.ContentTypeProtobuf
	api, err := kubernetes.NewForConfig(restConfig)
	if err != nil {
		return nil, err
	}
	t := &Tracker{log: log, networks: mgr.GetClient(), api: api, needsClaims: make(chan struct{})}
	t.announcer.events = mgr.GetEventRecorder("cilium-operator")
	t.announcer.byNetwork = map[string]*announced{}
	t.services.Changed, t.claims.Changed = t.changed.Notify, t.changed.Notify
	return t, mgr.Add(manager.RunnableFunc(panics.Guard(t.run)))
}

func (t *Tracker) run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(panics.Guard(func() {
		api := cache.NewListWatchFromClient(t.api.CoreV1().RESTClient(), "services", metav1.NamespaceAll,
			fields.OneTermEqualSelector("spec.type", string(corev1.ServiceTypeLoadBalancer)))
		sourceOf(t.log, api, ofService).Fill(ctx, &t.services)
	}))
	select {
	case <-t.needsClaims:
		api := cache.NewListWatchFromClient(t.api.ResourceV1().RESTClient(), "resourceclaims", metav1.NamespaceAll,
			fields.Everything())
		sourceOf(t.log, api, ofClaim).Fill(ctx, &t.claims)
	case <-ctx.Done():
	}
	return nil
}

// Ready reports whether [Tracker.Report] may be called. [Tracker.Changes] enqueues all networks when that begins.
func (t *Tracker) Ready() bool { return t.current.Load() != nil }

// Report sets the network's status.loadBalancerAddresses and its condition LoadBalancerConflict, and records events for
// new conflicts. allocated yields the addresses of the network's Address objects, and whether each is in use. Report
// returns the time after which it has more events to record, or 0.
func (t *Tracker) Report(n *v2alpha1.CiliumNetworkDriverNetwork, allocated iter.Seq2[netip.Addr, bool]) time.Duration {
	current := t.current.Load()
	if current.needsClaims(n) {
		t.askOnce.Do(func() { close(t.needsClaims) })
	}
	return t.announcer.announce(n, current.report(n, allocated))
}

// Forget drops what the tracker holds for a deleted network.
func (t *Tracker) Forget(name string) { t.announcer.forget(name) }

type queue = workqueue.TypedRateLimitingInterface[reconcile.Request]

// Changes returns the event source of the networks for which [Tracker.Report] may have a new result. Exactly one
// controller must watch it.
func (t *Tracker) Changes() source.Source {
	return source.Func(panics.Guard(func(ctx context.Context, q queue) error {
		go panics.Guard(func() { t.publish(ctx, q) })()
		return nil
	}))
}

func (t *Tracker) publish(ctx context.Context, q queue) {
	for last := (view{}); ctx.Err() == nil; {
		changed := t.changed.Changed()
		if next := newView(&t.services, &t.claims); next.services != summaries.Unanswered {
			// A network that the list lacks is reconciled later, and so with this view.
			t.current.Store(&next)
			t.published.Notify()
			all := &v2alpha1.CiliumNetworkDriverNetworkList{}
			if err := t.networks.List(ctx, all, client.UnsafeDisableDeepCopy); err != nil {
				last = view{}
				t.changed.Notify()
			} else {
				enqueue(q, all.Items, last, next)
				last = next
			}
			concurrency.Sleep(ctx, minInterval)
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func enqueue(q queue, networks []network, last, next view) {
	for i := range networks {
		if n := &networks[i]; next.differsFor(n, last) {
			q.Add(reconcile.Request{NamespacedName: client.ObjectKeyFromObject(n)})
		}
	}
}
