// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file implements the deprecated API, whose signatures use other deprecated names.

// Package attachments forwards to internal/agent/allocation and its executor.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package attachments

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"time"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/internal/agent/allocation"
	"github.com/cilium/networkdriver/internal/agent/allocation/executor"
	"github.com/cilium/networkdriver/internal/agent/dad"
	"github.com/cilium/networkdriver/internal/agent/device/ownership"
	"github.com/cilium/networkdriver/internal/agent/dhcp"
	"github.com/cilium/networkdriver/internal/agent/ipam"
	"github.com/cilium/networkdriver/internal/agent/podinterface"
	"github.com/cilium/networkdriver/internal/agent/podnet"
	"github.com/cilium/networkdriver/internal/util/keylock"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nicowner"
)

type (
	Sandbox      = executor.Sandbox
	Claim        = executor.Claim
	Plan         = executor.Plan
	Use          = executor.Use
	Metrics      = executor.Metrics
	Events       = executor.Events
	Gate         = executor.Gate
	StatusWriter = executor.StatusWriter
	ClaimReader  = executor.ClaimReader
	WhyRenew     = executor.RebindReason
)

const (
	Unused       = executor.Unused
	UsedByHolder = executor.UsedByHolder
	UsedByGone   = executor.UsedByDeletedPod

	ReasonClaimInUse      = executor.ReasonClaimInUse
	ReasonRunsBare        = executor.ReasonRunsWithoutDevice
	ReasonFailedAttach    = executor.ReasonFailedAttach
	ReasonWaitsForAddress = executor.ReasonWaitsForAddress
	ReasonFailedPrepare   = executor.ReasonFailedPrepare
	ReasonExpelled        = executor.ReasonExpelled
	ReasonAstray          = executor.ReasonWrongVLAN
)

func NewMetrics(registry prometheus.Registerer) (*Metrics, error) {
	return executor.NewMetrics(registry)
}

func InUse(row *tables.DRAAllocation) error { return executor.InUse(row) }

func CheckInPlace(events Events, row *tables.DRAAllocation, s Sandbox) error {
	return executor.CheckInterface(events, podinterface.Interface{Members: []*tables.DRAAllocation{row}}, s)
}

// World is all of [executor.Dependencies] in one interface.
type World interface {
	HostIndex(ctx context.Context, dev types.Device) (int, error)
	Attach(ctx context.Context, netns string, dev types.Device, link int, config types.DeviceConfig) (*types.Attachment, error)
	Detach(ctx context.Context, netns string, dev types.Device) error
	Tidy(netns string, dev types.Device, config types.DeviceConfig) error
	Announce(attachment *types.Attachment, config types.DeviceConfig)
	Where(ctx context.Context, netns string, dev types.Device) (podnet.Location, error)
	CheckNetNS(netns string) error
	Validate(dev types.Device, config types.DeviceConfig) error
	Setup(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error)
	Free(ctx context.Context, dev types.Device, config types.DeviceConfig) error
	Renew(ctx context.Context, row *tables.DRAAllocation, spend func(row *tables.DRAAllocation, why string) error) (*tables.DRAAllocation, error)
	Remember(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error)

	StatusWriter
	Gate
	Metadata
	Events
	Checker
	Journal
	Addresses
	ClaimReader

	Now() time.Time
	WithTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc)
}

type Journal interface {
	Note(row *tables.DRAAllocation, settled bool) error
	Forget(row *tables.DRAAllocation) error
	OweClaim(claim tables.ClaimRef) error
	SettleClaim(claim kubetypes.UID) error
	OwedClaims() []tables.ClaimRef
}

type Metadata interface {
	Describe(rows []*tables.DRAAllocation) error
	Undescribe(claim tables.ClaimRef)
	UndescribeOthers(claims []tables.ClaimRef)
	KeepDescriptions()
}

type Addresses interface {
	Take(ctx context.Context, row *tables.DRAAllocation, note func(*tables.DRAAllocation) error) (*tables.DRAAllocation, error)
	Return(ctx context.Context, row *tables.DRAAllocation)
	ReturnLeft(claim kubetypes.UID)
}

type Checker interface {
	Check(ctx context.Context, rows []*tables.DRAAllocation) []error
}

// renamed adapts a [World] to the executor, which uses other method names.
type renamed struct {
	World
	// pods serializes the moves of each network namespace, because a World need not expect concurrent ones.
	pods *keylock.Locks[string]
}

