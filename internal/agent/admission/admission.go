// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package admission turns a ResourceClaim into a checked request: which pod gets which devices, with which parameters,
// and whether the claim may ask for them. It changes nothing on the node.
//
// [Checker.Admit] runs all checks in order. Package consumers holds the checks that need the pod's spec.
package admission

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"github.com/cilium/statedb"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/internal/agent/allocation/executor"
	"github.com/cilium/networkdriver/internal/agent/dra/claiminfo"
	"github.com/cilium/networkdriver/internal/agent/dra/pools"
	"github.com/cilium/networkdriver/internal/util/stage"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Params are the dependencies of a [Checker].
type Params struct {
	Logger      *slog.Logger
	DB          *statedb.DB
	Devices     statedb.Table[*tables.DRADevice]
	Allocations statedb.Table[*tables.DRAAllocation]
	Node        Node
	// DriverName is the name under which the driver publishes devices.
	DriverName string
	// NodeName is the first part of the names of this node's pools.
	NodeName string
	// Sandboxes are those that run on the node.
	Sandboxes Sandboxes
	// Networks, Pools and Classes say what claims may ask for, and what it means.
	Networks Networks
	Pools    Pools
	Classes  Classes
	// Permit says why the pod of a row that is to be made must not have its device. It may be nil.
	Permit func(context.Context, *tables.DRAAllocation) error
	// Events may be nil.
	Events Events
	// Unhooked says that no hook is to look at containers before they start: nothing sees then that the node of an IOMMU group, which a
	// container is given by the group's number, is another device's by now.
	Unhooked bool
	// RDMAMode says whether the node's network namespaces share RDMA devices. It is asked for claims of a NIC's RDMA device alone.
	RDMAMode func() (string, error)
	// SharedRDMA says that the administrator has them given to pods also where they are shared.
	SharedRDMA bool
	// HolderPatience bounds [Preparer.AwaitDevices]; 0 means 10 seconds.
	HolderPatience time.Duration
}

// Node answers questions that need the kernel. [executor.Executor] implements it.
type Node interface {
	// Validate returns an error if the device does not support the configuration.
	Validate(dev types.Device, config types.DeviceConfig) error
	// Alive reports whether the sandbox has a network namespace that devices can be attached to.
	Alive(s executor.Sandbox) bool
}

// Checker checks claims. It is safe for concurrent use.
type Checker struct {
	Params
	reserved reservations
}

// New returns a Checker.
func New(p Params) *Checker {
	p.HolderPatience = cmp.Or(p.HolderPatience, defaultHolderPatience)
	return &Checker{Params: p}
}

// Request is a claim that has passed all checks.
type Request struct {
	// Plan is what the executor has to do. It is nil if the claim is already prepared.
	Plan *executor.Plan
	// Result is the answer to kubelet once the plan has succeeded.
	Result Result
	// Done ends the reservation that keeps concurrent calls from taking the same devices and interface names. Call it
	// after the plan has succeeded or failed.
	Done func()
}

// Result is the answer to Prepare.
type Result struct {
	Devices []PreparedDevice
}

// PreparedDevice is one prepared device in the terms of the claim's allocation.
type PreparedDevice struct {
	// Request is the request, or request/subrequest, that the device satisfies.
	Request string
	// Pool is the pool's published name, with the node.
	Pool string
	// Device is the device's name, and ShareID the ID of the share of it; empty for a whole device.
	Device  string
	ShareID kubetypes.UID
}

// permanentError is an error that trying again does not cure: somebody has to change something.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// IsPermanent says whether the claim, its class or its consumer has to be changed before Prepare can succeed.
func IsPermanent(err error) bool {
	var p permanentError
	return errors.As(err, &p)
}

// wanted is one device that a claim is to have.
type wanted struct {
	request   string
	ordinal   int32  // of the device among those of the request, without subrequest
	pool      string // as configured
	published string // the device's name in ResourceSlices
	share     kubetypes.UID
	name      string // on the node
	config    types.DeviceConfig
	asked     Asked                 // of the claim and its class, of which config is made
	row       *tables.DRAAllocation // of an earlier call for this claim and pod, or nil
	entry     *tables.DRADevice     // of the inventory; nil if the row needs nothing more
	device    types.Device          // to set up; nil if the row needs nothing more
	manager   types.DeviceManagerType
}

