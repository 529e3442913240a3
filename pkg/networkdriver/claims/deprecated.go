// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file implements the deprecated API, whose signatures use other deprecated names.

// Package claims forwards to the packages admission, allocation and claimstatus in internal/agent.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package claims

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cilium/statedb"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	resourceclient "k8s.io/client-go/kubernetes/typed/resource/v1"

	"github.com/cilium/networkdriver/internal/agent/admission"
	"github.com/cilium/networkdriver/internal/agent/allocation"
	"github.com/cilium/networkdriver/internal/agent/allocation/executor"
	"github.com/cilium/networkdriver/internal/agent/claimstatus"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/agent/dra/claiminfo"
	"github.com/cilium/networkdriver/internal/agent/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/attachments"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type (
	Ref            = tables.ClaimRef
	Asked          = admission.Asked
	Result         = admission.Result
	PreparedDevice = admission.PreparedDevice
	Classes        = admission.Classes
	Events         = admission.Events
	Networks       = admission.Networks
	Pools          = admission.Pools
	Sandboxes      = admission.Sandboxes
	Metrics        = allocation.Metrics
	Observer       = allocation.Observer
	ClaimGetter    = claimstatus.ClaimGetter
	ClaimClient    = claimstatus.ClaimClient
	Owner          = claimstatus.Owner
	Writer         = claimstatus.Writer
	WriterParams   = claimstatus.WriterParams
)

const (
	ReasonParametersIgnored = admission.ReasonParametersIgnored
	ReasonReservedForGroup  = admission.ReasonReservedForGroup
)

func RefOf(claim *resourceapi.ResourceClaim) Ref { return claiminfo.Ref(claim) }
func IsPermanent(err error) bool                 { return admission.IsPermanent(err) }
func NewMetrics() *Metrics                       { return allocation.NewMetrics() }
func NewWriter(p WriterParams) *Writer           { return claimstatus.NewWriter(p) }

func IsPod(consumer resourceapi.ResourceClaimConsumerReference) bool {
	return claiminfo.IsPod(consumer)
}

func NewClasses(classes resourceclient.DeviceClassesGetter) Classes {
	return admission.NewClasses(classes)
}

func NewClaimClient(claims resourceclient.ResourceClaimsGetter) ClaimClient {
	return claimstatus.NewClaimClient(claims)
}

func ResolveConfigs(claim *resourceapi.ResourceClaim, driver string) ([]Asked, error) {
	return admission.ResolveConfigs(claim, driver)
}

// Params are the dependencies of a [Preparer]. See [admission.Params].
type Params struct {
	Logger         *slog.Logger
	DB             *statedb.DB
	Devices        statedb.Table[*tables.DRADevice]
	Allocations    statedb.Table[*tables.DRAAllocation]
	Room           *attachments.Room
	DriverName     string
	NodeName       string
	Metrics        *Metrics
	Sandboxes      Sandboxes
	SandboxesOf    func(pod kubetypes.UID) ([]attachments.Sandbox, error)
	Networks       Networks
	Pools          Pools
	Classes        Classes
	Permit         func(context.Context, *tables.DRAAllocation) error
	Events         Events
	Unhooked       bool
	RDMAMode       func() (string, error)
	SharedRDMA     bool
	HolderPatience time.Duration
}

// Preparer is the side of an [allocation.Manager] that kubelet calls. It reads its Params when it is first used.
type Preparer struct {
	Params
	once  sync.Once
	built *allocation.Manager
	// handOver supplies the dependencies that only reassignment needs.
	handOver atomic.Pointer[HandOver]
}

func NewPreparer(p Params) *Preparer {
	p.HolderPatience = cmp.Or(p.HolderPatience, 10*time.Second)
	return &Preparer{Params: p}
}

func (p *Preparer) manager() *allocation.Manager {
	p.once.Do(func() {
		checker := admission.New(admission.Params{
			Logger: p.Logger, DB: p.DB, Devices: p.Devices, Allocations: p.Allocations, Node: p.Room,
			DriverName: p.DriverName, NodeName: p.NodeName, Sandboxes: p.Sandboxes,
			Networks: p.Networks, Pools: p.Pools, Classes: p.Classes, Permit: p.Permit, Events: p.Events,
			Unhooked: p.Unhooked, RDMAMode: p.RDMAMode, SharedRDMA: p.SharedRDMA, HolderPatience: p.HolderPatience,
		})
		p.built = allocation.New(allocation.Params{
			Logger: p.Logger, Executor: executorOf(p.Room), Admission: checker, Metrics: p.Metrics,
			Sandboxes: p.Sandboxes, SandboxesOf: p.SandboxesOf, Claims: viaHandOver{p}, Events: viaHandOver{p},
		})
	})
	return p.built
}

func executorOf(room *attachments.Room) *executor.Executor {
	if room == nil {
		return nil
	}
	return room.Executor
}

func (p *Preparer) AwaitDevices(ctx context.Context, claim *resourceapi.ResourceClaim) {
	p.manager().AwaitDevices(ctx, claim)
}

