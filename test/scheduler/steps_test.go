// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/structured"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

const (
	// maxSteps allows a search that grows with the square of a PF's VFs, as that of a bond does.
	maxSteps = 5000
	// deadline ends a search whose allocator does not count its steps.
	deadline = time.Minute
)

// No claim that we produce or recommend makes the scheduler try many combinations on a node that cannot serve it.
func TestSearchesAreShort(t *testing.T) {
	all := ours(t)
	require.Greater(t, len(all), 30)
	for _, r := range append(all, onRails("eight rails", rails(8, 8, v2alpha1.PublishPFs), false)) {
		t.Run(r.name, func(t *testing.T) {
			_, fits := r.search(t, r.slices("node", ""))
			require.True(t, fits, "The imagined node lacks something: %+v", r.pools)
			broken, steps := r.worstFault(t)
			require.LessOrEqual(t, steps, int64(maxSteps), "without %s", broken)
		})
	}
}

// The test above finds the recipes that are known to stall the scheduler.
func TestLongSearchesAreFound(t *testing.T) {
	pairs := onRails("each GPU before its NIC", rails(8, 0, ""), false)
	for _, r := range ours(t) {
		if r.name == "gpu-pairs.yaml/gpu-pairs" {
			pairs = r
		}
	}
	requests := pairs.claims[0].Requests
	require.Len(t, requests, 2*gpus)
	pairs.claims[0].Requests = slices.Concat(requests[gpus:], requests[:gpus])
	for _, r := range []recipe{
		pairs, onRails("eight rails", rails(8, 8, ""), false), onRails("four limits", rails(4, manyVFs, ""), true),
	} {
		_, steps := r.worstFault(t)
		require.Greater(t, steps, int64(maxSteps), r.name)
	}
}

// slices returns the slices of a node on which the named port or "gpu", if any, has failed.
func (r recipe) slices(node, broken string) []*resourceapi.ResourceSlice {
	working := gpus
	if broken == "gpu" {
		working--
	}
	return append(slicesOf(node, r.pools, broken), gpuSlice(node, working), cpuSlice(node))
}

// worstFault returns the port or GPU without which the allocator takes the most steps to give up a node. It returns ""
// if no single fault makes the node unsuitable.
func (r recipe) worstFault(tb testing.TB) (broken string, most int64) {
	faults := []string{"gpu"}
	for _, p := range r.pools {
		for _, port := range p.ports {
			faults = append(faults, p.PoolName+"/"+port)
		}
	}
	for _, fault := range slices.Backward(faults) {
		if steps, fits := r.search(tb, r.slices("node", fault)); !fits && steps >= most {
			broken = fault
			most = steps
			if most > maxSteps {
				break
			}
		}
	}
	return broken, most
}

// allClaims returns the claims with the API server's defaults, and the one that the scheduler creates for limits.
func (r recipe) allClaims() (claims []*resourceapi.ResourceClaim) {
	var limits resourceapi.DeviceClaim
	for i, name := range slices.Sorted(maps.Keys(r.limits)) {
		limits.Requests = append(limits.Requests, resourceapi.DeviceRequest{
			Name: fmt.Sprint("limit", i), Exactly: &resourceapi.ExactDeviceRequest{
				DeviceClassName: r.classes.ForResource(string(name)).Name, Count: new(r.limits[name]).Value(),
			},
		})
	}
	for _, devices := range append(slices.Clone(r.claims), limits) {
		if len(devices.Requests) == 0 {
			continue
		}
		claim := &resourceapi.ResourceClaim{Spec: resourceapi.ResourceClaimSpec{Devices: *devices.DeepCopy()}}
		for _, request := range claim.Spec.Devices.Requests {
			if e := request.Exactly; e != nil && e.AllocationMode != resourceapi.DeviceAllocationModeAll {
				e.AllocationMode = resourceapi.DeviceAllocationModeExactCount
				e.Count = cmp.Or(e.Count, 1)
			}
			for i := range request.FirstAvailable {
				e := &request.FirstAvailable[i]
				e.AllocationMode = resourceapi.DeviceAllocationModeExactCount
				e.Count = cmp.Or(e.Count, 1)
			}
		}
		claims = append(claims, claim)
	}
	return claims
}

// search runs the scheduler's allocator on one node, and stops it soon after maxSteps.
func (r recipe) search(tb testing.TB, published []*resourceapi.ResourceSlice) (steps int64, fits bool) {
	ctx, cancel := context.WithTimeout(tb.Context(), deadline)
	defer cancel()
	features := structured.Features{ConsumableCapacity: true, DeviceTaints: true, PrioritizedList: true}
	allocator, err := structured.NewAllocator(ctx, features,
		structured.AllocatedState{AggregatedCapacity: structured.NewConsumedCapacityCollection()}, r.classes, published, programs)
	require.NoError(tb, err)
	// The type of the statistics is internal to the allocator's module.
	stats := reflect.ValueOf(allocator).MethodByName("GetStats")
	require.True(tb, stats.IsValid(), "The allocator no longer has GetStats.")
	count := func() int64 { return stats.Call(nil)[0].FieldByName("NumAllocateOneInvocations").Int() }
	go func() {
		for ctx.Err() == nil && count() <= maxSteps {
			time.Sleep(time.Millisecond)
		}
		cancel()
	}()
	results, err := allocator.Allocate(ctx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "node"}}, r.allClaims())
	steps = count()
	if steps <= maxSteps {
		require.NoError(tb, err)
	}
	return steps, len(results) > 0
}

var programs = cel.NewCache(100, cel.Features{EnableConsumableCapacity: true})

// isSelectedBy reports whether the class selects a device of the pool.
func (p pool) isSelectedBy(class *resourceapi.DeviceClass) bool {
	p.vfs = min(p.vfs, 1)
	slice := slicesOf("node", []pool{p}, "")[0]
	return !slices.ContainsFunc(class.Spec.Selectors, func(s resourceapi.DeviceSelector) bool {
		matches, _, _ := programs.GetOrCompile(s.CEL.Expression).DeviceMatches(context.Background(),
			cel.Device{Driver: driver, Attributes: slice.Spec.Devices[0].Attributes})
		return !matches
	})
}