// Admit checks everything about the claim, given the rows that it already has. The caller holds the claim's lock.
func (c *Checker) Admit(ctx context.Context, claim *resourceapi.ResourceClaim, rows []*tables.DRAAllocation,
) (Request, error) {
	ref := claiminfo.Ref(claim)
	if err := c.checkReservation(claim, rows); err != nil {
		return Request{}, stage.In("claim", err)
	}
	pod, err := c.ChoosePod(claim, rows)
	if err != nil {
		return Request{}, stage.In("claim", err)
	}
	devices, err := c.wantedDevices(claim)
	if err != nil {
		return Request{}, stage.In("parameters", err)
	}
	stale := matchRows(rows, pod, devices)
	if err := c.checkMisdirected(claim, pod, devices); err != nil {
		return Request{}, stage.In("parameters", err)
	}
	if err := c.resolveNetworks(ctx, claim, devices); err != nil {
		return Request{}, stage.In("network", err)
	}
	stale = append(stale, splitChanged(devices)...)
	if len(stale) == 0 && !slices.ContainsFunc(devices, func(w *wanted) bool { return w.row == nil || w.row.Releasing || needsSetup(w.row) }) {
		return Request{Result: c.resultOf(devices), Done: func() {}}, nil
	}

	// Reserve first and look at the tables then: whoever had a reservation until now has left its rows there.
	release, err := c.reserve(ref, pod, devices)
	if err != nil {
		return Request{}, stage.In("device", err)
	}
	plan, err := c.plan(ctx, claim, pod, devices, stale)
	if err != nil {
		release()
		return Request{}, err
	}
	return Request{Plan: plan, Result: c.resultOf(devices), Done: release}, nil
}

// plan checks the reserved devices and returns what to release, keep and set up.
func (c *Checker) plan(ctx context.Context, claim *resourceapi.ResourceClaim,
	pod resourceapi.ResourceClaimConsumerReference, devices []*wanted, stale []*tables.DRAAllocation,
) (*executor.Plan, error) {
	ref := claiminfo.Ref(claim)
	if err := c.check(ref, pod, devices); err != nil {
		return nil, stage.In("device", err)
	}
	if err := c.checkStale(pod, stale); err != nil {
		return nil, stage.In("device", err)
	}
	plan := &executor.Plan{Claim: ref, Stale: stale}
	for _, w := range devices {
		if w.device == nil {
			plan.Keep = append(plan.Keep, w.row)
			continue
		}
		row := newRow(ref, pod, w)
		if w.row == nil && c.Permit != nil {
			if err := c.Permit(ctx, row); err != nil {
				return nil, stage.In("claim", fmt.Errorf("request %q: %w", w.request, err))
			}
		}
		var err error
		if row.PodClaim, err = c.podClaimOf(ctx, claim, w); err != nil {
			return nil, err
		}
		plan.SetUp = append(plan.SetUp, row)
	}
	return plan, nil
}

// wantedDevices checks and returns what the claim asks of this driver and node.
func (c *Checker) wantedDevices(claim *resourceapi.ResourceClaim) ([]*wanted, error) {
	results := claiminfo.Results(claim, c.DriverName)
	if len(results) == 0 {
		return nil, permanentError{fmt.Errorf("the claim has no device of driver %s", c.DriverName)}
	}
	var devices []*wanted
	ordinals := map[string]int32{}
	for _, result := range results {
		pool, ours := pools.Configured(c.NodeName, result.Pool)
		switch {
		case !ours:
			return nil, permanentError{fmt.Errorf("request %q: device %s is in pool %s, which is not a pool of this node, %s",
				result.Request, result.Device, result.Pool, c.NodeName)}
		case ptr.Deref(result.AdminAccess, false):
			// Such a device may be another pod's; setting it up would break that pod.
			return nil, permanentError{fmt.Errorf("request %q: adminAccess to device %s is not supported: a network device is given to one pod or not at all",
				result.Request, result.Device)}
		}
		request := resourceclaim.BaseRequestRef(result.Request)
		devices = append(devices, &wanted{request: result.Request, ordinal: ordinals[request], pool: pool,
			published: result.Device, share: ptr.Deref(result.ShareID, ""), name: claiminfo.DeviceName(result)})
		ordinals[request]++
	}
	configs, err := ResolveConfigs(claim, c.DriverName)
	if err != nil {
		return nil, err
	}
	for i, config := range configs {
		devices[i].config, devices[i].asked = config.DeviceConfig, config
	}
	return devices, nil
}