func (p *Preparer) Prepare(ctx context.Context, claim *resourceapi.ResourceClaim) (Result, error) {
	return allocation.RetryWhileNoAddress(ctx, func() (Result, error) { return p.manager().Prepare(ctx, claim) })
}

func (p *Preparer) Unprepare(ctx context.Context, claim kubetypes.UID) error {
	return p.manager().Unprepare(ctx, claim)
}

func (p *Preparer) Redescribe(ctx context.Context, claim kubetypes.UID) error {
	return p.manager().Redescribe(ctx, claim)
}

func (p *Preparer) Unprepared(claims []kubetypes.UID) { p.manager().Unprepared(claims) }

// HandOver runs the reassignment step of a [Preparer]'s manager.
type HandOver struct {
	preparer *Preparer
	claims   ClaimGetter
	events   attachments.Events
}

// NewHandOver returns a HandOver, which logs to the preparer's logger.
func NewHandOver(_ *slog.Logger, preparer *Preparer, claims ClaimGetter, events attachments.Events) *HandOver {
	return &HandOver{preparer, claims, events}
}

func (h *HandOver) Run(ctx context.Context) error {
	h.preparer.handOver.Store(h)
	m := h.preparer.manager()
	m.Enable(allocation.StepReassign, allocation.StepForget)
	return m.Run(ctx)
}

type viaHandOver struct{ p *Preparer }

func (v viaHandOver) GetClaim(ctx context.Context, namespace, name string) (*resourceapi.ResourceClaim, error) {
	return v.p.handOver.Load().claims.GetClaim(ctx, namespace, name)
}

func (v viaHandOver) Warn(s attachments.Sandbox, reason, message string) {
	v.p.handOver.Load().events.Warn(s, reason, message)
}

type Journal interface {
	ID() string
	Entries() []*journal.Entry
	Note(row *tables.DRAAllocation, settled bool) error
	Forget(row *tables.DRAAllocation) error
	Quarantine(device, reason string) error
	Reread(device string) (*journal.Entry, error)
	Readmit(e *journal.Entry) error
}

type renamedJournal struct{ Journal }

func (j renamedJournal) Save(row *tables.DRAAllocation, committed bool) error {
	return j.Note(row, committed)
}
func (j renamedJournal) Remove(row *tables.DRAAllocation) error { return j.Forget(row) }
func (j renamedJournal) EndQuarantine(e *journal.Entry) error   { return j.Readmit(e) }

// RestorerParams are the dependencies of a [Restorer]. See [allocation.RestorerParams].
type RestorerParams struct {
	Logger     *slog.Logger
	Room       *attachments.Room
	Claims     ClaimGetter
	Managers   []types.DeviceManager
	Observer   Observer
	Journal    Journal
	DriverName string
	NodeName   string
	BootID     string
	Networks   Networks
	Pools      Pools
	Classes    Classes
	Addresses  interface {
		Holds(ctx context.Context, row *tables.DRAAllocation) error
		Leave(claim kubetypes.UID, device string)
	}
	Restored func(rows []*tables.DRAAllocation)
}

type renamedAddresses struct{ r *Restorer }

func (a renamedAddresses) CheckOwnership(ctx context.Context, row *tables.DRAAllocation) error {
	return a.r.Addresses.Holds(ctx, row)
}

func (a renamedAddresses) Retain(claim kubetypes.UID, device string) {
	a.r.Addresses.Leave(claim, device)
}

// Restorer is an [allocation.Restorer]. It reads its RestorerParams at its first use.
type Restorer struct {
	RestorerParams
	once  sync.Once
	built *allocation.Restorer
}

func NewRestorer(p RestorerParams) *Restorer { return &Restorer{RestorerParams: p} }

func (r *Restorer) restorer() *allocation.Restorer {
	r.once.Do(func() {
		var managers []device.Manager
		for _, m := range r.Managers {
			managers = append(managers, device.FromManager(m))
		}
		r.built = allocation.NewRestorer(allocation.RestorerParams{
			Logger: r.Logger, Executor: executorOf(r.Room), Claims: r.Claims, Managers: managers, Observer: r.Observer,
			Journal: renamedJournal{r.Journal}, DriverName: r.DriverName, NodeName: r.NodeName, BootID: r.BootID,
			Networks: r.Networks, Pools: r.Pools, Classes: r.Classes, Addresses: renamedAddresses{r},
			Restored: r.Restored,
		})
	})
	return r.built
}

func (r *Restorer) Restore(ctx context.Context, pods []*corev1.Pod) error {
	return r.restorer().Restore(ctx, pods)
}
func (r *Restorer) RestoreAlone() error { return r.restorer().RestoreFromJournal() }
func (r *Restorer) Judge(ctx context.Context, device string) error {
	return r.restorer().Recheck(ctx, device)
}

func (r *Restorer) Allotted(ctx context.Context, pods []*corev1.Pod) (bool, error) {
	return r.restorer().HasAllocatedClaims(ctx, pods)
}