func (w renamed) Attach(ctx context.Context, netns string, dev types.Device, link int, config types.DeviceConfig,
) (*types.Attachment, error) {
	unlock, _ := w.pods.Lock(context.WithoutCancel(ctx), netns)
	defer unlock()
	return w.World.Attach(ctx, netns, dev, link, config)
}

func (w renamed) Detach(ctx context.Context, netns string, dev types.Device) error {
	if netns != "" {
		unlock, _ := w.pods.Lock(context.WithoutCancel(ctx), netns)
		defer unlock()
	}
	return w.World.Detach(ctx, netns, dev)
}

func (w renamed) DuplicateAddress(row *tables.DRAAllocation, message string) {
	w.Warn(Sandbox{PodUID: row.PodUID, PodNamespace: row.ClaimNamespace, PodName: row.PodName}, "DuplicateAddress", message)
}

func (renamed) Replace(context.Context, *tables.DRAAllocation, netip.Addr, []netip.Addr, func(*types.Network) error,
) error {
	return errors.New("package attachments cannot replace an allocated address; use networkdriver.Cell")
}

func (w renamed) Locate(ctx context.Context, netns string, dev types.Device) (podnet.Location, error) {
	return w.Where(ctx, netns, dev)
}

func (w renamed) RemoveRules(netns string, dev types.Device, config types.DeviceConfig) error {
	return w.Tidy(netns, dev, config)
}

func (w renamed) Snapshot(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error) {
	return w.Remember(ctx, dev, config)
}

func (w renamed) PrepareDevice(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error) {
	return w.Setup(ctx, dev, config)
}

func (w renamed) ReleaseDevice(ctx context.Context, dev types.Device, config types.DeviceConfig) error {
	return w.Free(ctx, dev, config)
}

func (w renamed) Rebind(ctx context.Context, row *tables.DRAAllocation, begin func(*tables.DRAAllocation, string) error,
) (*tables.DRAAllocation, error) {
	return w.Renew(ctx, row, begin)
}

func (w renamed) Allocate(ctx context.Context, row *tables.DRAAllocation, save func(*tables.DRAAllocation) error,
) (*tables.DRAAllocation, error) {
	return w.Take(ipam.AtOnce(ctx), row, save)
}

func (w renamed) Release(ctx context.Context, row *tables.DRAAllocation) { w.Return(ctx, row) }
func (w renamed) ReleaseRetained(claim kubetypes.UID)                    { w.ReturnLeft(claim) }
func (w renamed) Save(row *tables.DRAAllocation, committed bool) error   { return w.Note(row, committed) }
func (w renamed) Remove(row *tables.DRAAllocation) error                 { return w.Forget(row) }
func (w renamed) MarkNeedsReprepare(claim tables.ClaimRef) error         { return w.OweClaim(claim) }
func (w renamed) ClearNeedsReprepare(claim kubetypes.UID) error          { return w.SettleClaim(claim) }
func (w renamed) ClaimsToReprepare() []tables.ClaimRef                   { return w.OwedClaims() }

type renamedMetadata struct{ Metadata }

func (m renamedMetadata) Update(rows []*tables.DRAAllocation) error { return m.Describe(rows) }
func (m renamedMetadata) Remove(claim tables.ClaimRef)              { m.Undescribe(claim) }
func (m renamedMetadata) RemoveOthers(claims []tables.ClaimRef)     { m.UndescribeOthers(claims) }
func (m renamedMetadata) RestoreSpecs()                             { m.KeepDescriptions() }

// Room is an [executor.Executor] that can also run background steps.
type Room struct {
	*executor.Executor
	log   *slog.Logger
	world World
}

func New(log *slog.Logger, db *statedb.DB, table statedb.RWTable[*tables.DRAAllocation], world World,
	metrics *Metrics) *Room {
	w := renamed{world, &keylock.Locks[string]{}}
	// A World has no methods for DHCP and probes, so those use the real kernel.
	leases := dhcp.Step{Servers: dhcp.NewClient(log, nil)}
	preventer := &dad.Preventer{Probes: dad.Prober{Logger: log}, Allocated: w, Leased: leases, Events: w}
	return &Room{log: log, world: world, Executor: executor.New(log, db, table, executor.Dependencies{
		Links: w, Devices: w, Journal: w, Addresses: w, Status: w, Claims: w, Gate: w, Events: w, Clock: w,
		Metadata: renamedMetadata{world}, Interfaces: podnet.New(log, podnet.Config{}), Leases: leases,
		AddressSteps: []executor.AddressStep{leases, preventer},
	}, metrics)}
}