// matchRows gives every wanted device its row if it is among the claim's. What it returns are the rows that the pod
// does not want: from a pod that had the claim before, or from an earlier allocation.
func matchRows(rows []*tables.DRAAllocation, pod resourceapi.ResourceClaimConsumerReference, devices []*wanted) (stale []*tables.DRAAllocation) {
	for _, row := range rows {
		i := slices.IndexFunc(devices, func(w *wanted) bool {
			return row.PodUID == pod.UID && row.Pool == w.pool && row.DeviceName == w.name
		})
		if i < 0 {
			stale = append(stale, row)
			continue
		}
		devices[i].row = row
	}
	return stale
}

// needsSetup is true for a row of a device that could not be freed or attached: Setup brings it into shape again.
func needsSetup(row *tables.DRAAllocation) bool {
	return (row.Error != "" || row.Releasing) && row.Attachment == nil
}

// splitChanged returns the prepared devices whose configuration differs from the one requested now, for example because
// a network changed, and those whose driver is being rebound. The caller releases them with the configuration that they
// were prepared with.
func splitChanged(devices []*wanted) (changed []*tables.DRAAllocation) {
	for _, w := range devices {
		if w.row != nil && w.row.Releasing && (w.row.Spent != 0 || !reflect.DeepEqual(w.row.Config, w.config)) {
			changed = append(changed, w.row)
			w.row = nil
		}
	}
	return changed
}

// newRow is the row that the device is to have, with the device as it is before it is set up.
func newRow(claim tables.ClaimRef, pod resourceapi.ResourceClaimConsumerReference, w *wanted) *tables.DRAAllocation {
	return &tables.DRAAllocation{
		DeviceName:     w.name,
		ShareID:        w.share,
		Manager:        w.manager,
		PreparedDevice: w.device,
		Pool:           w.pool,
		PodUID:         pod.UID,
		ClaimUID:       claim.UID,
		Config:         w.config,
		ClaimNamespace: claim.Namespace,
		ClaimName:      claim.Name,
		PodName:        pod.Name,
		Request:        w.request,
	}
}

// podClaimOf is what the pod calls the device's claim, as far as that can be told: one that was made from a template says so, and the
// device class of one that the scheduler made says which extended resource the pod asked for. It is for programs that open a device
// themselves.
func (c *Checker) podClaimOf(ctx context.Context, claim *resourceapi.ResourceClaim, w *wanted) (string, error) {
	switch {
	case w.config.Driver == "" && !w.config.RDMA:
		return "", nil
	case claim.Annotations[resourceapi.ExtendedResourceClaimAnnotation] != "true":
		return claim.Annotations[resourceapi.PodResourceClaimAnnotation], nil
	}
	for _, request := range claim.Spec.Devices.Requests {
		if request.Name != resourceclaim.BaseRequestRef(w.request) || request.Exactly == nil {
			continue
		}
		class, err := c.Classes.GetClass(ctx, request.Exactly.DeviceClassName)
		if err != nil {
			return "", fmt.Errorf("request %q: %w", w.request, err)
		}
		return ptr.Deref(class.Spec.ExtendedResourceName, resourceapi.ResourceDeviceClassPrefix+class.Name), nil
	}
	return "", nil
}

func (c *Checker) resultOf(devices []*wanted) Result {
	var result Result
	for _, w := range devices {
		result.Devices = append(result.Devices, PreparedDevice{
			Request: w.request, Pool: pools.Name(c.NodeName, w.pool), Device: w.published, ShareID: w.share,
		})
	}
	return result
}
