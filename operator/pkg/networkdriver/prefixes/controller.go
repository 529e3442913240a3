// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package prefixes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
)

// This file runs the plan of one network, and deletes the prefix sets that are no longer needed. For example, the
// network fabric has the perNode subnet 10.0.0.0/16 with prefixes of /24, and node-1 joins the cluster. The first pass
// creates the node's set with a request for a prefix, say 10.0.3.0/24. That write causes a second pass, which assigns
// the prefix.
//
// Later node-1 is deleted. The next pass notes the time, and further passes follow at least every 15 seconds. The set
// is deleted once the grace period is over and no pod on node-1 has an address any more. If the node returns before
// that, it keeps its prefix. The same happens to all sets of a network that is deleted, or loses its perNode subnets.
// A set without the label that marks it as generated belongs to the administrator, and is never deleted.

const (
	// batchDelay is how long changes are collected before a network is planned again.
	batchDelay = 500 * time.Millisecond
	// retryDelay is the interval at which a network is planned while it waits for a pod to release an address.
	retryDelay = 15 * time.Second
	// maxWrites limits one pass, so that a large new network does not hold up the others.
	maxWrites = 250
)

// Params are the dependencies of a [Controller].
type Params struct {
	Logger *slog.Logger
	// Used returns the addresses that the pods of each node have in a network, or false until they are known.
	Used func(network string) (map[string][]netip.Addr, bool)
	// GracePeriod is how long a generated set outlives its node or its network.
	GracePeriod time.Duration
}

// Controller maintains the prefix sets. It reconciles one network at a time.
type Controller struct {
	Params
	client client.Client
	// startWatches is nil once the sets and nodes are watched. That begins with the first perNode subnet.
	startWatches func() error
	// unneededSince holds, by network and node, when a generated set was first seen without its node or its network.
	unneededSince map[string]map[string]time.Time
	reported      chan event.GenericEvent

	mu      sync.Mutex // guards reports
	reports map[string]Report
}

// Report returns the last report on a network, and whether it describes the network's current generation.
func (c *Controller) Report(network *v2alpha1.CiliumNetworkDriverNetwork) (Report, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	report, ok := c.reports[network.Name]
	return report, ok && report.Condition.ObservedGeneration == network.Generation
}

// Reconcile implements [reconcile.Reconciler]. The request names a network.
func (c *Controller) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	network := &v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: request.Name}}
	if err := c.client.Get(ctx, request.NamespacedName, network); client.IgnoreNotFound(err) != nil {
		return reconcile.Result{}, err
	}
	isPerNode := network.Spec.HasPerNodeSubnets()
	if c.startWatches != nil {
		if !isPerNode {
			return reconcile.Result{}, nil
		}
		if err := c.startWatches(); err != nil {
			return reconcile.Result{}, err
		}
		c.startWatches = nil
	}
	used, known := c.Used(network.Name)
	if !known {
		return reconcile.Result{RequeueAfter: batchDelay}, nil
	}
	s := state{network: network, used: used}
	if err := c.load(ctx, &s); err != nil {
		return reconcile.Result{}, err
	}
	waits, deleteErr := c.deleteUnneeded(ctx, s)
	var writeErr error
	if isPerNode && network.Validate() == nil { // the network's condition Ready reports an invalid network
		writes, report := plan(s)
		writeErr = c.apply(ctx, writes[:min(len(writes), maxWrites)]) // each write causes another pass
		if report.Condition.Status == metav1.ConditionTrue && (writeErr != nil || len(writes) > maxWrites) {
			report.Condition = condition(report.Condition.Type, network.Generation, []fault{pending})
		}
		c.publish(ctx, network, report)
		waits = waits || report.Condition.Status != metav1.ConditionTrue
	} else {
		c.mu.Lock()
		delete(c.reports, network.Name)
		c.mu.Unlock()
	}
	if err := errors.Join(deleteErr, writeErr); err != nil || !waits {
		return reconcile.Result{}, err
	}
	return reconcile.Result{RequeueAfter: min(retryDelay, c.GracePeriod+batchDelay)}, nil
}

func (c *Controller) publish(ctx context.Context, network *v2alpha1.CiliumNetworkDriverNetwork, report Report) {
	c.mu.Lock()
	c.reports[network.Name] = report
	c.mu.Unlock()
	select {
	case c.reported <- event.GenericEvent{Object: network}:
	case <-ctx.Done():
	}
}

