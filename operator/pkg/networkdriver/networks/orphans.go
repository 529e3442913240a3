// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/gonenode"
)

// stripNode is a cache transform that keeps only the Node fields that networks, prefixes and ranges read.
func stripNode(obj any) (any, error) {
	node, ok := obj.(*corev1.Node)
	if !ok {
		return obj, nil
	}
	return &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{
			Name: node.Name, UID: node.UID, ResourceVersion: node.ResourceVersion, Labels: node.Labels,
		},
		Spec:   corev1.NodeSpec{Taints: node.Spec.Taints, PodCIDRs: node.Spec.PodCIDRs},
		Status: corev1.NodeStatus{Addresses: node.Status.Addresses},
	}, nil
}

// orphanReconciler releases the addresses of nodes that have been gone for the grace period.
type orphanReconciler struct {
	log    *slog.Logger
	client client.Client
	index  *addressIndex
	// live reads from the API server, bypassing the cache.
	live client.Reader
	// after is the grace period. It lets a Node that was deleted by mistake register again, and lets the kubelet of a
	// Node that was deleted on purpose terminate its pods.
	after time.Duration

	mu sync.Mutex // guards since
	// since maps a node to the time when it was first seen to be gone.
	since map[string]time.Time
}

// Reconcile implements [reconcile.Reconciler]. The request names a node.
func (r *orphanReconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	if !r.index.ready() {
		return reconcile.Result{RequeueAfter: countDelay}, nil
	}
	used := r.index.usedOn(request.Name)
	why, err := gonenode.Why(ctx, r.client, request.Name)
	if err != nil {
		return reconcile.Result{}, err
	}
	if why == "" || len(used) == 0 {
		r.seen(request.Name, false)
		return reconcile.Result{}, nil
	}
	if left := r.after - time.Since(r.seen(request.Name, true)); left > 0 {
		return reconcile.Result{RequeueAfter: left}, nil
	}
	// Confirm with the API server, because the cache may be stale and a release cannot be undone.
	why, err = gonenode.Why(ctx, r.live, request.Name)
	if err != nil || why == "" {
		r.seen(request.Name, false)
		return reconcile.Result{}, err
	}
	var errs []error
	for _, a := range used {
		if r.index.mayHaveMigrated(a) {
			errs = append(errs, a.leaveToGuest(ctx, r.client))
			continue
		}
		if err := a.release(ctx, r.client, request.Name); err != nil {
			errs = append(errs, fmt.Errorf("release address %s of network %s: %w", a.addr, a.network, err))
			continue
		}
		r.log.Info("Released an address of a deleted or out-of-service node", "network", a.network, "address", a.addr,
			"node", request.Name, "reason", why, "claim", a.namespace+"/"+a.claim)
	}
	return reconcile.Result{}, errors.Join(errs...)
}

// seen records whether the node is gone, and returns the time since which the node has been gone.
func (r *orphanReconciler) seen(node string, gone bool) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !gone {
		delete(r.since, node)
		return time.Time{}
	}
	if _, ok := r.since[node]; !ok {
		r.since[node] = time.Now()
	}
	return r.since[node]
}