func (r *Room) Owe(claim tables.ClaimRef)                 { r.MarkNeedsReprepare(claim) }
func (r *Room) Settle(claim kubetypes.UID)                { r.ClearNeedsReprepare(claim) }
func (r *Room) OwedClaims() []tables.ClaimRef             { return r.ClaimsToReprepare() }
func (r *Room) Undescribe(claim tables.ClaimRef)          { r.RemoveMetadata(claim) }
func (r *Room) UndescribeOthers(claims []tables.ClaimRef) { r.RemoveOtherMetadata(claims) }

// Ensure scans for drift once and repairs what it finds.
func (r *Room) Ensure(ctx context.Context, sandboxesOf func(kubetypes.UID) []Sandbox) {
	for _, row := range r.ScanForDrift(ctx) {
		if err := r.RepairPod(ctx, row.PodUID, sandboxesOf); err != nil {
			r.log.Debug("Cannot repair the pod's devices", "podUID", row.PodUID, "error", err)
		}
	}
}

// Run retries failed releases and renews DHCP leases until the context ends.
func (r *Room) Run(ctx context.Context, sandboxesOf func(kubetypes.UID) ([]Sandbox, error)) error {
	return r.runSteps(ctx, sandboxesOf, allocation.StepRelease, allocation.StepLease)
}

// ReleaseUnclaimed releases orphaned claims until the context ends.
func (r *Room) ReleaseUnclaimed(ctx context.Context) error {
	return r.runSteps(ctx, nil, allocation.StepReleaseOrphan)
}

func (r *Room) runSteps(ctx context.Context, sandboxesOf executor.SandboxesOf, steps ...allocation.Step) error {
	m := allocation.New(allocation.Params{Logger: r.log, Executor: r.Executor, SandboxesOf: sandboxesOf, Now: r.world.Now})
	m.Enable(steps...)
	return m.Run(ctx)
}

// Outside is the real [World]. Set its fields before it is used.
type Outside struct {
	*podnet.Mover
	*podnet.Announcer
	StatusWriter
	Gate
	Metadata
	ClaimReader
	Events
	Addresses
	Journal
	Checkers  map[types.DeviceManagerType]types.Checker
	WhyRenew  WhyRenew
	Owners    ownership.NICs
	hostNetNS os.FileInfo
}

var _ World = (*Outside)(nil)

func NewOutside(mover *podnet.Mover, announcer *podnet.Announcer, events Events) (*Outside, error) {
	host, err := executor.HostNetNS()
	if err != nil {
		return nil, err
	}
	return &Outside{Mover: mover, Announcer: announcer, Events: events, Owners: ownership.NICs{Dir: nicowner.Default}, hostNetNS: host}, nil
}

func (o *Outside) host() *executor.Host {
	checkers := map[types.DeviceManagerType]executor.DriftChecker{}
	for manager, checker := range o.Checkers {
		checkers[manager] = checker
	}
	return executor.NewHost(executor.HostParams{
		Mover: o.Mover, Announcer: o.Announcer, Checkers: checkers, RebindReason: o.WhyRenew, Owners: o.Owners,
		HostNetNS: o.hostNetNS,
	})
}

func (o *Outside) Attach(ctx context.Context, netns string, dev types.Device, link int, config types.DeviceConfig) (*types.Attachment, error) {
	return o.host().Attach(ctx, netns, dev, link, config)
}

func (o *Outside) CheckNetNS(path string) error { return o.host().CheckNetNS(path) }

func (o *Outside) Validate(dev types.Device, config types.DeviceConfig) error {
	return o.host().Validate(dev, config)
}

func (o *Outside) Remember(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error) {
	return o.host().Snapshot(ctx, dev, config)
}

func (o *Outside) Setup(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error) {
	return o.host().PrepareDevice(ctx, dev, config)
}

func (o *Outside) Renew(ctx context.Context, row *tables.DRAAllocation, spend func(*tables.DRAAllocation, string) error) (*tables.DRAAllocation, error) {
	return o.host().Rebind(ctx, row, spend)
}

func (o *Outside) Free(ctx context.Context, dev types.Device, config types.DeviceConfig) error {
	return o.host().ReleaseDevice(ctx, dev, config)
}

func (o *Outside) Check(ctx context.Context, rows []*tables.DRAAllocation) []error {
	return o.host().Check(ctx, rows)
}

func (o *Outside) Now() time.Time { return time.Now() }

func (o *Outside) WithTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, limit)
}
