// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policy

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cilium/hive/cell"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
)

// crdState says whether the cluster can have MultiNetworkPolicies.
type crdState int32

const (
	crdUnknown crdState = iota
	crdAbsent
	crdServed
)

// crdWatch follows the CRD of MultiNetworkPolicy, so that a cluster without it needs no other request.
type crdWatch struct {
	state atomic.Int32
	stop  func()
}

func watchCRD(log *slog.Logger, api dynamic.Interface, changed func()) *crdWatch {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	w := &crdWatch{stop: func() { cancel(); running.Wait() }}
	resource := schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"}
	crds := api.Resource(resource)
	follower := client.Follower[*unstructured.Unstructured]{
		Logger: log, What: "the CRD of MultiNetworkPolicy", Resource: resource.GroupResource(),
		Name: netpolicy.Resource.GroupResource().String(),
		ListWatcher: client.ListWatcher{
			List:  func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return crds.List(ctx, o) },
			Watch: crds.Watch,
		},
		Changed: func(crd *unstructured.Unstructured) {
			if state := int32(stateOf(crd)); w.state.Swap(state) != state {
				changed()
			}
		},
	}
	health, _ := cell.NewSimpleHealth() // The claims of waiting pods report a failure.
	running.Go(panics.Guard(func() { _ = follower.Run(ctx, health) }))
	return w
}

func stateOf(crd *unstructured.Unstructured) crdState {
	has := func(parent, list string, test func(map[string]any) bool) bool {
		field, _, _ := unstructured.NestedFieldNoCopy(crd.Object, parent, list)
		items, _ := field.([]any)
		return slices.ContainsFunc(items, func(item any) bool { fields, _ := item.(map[string]any); return test(fields) })
	}
	isServed := func(v map[string]any) bool { return v["name"] == netpolicy.Resource.Version && v["served"] == true }
	isEstablished := func(c map[string]any) bool { return c["type"] == "Established" && c["status"] == "True" }
	if crd != nil && has("spec", "versions", isServed) && has("status", "conditions", isEstablished) {
		return crdServed
	}
	return crdAbsent
}
