// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/k8s/networks/addresscheck"
)

const (
	// checkDelay is how long a node's digest may differ from its Addresses before the agent is asked to check.
	checkDelay = addresscheck.ReportDelay + 2*time.Second
	// maxCheckInterval limits the growing pause between requests to an agent that changes nothing.
	maxCheckInterval = time.Hour
	// duplicatesField indexes NodeConfigs by the duplicates that they report.
	duplicatesField = "status.duplicateAddresses"
)

// checkReconciler wakes the agent of a node whose Addresses someone else has changed, as package addresscheck
// describes.
type checkReconciler struct {
	log    *slog.Logger
	client client.Client
	index  *addressIndex
	// mismatches is keyed by node. The controller has one worker.
	mismatches map[string]mismatch
	// began is the time of this term's first comparison.
	began time.Time
}

// mismatch is a lasting difference between a node's digest and its Addresses.
type mismatch struct {
	// due is the time of the next request.
	due time.Time
	// asked is the digest of the Addresses at the last request, and interval is the pause after it.
	asked    addresscheck.Digest
	interval time.Duration
}

func addAddressCheck(ctx context.Context, mgr manager.Manager, log *slog.Logger, index *addressIndex) error {
	err := mgr.GetFieldIndexer().IndexField(ctx, &nodeconfigs.NodeConfig{}, duplicatesField, duplicatesOf)
	if err != nil {
		return err
	}
	r := &checkReconciler{log: log, client: mgr.GetClient(), index: index, mismatches: map[string]mismatch{}}
	return builder.ControllerManagedBy(mgr).Named("address-check").
		Watches(&nodeconfigs.NodeConfig{}, handler.EnqueueRequestsFromMapFunc(r.affected)).
		WatchesRawSource(index.source(func(a *address) string { return a.node })).
		WatchesRawSource(index.source((*address).secondNode)).
		Complete(r)
}

func duplicatesOf(config client.Object) []string {
	return config.(*nodeconfigs.NodeConfig).Status.DuplicateAddresses
}

// affected returns the config's node, and the nodes that own the addresses which it reports as duplicates.
func (r *checkReconciler) affected(_ context.Context, config client.Object) (requests []reconcile.Request) {
	for _, node := range append(r.index.nodesOf(duplicatesOf(config)), config.GetName()) {
		requests = append(requests, reconcile.Request{NamespacedName: types.NamespacedName{Name: node}})
	}
	return requests
}

// Reconcile implements [reconcile.Reconciler]. The request names a node.
func (r *checkReconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	if !r.index.ready() {
		return reconcile.Result{RequeueAfter: countDelay}, nil
	}
	config := &nodeconfigs.NodeConfig{}
	if err := r.client.Get(ctx, request.NamespacedName, config); err != nil || config.Status.AddressDigest == "" {
		delete(r.mismatches, request.Name) // The agent has not reported a digest yet.
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	used := r.index.usedOn(config.Name)
	if err := r.announceDuplicates(ctx, config, used); err != nil {
		return reconcile.Result{}, err
	}
	wait, err := r.compare(ctx, config, digestOf(config.Name, used))
	return reconcile.Result{RequeueAfter: wait}, err
}

// compare asks the agent to check once a mismatch has lasted. It returns the time until the next request, or 0.
func (r *checkReconciler) compare(ctx context.Context, config *nodeconfigs.NodeConfig, stored addresscheck.Digest,
) (time.Duration, error) {
	m, known := r.mismatches[config.Name]
	now := time.Now()
	r.began = cmp.Or(r.began, now)
	switch {
	case stored.String() == config.Status.AddressDigest:
		delete(r.mismatches, config.Name)
		return 0, nil
	case !known && now.Sub(r.began) < checkDelay: // A restore of etcd begins a term, and the election took its time.
		m = mismatch{due: now.Add(countDelay)}
	case !known, m.interval > 0 && m.asked != stored:
		m = mismatch{due: now.Add(checkDelay)}
	case !now.Before(m.due):
		request := addresscheck.Request(stored, now)
		err := nodeconfigs.Annotate(ctx, r.client, config, addresscheck.RequestAnnotation, request)
		if err != nil {
			return 0, err
		}
		r.log.Info("Asked an agent to check its addresses, which differ from their objects", "node", config.Name)
		interval := min(max(2*m.interval, time.Minute), maxCheckInterval)
		m = mismatch{due: now.Add(interval), asked: stored, interval: interval}
	}
	r.mismatches[config.Name] = m
	return m.due.Sub(now), nil
}

// announceDuplicates tells a node which of its addresses other devices use. Their agents cannot write to its objects.
func (r *checkReconciler) announceDuplicates(ctx context.Context, config *nodeconfigs.NodeConfig, used []*address,
) error {
	var names []string
	for _, a := range used {
		reporters := &nodeconfigs.List{}
		if err := r.client.List(ctx, reporters, client.MatchingFields{duplicatesField: a.name}); err != nil {
			return err
		}
		if len(reporters.Items) > 0 {
			names = append(names, a.name)
		}
	}
	slices.Sort(names)
	value := strings.Join(names[:min(len(names), addresscheck.MaxDuplicates)], " ")
	if value == config.Annotations[addresscheck.DuplicatesAnnotation] {
		return nil
	}
	return nodeconfigs.Annotate(ctx, r.client, config, addresscheck.DuplicatesAnnotation, value)
}

func digestOf(node string, used []*address) (digest addresscheck.Digest) {
	for _, a := range used {
		if a.node == node {
			digest.Add(a.name, a.claimUID)
		}
		if a.secondNode() == node {
			digest.Add(a.name, a.shared.SecondUser.Claim.UID)
		}
	}
	return digest
}

// nodesOf returns the nodes of the named addresses.
func (l *addressIndex) nodesOf(names []string) (nodes []string) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, name := range names {
		if a := l.byName[name]; a != nil {
			nodes = append(nodes, a.node, a.secondNode())
		}
	}
	return slices.DeleteFunc(nodes, func(node string) bool { return node == "" })
}
