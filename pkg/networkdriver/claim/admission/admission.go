// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/required"
)

// Params are the dependencies of a [Checker].
type Params struct {
	Logger      *slog.Logger
	DB          *statedb.DB
	Devices     statedb.Table[*tables.DRADevice]
	Allocations statedb.Table[*tables.DRAAllocation]
	// Faults lists the unhealthy devices.
	Faults statedb.Table[*tables.DeviceHealth]
	// Reservations has the VFs that no other claim's share may get.
	Reservations *pools.Reservations
	Node         Node
	// DriverName is the name under which the driver publishes devices.
	DriverName string
	// NodeName is the prefix of the names of this node's pools.
	NodeName string
	// BootID is that of the running kernel.
	BootID string
	// Sandboxes lists the pod sandboxes on the node.
	Sandboxes Sandboxes
	// Networks, Pools and Classes define what claims may request.
	Networks Networks
	Pools    Pools
	Classes  Classes
	Events   Events
	// Permit returns an error if the pod must not get the device that is about to be prepared.
	Permit           func(context.Context, *tables.DRAAllocation) error
	VirtualMachineOf VirtualMachineOf
	ChoicesOf        ChoicesOf
	// Unhooked is true if the gate hook is disabled. A container gets a VFIO device file by IOMMU group number, and
	// only the hook can detect that the number now belongs to another device.
	Unhooked bool
	// RDMAMode returns whether RDMA devices are shared by all network namespaces or exclusive to one. It is called only
	// for claims that request a NIC's RDMA device.
	RDMAMode func() (string, error)
	// SharedRDMA is the flag --allow-shared-rdma.
	SharedRDMA bool
	// Pool returns a pool's configuration, and Wishes the node's wishes.
	Pool   func(name string) v2alpha1.CiliumNetworkDriverDevicePoolConfig
	Wishes func() *wishes.Merged
	// KnowsCluster reports whether the agent can keep the cluster reachable in a pod with a preferred route.
	KnowsCluster func() bool
	// HolderTimeout is the timeout of [Checker.AwaitDevices]. The default is 10 seconds.
	HolderTimeout time.Duration
}

// Node answers questions that need the kernel. The executor implements it.
type Node interface {
	// Validate returns an error if the device does not support the configuration.
	Validate(dev types.Device, config types.DeviceConfig) error
	// Alive reports whether the sandbox has a network namespace that devices can be attached to.
	Alive(s types.Sandbox) bool
}

// Checker checks claims. It is safe for concurrent use.
type Checker struct {
	Params
	reserved reservations
	macs     macReservations
	failed   failedVFs
}

// New returns a Checker. It panics if a dependency is missing.
func New(p Params) *Checker {
	required.Fields(p)
	p.HolderTimeout = cmp.Or(p.HolderTimeout, defaultHolderTimeout)
	return &Checker{Params: p}
}

// Request is a claim that has passed all checks.
type Request struct {
	// Plan is what the executor has to do. Plan is nil if the claim is already prepared.
	Plan *tables.Plan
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
	// Pool is the pool's published name, which includes the node name.
	Pool string
	// Device is the device's name. ShareID identifies the share, and is empty if the device is not shared.
	Device  string
	ShareID kubetypes.UID
}

// permanentError is an error that a retry cannot fix. A user has to change something.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// IsPermanent reports whether the claim, its class or its consumer must change before Prepare can succeed.
func IsPermanent(err error) bool {
	var p permanentError
	return errors.As(err, &p)
}

// wanted is one device that is allocated to the claim.
type wanted struct {
	request   string
	ordinal   int32  // the device's index within its request, ignoring subrequests
	pool      string // the configured pool whose rules apply
	heldPool  string // the pool's name in the allocation, without the node
	published string // the device's name in ResourceSlices
	share     kubetypes.UID
	name      string // the device's name on the node; for a share of a PF, it is that of the VF once that is known
	pfShare   bool   // published is a PF, of which the agent chooses a VF
	position  v2alpha1.AddressReservation
	recorded  claiminfo.RecordedVF
	config    types.DeviceConfig
	asked     Asked                 // the parameters from the claim and its class; config is built from them
	choice    podaddress.Choice     // what the pod's annotations add to them
	wish      *v2alpha1.Wish        // that of the network, or nil
	row       *tables.DRAAllocation // the state from an earlier Prepare for this claim and pod, or nil
	entry     *tables.DRADevice     // the inventory entry; nil if the device is already set up
	device    types.Device          // the device to set up; nil if it is already set up
	manager   types.DeviceManagerType
}

