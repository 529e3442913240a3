// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/structured"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/pkg/problem"
)

// This file allocates shares of macvlan, ipvlan and bridge parents for pods that bypass the scheduler.
//
// It never allocates an exclusive device, which the scheduler could give to another claim at the same time. For a
// share, such a race only exceeds the parent's capacity, which the agent enforces.

const (
	// sliceNodeField is the index of ResourceSlices that a [parentAllocator] needs. [nodeOfSlice] computes it.
	sliceNodeField = "spec.nodeName"
	// parentSearchTimeout limits the work that a tenant's selectors and constraints can cause.
	parentSearchTimeout = 2 * time.Second
	cachedPrograms      = 64
)

// nodeOfSlice returns the node of a ResourceSlice.
func nodeOfSlice(slice client.Object) []string {
	return []string{ptr.Deref(slice.(*resourceapi.ResourceSlice).Spec.NodeName, "")}
}

// stripSlice is a cache transform that keeps only the parents. It recognizes them by their shape, because clusters can
// rename the driver.
func stripSlice(object any) (any, error) {
	slice, ok := object.(*resourceapi.ResourceSlice)
	if !ok {
		return object, nil
	}
	stripped := &resourceapi.ResourceSlice{
		ObjectMeta: metav1.ObjectMeta{Name: slice.Name, ResourceVersion: slice.ResourceVersion},
		Spec: resourceapi.ResourceSliceSpec{
			Driver: slice.Spec.Driver, Pool: slice.Spec.Pool, NodeName: slice.Spec.NodeName,
		},
	}
	for _, d := range slice.Spec.Devices {
		_, hasLinks := d.Capacity["links"]
		_, hasManager := d.Attributes["deviceManager"]
		if hasLinks && hasManager && ptr.Deref(d.AllowMultipleAllocations, false) {
			stripped.Spec.Devices = append(stripped.Spec.Devices, d)
		}
	}
	return stripped, nil
}

// parentAllocator runs the scheduler's algorithm on the parents of one node.
type parentAllocator struct {
	objects  client.Reader
	programs *cel.Cache
}

// newParentAllocator returns an allocator that reads DeviceClasses, and ResourceSlices that have passed [stripSlice].
func newParentAllocator(objects client.Reader) parentAllocator {
	return parentAllocator{objects, cel.NewCache(cachedPrograms, cel.Features{EnableConsumableCapacity: true})}
}

// CanServe reports whether the node has parents for all claims, even if they are full or unhealthy at the moment.
func (a parentAllocator) CanServe(ctx context.Context, node string, claims []*resourceapi.ResourceClaim) bool {
	_, err := a.search(ctx, node, claims, structured.Features{}, structured.NewConsumedCapacityCollection(), nil)
	return err == nil
}

// Allocate returns an allocation for each claim. others are all allocated claims of the node.
func (a parentAllocator) Allocate(
	ctx context.Context, node string, claims []*resourceapi.ResourceClaim, others []resourceapi.ResourceClaim,
	rules []resourceapi.DeviceTaintRule,
) ([]resourceapi.AllocationResult, error) {
	used := structured.NewConsumedCapacityCollection()
	for i := range others {
		for _, r := range others[i].Status.Allocation.Devices.Results {
			if !ptr.Deref(r.AdminAccess, false) { // The scheduler does not count such a share either.
				id := structured.MakeDeviceID(r.Driver, r.Pool, r.Device)
				used.Insert(structured.NewDeviceConsumedCapacity(id, r.ConsumedCapacity))
			}
		}
	}
	return a.search(ctx, node, claims, structured.Features{DeviceTaints: true}, used, rules)
}

func (a parentAllocator) search(
	ctx context.Context, node string, claims []*resourceapi.ResourceClaim, features structured.Features,
	used structured.ConsumedCapacityCollection, rules []resourceapi.DeviceTaintRule,
) ([]resourceapi.AllocationResult, error) {
	published := &resourceapi.ResourceSliceList{}
	classes := &resourceapi.DeviceClassList{}
	err := errors.Join(a.objects.List(ctx, published, client.MatchingFields{sliceNodeField: node}),
		a.objects.List(ctx, classes, client.UnsafeDisableDeepCopy))
	if err != nil {
		return nil, err
	}
	for i := range published.Items {
		scheduling.ApplyTaints(&published.Items[i].Spec, rules)
	}
	ctx, cancel := context.WithTimeout(ctx, parentSearchTimeout)
	defer cancel()
	features.ConsumableCapacity = true
	allocator, err := structured.NewAllocator(ctx, features, structured.AllocatedState{AggregatedCapacity: used},
		scheduling.Classes(pointers(classes.Items)), pointers(published.Items), a.programs)
	if err != nil {
		return nil, err
	}
	results, err := allocator.Allocate(ctx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: node}}, claims)
	if err == nil && len(results) == 0 {
		err = problem.Errorf("the node has no matching parent that is healthy and has a free link").
			Fix("check it with kubectl ndev, look for a DeviceTaintRule, or raise links in the NodeConfig")
	}
	return results, err
}

func pointers[T any](items []T) []*T {
	all := make([]*T, len(items))
	for i := range items {
		all[i] = &items[i]
	}
	return all
}