// load reads the network's sets and the nodes from the cache.
func (c *Controller) load(ctx context.Context, s *state) error {
	sets := &v2alpha1.CiliumNetworkDriverPrefixSetList{}
	configs := &nodeconfigs.List{}
	nodes := &corev1.NodeList{}
	for _, list := range []client.ObjectList{sets, configs, nodes} {
		if err := c.client.List(ctx, list, client.UnsafeDisableDeepCopy); err != nil {
			return err
		}
	}
	s.sets = map[string]*prefixSet{}
	s.nodes = map[string]node{}
	for i := range sets.Items {
		if set := &sets.Items[i]; set.Spec.Network == s.network.Name {
			s.sets[set.Spec.Node] = set
		}
	}
	pools := map[string][]string{}
	for i := range configs.Items {
		pools[configs.Items[i].Name] = poolsOf(&configs.Items[i])
	}
	for i := range nodes.Items {
		n := &nodes.Items[i]
		s.nodes[n.Name] = node{labels: n.Labels, pools: pools[n.Name]}
	}
	return nil
}

// poolsOf includes the pools that the agent has not reported yet, or PrefixesAssigned would be True without that node.
// A network that names its NIC asks the node for devices with a wish, and the wish's attribute stands for them.
func poolsOf(config *nodeconfigs.NodeConfig) []string {
	pools := slices.Collect(maps.Keys(config.Verdicts.Pools))
	for _, pool := range config.Status.Pools {
		pools = append(pools, pool.Name)
	}
	for _, wish := range config.Wishes {
		pools = append(pools, wish.Attribute)
	}
	slices.Sort(pools)
	return slices.Compact(pools)
}

// deleteUnneeded deletes the generated sets whose node or network has been gone for the grace period, unless a pod still
// has an address. It reports whether such sets remain.
func (c *Controller) deleteUnneeded(ctx context.Context, s state) (remain bool, _ error) {
	since := map[string]time.Time{}
	isPerNode := s.network.Spec.HasPerNodeSubnets()
	var errs []error
	for name, set := range s.sets {
		if !isGenerated(set) {
			continue // The operator deletes only generated sets.
		}
		if _, nodeExists := s.nodes[name]; nodeExists && isPerNode {
			continue // The node still needs its set.
		}
		since[name] = c.unneededSince[s.network.Name][name]
		if since[name].IsZero() {
			since[name] = time.Now()
		}
		isInGracePeriod := time.Since(since[name]) < c.GracePeriod
		hasAddresses := len(s.used[name]) > 0
		if isInGracePeriod || hasAddresses || len(errs) == maxWrites {
			continue
		}
		err := c.client.Delete(ctx, set.DeepCopy(), client.Preconditions{ResourceVersion: &set.ResourceVersion})
		errs = append(errs, client.IgnoreNotFound(err))
		if err == nil {
			c.Logger.Info("Released the prefixes of a deleted node or network", "network", s.network.Name, "node", name,
				"prefixes", set.Status.Assigned)
		}
	}
	c.unneededSince[s.network.Name] = since
	if len(since) == 0 {
		delete(c.unneededSince, s.network.Name)
	}
	return len(since) > 0, errors.Join(errs...)
}

// apply makes the writes, each on the condition that its set has not changed. It then waits until the cache has them,
// because the next plan could otherwise request a prefix for a second node, and neither node would get it.
func (c *Controller) apply(ctx context.Context, writes []write) error {
	var errs []error
	var last client.ObjectKey
	var replaced string
	for _, w := range writes {
		var err error
		version := w.set.ResourceVersion
		switch {
		case version == "":
			err = c.client.Create(ctx, w.set)
		case w.isStatus:
			err = c.client.Status().Update(ctx, w.set)
		default:
			err = c.client.Update(ctx, w.set)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("write %s %s: %w", v2alpha1.PrefixSetKind, w.set.Name, err))
			if !apierrors.IsConflict(err) && !apierrors.IsAlreadyExists(err) && !apierrors.IsInvalid(err) {
				break // the other writes would fail too
			}
		} else if w.set.ResourceVersion != version {
			last = client.ObjectKeyFromObject(w.set)
			replaced = version
		}
	}
	if last.Name != "" {
		errs = append(errs, wait.PollUntilContextTimeout(ctx, 10*time.Millisecond, retryDelay, true,
			func(ctx context.Context) (bool, error) {
				cached := &prefixSet{}
				err := c.client.Get(ctx, last, cached)
				return cached.ResourceVersion != replaced, client.IgnoreNotFound(err)
			}))
	}
	return errors.Join(errs...)
}