// current returns the device to set up, or the prepared one. Call it after the devices have been reserved.
func (w *wanted) current() types.Device {
	if w.device == nil {
		return w.row.PreparedDevice
	}
	return w.device
}

// Admit runs all checks on the claim. rows are the claim's prepared devices. The caller holds the claim's lock.
func (c *Checker) Admit(ctx context.Context, claim *resourceapi.ResourceClaim, rows []*tables.DRAAllocation,
) (Request, error) {
	ref := claiminfo.Ref(claim)
	if err := c.checkReservation(claim, rows); err != nil {
		return Request{}, problem.InStage("claim", err)
	}
	pod, err := c.ChoosePod(claim, rows)
	if err != nil {
		return Request{}, problem.InStage("claim", err)
	}
	devices, err := c.wantedDevices(claim)
	if err != nil {
		return Request{}, problem.InStage("parameters", err)
	}
	stale := matchRows(rows, pod, devices)
	if err := c.checkMisdirected(claim, pod, devices); err != nil {
		return Request{}, problem.InStage("parameters", err)
	}
	if err := c.readChoices(ctx, ref, pod, devices, stale); err != nil {
		return Request{}, problem.InStage("parameters", err)
	}
	if err := c.resolveNetworks(ctx, claim, devices); err != nil {
		return Request{}, problem.InStage("network", err)
	}
	numberInterfaces(claim, devices)
	stale = append(stale, splitChanged(devices)...)
	needsWork := func(w *wanted) bool { return w.row == nil || w.row.State.Releasing() || w.row.NeedsSetup() }
	if len(stale) == 0 && !slices.ContainsFunc(devices, needsWork) {
		return Request{Result: c.resultOf(devices), Done: func() {}}, nil
	}

	// Reserve the devices before reading the tables. Any call that held the reservation earlier has by now written its
	// devices to the tables.
	releaseVFs, err := c.chooseVFs(ref, pod, devices)
	if err != nil {
		return Request{}, problem.InStage("device", err)
	}
	releaseOthers, err := c.reserve(ref, pod, devices)
	if err != nil {
		releaseVFs()
		return Request{}, problem.InStage("device", err)
	}
	release := func() { releaseOthers(); releaseVFs() }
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
) (*tables.Plan, error) {
	ref := claiminfo.Ref(claim)
	if err := c.check(ref, pod, devices); err != nil {
		return nil, problem.InStage("device", err)
	}
	if err := c.checkStale(pod, stale); err != nil {
		return nil, problem.InStage("device", err)
	}
	if err := c.checkGrants(ctx, devices); err != nil {
		return nil, problem.InStage("parameters", err)
	}
	if err := c.checkVLANs(ctx, claim.Namespace, devices); err != nil {
		return nil, problem.InStage("network", err)
	}
	plan := &tables.Plan{Claim: ref, Stale: stale}
	for _, w := range devices {
		if w.device == nil {
			plan.Keep = append(plan.Keep, w.row)
			continue
		}
		row := newRow(ref, pod, w)
		if w.row == nil {
			if err := c.admitVirtualMachine(ctx, pod, w, row); err != nil {
				return nil, problem.InStage("network", fmt.Errorf("request %q: %w", w.request, err))
			}
		}
		row.Config = row.ConfigWithInterfaceID()
		if w.row == nil {
			if err := c.Permit(ctx, row); err != nil {
				return nil, problem.InStage("claim", fmt.Errorf("request %q: %w", w.request, err))
			}
		}
		var err error
		row.PodClaim, err = c.podClaimOf(ctx, claim, w)
		if err != nil {
			return nil, err
		}
		plan.SetUp = append(plan.SetUp, row)
	}
	return plan, nil
}

