// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package supply

import (
	"context"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/dynamic-resource-allocation/structured"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

const (
	// searchTimeout limits the allocator's search, which a tenant's constraints can make long.
	searchTimeout  = 2 * time.Second
	cachedPrograms = 16
)

// MaxClaims returns the number of claims that can use the device at the same time.
func MaxClaims(d *resourceapi.Device) int {
	if !ptr.Deref(d.AllowMultipleAllocations, false) {
		return 1
	}
	for _, name := range []resourceapi.QualifiedName{scheduling.CapacityLinks, scheduling.CapacityVFs} {
		if capacity, ok := d.Capacity[name]; ok {
			return int(capacity.Value.Value())
		}
	}
	return math.MaxInt
}

// Taken is what the cluster's claims have allocated.
type Taken struct {
	state  structured.AllocatedState
	claims map[structured.DeviceID]int
	// waiting has the holders of each device that no agent has prepared it for.
	waiting map[structured.DeviceID][]Holder
}

// Holder describes a claim that has allocated a device. Network is empty if it names none.
type Holder struct{ Namespace, Class, Network string }

// NewTaken returns the state of a cluster without claims.
func NewTaken() *Taken {
	return &Taken{claims: map[structured.DeviceID]int{}, state: structured.AllocatedState{
		AllocatedDevices: sets.New[structured.DeviceID](), AggregatedCapacity: structured.NewConsumedCapacityCollection(),
	}, waiting: map[structured.DeviceID][]Holder{}}
}

// Add records the devices of a claim.
func (t *Taken) Add(claim *resourceapi.ResourceClaim) {
	for _, r := range ptr.Deref(claim.Status.Allocation, resourceapi.AllocationResult{}).Devices.Results {
		id := structured.MakeDeviceID(r.Driver, r.Pool, r.Device)
		switch {
		case ptr.Deref(r.AdminAccess, false):
			continue
		case r.ShareID == nil:
			t.state.AllocatedDevices.Insert(id)
		default:
			t.state.AggregatedCapacity.Insert(structured.NewDeviceConsumedCapacity(id, r.ConsumedCapacity))
		}
		t.claims[id]++
		isOfDriver := func(d resourceapi.AllocatedDeviceStatus) bool { return d.Driver == r.Driver }
		if !slices.ContainsFunc(claim.Status.Devices, isOfDriver) {
			t.waiting[id] = append(t.waiting[id], holderOf(claim, r))
		}
	}
}

func holderOf(claim *resourceapi.ResourceClaim, r resourceapi.DeviceRequestAllocationResult) Holder {
	h := Holder{Namespace: claim.Namespace}
	base := resourceclaim.BaseRequestRef(r.Request)
	for _, request := range claim.Spec.Devices.Requests {
		if request.Name == r.Request && request.Exactly != nil {
			h.Class = request.Exactly.DeviceClassName
		}
		for _, sub := range request.FirstAvailable {
			if request.Name+"/"+sub.Name == r.Request {
				h.Class = sub.DeviceClassName
			}
		}
	}
	for _, c := range claim.Status.Allocation.Devices.Config {
		applies := len(c.Requests) == 0 || slices.Contains(c.Requests, r.Request) || slices.Contains(c.Requests, base)
		if applies && c.Opaque != nil {
			if named := NetworkIn(c.Opaque, []string{r.Driver}); named != "" {
				h.Network = named
			}
		}
	}
	return h
}

// Fits runs the scheduler's allocator, and reports whether a node's slices have devices for all claims together.
func (t *Taken) Fits(ctx context.Context, node *corev1.Node, published []*resourceapi.ResourceSlice,
	classes scheduling.Classes, claims []*resourceapi.ResourceClaim,
) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	features := structured.Features{
		AdminAccess: true, ConsumableCapacity: true, DeviceBindingAndStatus: true, DeviceTaints: true,
		ListTypeAttributes: true, PartitionableDevices: true, PrioritizedList: true,
	}
	programs := cel.NewCache(cachedPrograms, celFeatures())
	allocator, err := structured.NewAllocator(ctx, features, t.state, classes, published, programs)
	if err != nil {
		return false, err
	}
	results, err := allocator.Allocate(ctx, node, claims)
	return len(results) > 0, err
}

// Stock counts the devices of one node that match a request.
type Stock struct {
	InUse, Tainted, Free int
	// Shared is true if the devices are parents, which are in use when they have no subinterface left.
	Shared bool
	// PFs is true if the devices are PFs that a pool publishes in place of their VFs.
	PFs bool
	// Pools are the configured names of the devices' pools. PoolsOfVFs are those that publish several free VFs.
	Pools, PoolsOfVFs []string
	// Waiting has the claims that hold the devices in use, although no agent has prepared them.
	Waiting []Holder
	// Taint explains the first tainted device.
	Taint advice.Advice
	// Err is the first error of the selector.
	Err error
}

// Matching returns the number of devices.
func (s Stock) Matching() int { return s.InUse + s.Tainted + s.Free }

// Counter counts the devices for one request.
type Counter struct {
	Selector    Selector
	Tolerations []resourceapi.DeviceToleration
	// Nodes has the stock of each node. The key "" is for the devices that belong to no single node.
	Nodes map[string]Stock
}

// Add counts the devices of a slice.
func (c *Counter) Add(ctx context.Context, slice *resourceapi.ResourceSlice, taken *Taken) {
	node := ptr.Deref(slice.Spec.NodeName, "")
	s := c.Nodes[node]
	for i := 0; i < len(slice.Spec.Devices) && s.Err == nil; i++ {
		d := &slice.Spec.Devices[i]
		var matches bool
		matches, s.Err = c.Selector.Matches(ctx, slice, d)
		if !matches {
			continue
		}
		_, s.Shared = d.Capacity[scheduling.CapacityLinks]
		_, isPF := d.Capacity[scheduling.CapacityVFs]
		s.PFs = s.PFs || isPF
		pool := Attribute(d, "pool")
		s.Pools = withName(s.Pools, pool)
		id := structured.MakeDeviceID(slice.Spec.Driver, slice.Spec.Pool.Name, d.Name)
		switch taint, tainted := TaintTrouble(d, c.Tolerations); {
		case taken.claims[id] >= MaxClaims(d):
			s.InUse = s.InUse + 1
			s.Waiting = append(s.Waiting, taken.waiting[id]...)
		case tainted:
			s.Tainted = s.Tainted + 1
			if s.Taint.IsEmpty() {
				s.Taint = taint
			}
		default:
			s.Free++
			if s.Free > 1 && !isPF && Attribute(d, "pfName") != "" {
				s.PoolsOfVFs = withName(s.PoolsOfVFs, pool)
			}
		}
	}
	c.Nodes[node] = s
}

func withName(names []string, name string) []string {
	if name == "" || slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}