// wantedDevices validates and returns the claim's devices of this driver and node, with their parameters.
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
			// The device may belong to another pod, and setting it up would break that pod.
			return nil, permanentError{fmt.Errorf("request %q: adminAccess to device %s is not supported: a network device is given to one pod or not at all",
				result.Request, result.Device)}
		}
		request := resourceclaim.BaseRequestRef(result.Request)
		devices = append(devices, &wanted{request: result.Request, ordinal: ordinals[request],
			pool: c.governingOf(c.DB.ReadTxn(), claim, pool, result), heldPool: pool,
			published: result.Device, share: ptr.Deref(result.ShareID, ""), name: claiminfo.DeviceName(result),
			pfShare: pools.IsPFShare(result), recorded: claiminfo.RecordedVFOf(claim, result)})
		ordinals[request]++
	}
	configs, err := ResolveConfigs(claim, c.DriverName)
	if err != nil {
		return nil, err
	}
	for i, config := range configs {
		devices[i].config = config.DeviceConfig
		devices[i].asked = config
	}
	setPositions(claim, results, devices)
	return devices, numberBondMembers(devices)
}

// matchRows pairs each wanted device with its prepared state, if any. It returns the prepared devices that are left
// over from the claim's previous pod or from an earlier allocation.
func matchRows(rows []*tables.DRAAllocation, pod resourceapi.ResourceClaimConsumerReference, devices []*wanted) (stale []*tables.DRAAllocation) {
	for _, row := range rows {
		i := slices.IndexFunc(devices, func(w *wanted) bool {
			return row.PodUID == pod.UID && row.Pool == w.heldPool && row.Allocated() == types.ShareName(w.published, w.share)
		})
		if i < 0 {
			stale = append(stale, row)
			continue
		}
		devices[i].row = row
		devices[i].name = row.DeviceName
		devices[i].config.PFShare = row.Config.PFShare
	}
	return stale
}

// splitChanged returns the prepared devices whose configuration differs from the one requested now, for example because
// a network changed, and those whose driver is being rebound. The caller releases them with the configuration that they
// were prepared with.
func splitChanged(devices []*wanted) (changed []*tables.DRAAllocation) {
	for _, w := range devices {
		if w.row != nil && w.row.State.Releasing() &&
			(w.row.IndexBeforeRebind != 0 || !reflect.DeepEqual(w.row.Config, w.config)) {
			changed = append(changed, w.row)
			w.row = nil
		}
	}
	return changed
}

// newRow returns the prepared-device state for a device that has not been set up yet.
func newRow(claim tables.ClaimRef, pod resourceapi.ResourceClaimConsumerReference, w *wanted) *tables.DRAAllocation {
	return &tables.DRAAllocation{
		DeviceName:     w.name,
		ShareID:        w.share,
		Manager:        w.manager,
		PreparedDevice: w.device,
		Pool:           w.heldPool,
		PodUID:         pod.UID,
		ClaimUID:       claim.UID,
		Config:         w.config,
		ClaimNamespace: claim.Namespace,
		ClaimName:      claim.Name,
		PodName:        pod.Name,
		Request:        w.request,
	}
}

// podClaimOf returns the name by which the pod refers to the claim, if it can be determined. A claim from a template
// has the name in an annotation. For a claim that the scheduler created, the name is the extended resource of the
// DeviceClass. Only applications that open the device themselves (VFIO, RDMA) need the name.
func (c *Checker) podClaimOf(ctx context.Context, claim *resourceapi.ResourceClaim, w *wanted) (string, error) {
	switch {
	case w.config.Driver == "" && !w.config.RDMA:
		return "", nil
	case !isFromLimits(claim):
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
			Request: w.request, Pool: pools.Name(c.NodeName, w.heldPool), Device: w.published, ShareID: w.share,
		})
	}
	return result
}
