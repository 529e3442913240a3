// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package footprint owns what the agent keeps on the node for its pods, outside their network namespaces:
//
//   - the node's paths to its own pods (paths.go)
//   - what the kinds of devices keep on their parents, such as the filter for other VLANs (parents.go)
//   - the pinned BPF program that refuses AF_XDP (pins.go)
//
// All of it outlives the agent, and nothing of it is in the journal. Each part compares the kernel with the allocation
// table, and removes what no device needs. What must exist before a pod starts is added by Prepare or the attach.
//
// Two rules protect running pods after a start. A part removes nothing of a device that is not found in its pod yet.
// While the table may be incomplete, it also removes nothing that an unknown device could need.
package footprint

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/cilium/statedb"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/footprint/nodepath"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

const (
	// checkInterval limits how long a change in the kernel goes unnoticed.
	checkInterval = 10 * time.Second
	// lastPassTime limits how long a stopping agent waits for a lock or a search.
	lastPassTime = 2 * time.Second
)

// Params are the dependencies of an [Owner].
type Params struct {
	Logger      *slog.Logger
	DB          *statedb.DB
	Allocations statedb.Table[*tables.DRAAllocation]
	// Complete is closed once the table has every prepared device.
	Complete <-chan struct{}
	Remarks  nodepath.Remarks
	// Sysctls is a writable mount of /proc/sys/net.
	Sysctls string
	// Managers has a manager of each kind of device.
	Managers []device.Manager
	XDP      XDPGuard
	// FilteredPods returns the pods that must not use AF_XDP.
	FilteredPods func([]*tables.DRAAllocation) []kubetypes.UID
	// GapsChanged is told that the claims of a namespace may have to report something else about AF_XDP or other
	// VLANs.
	GapsChanged func(namespace string)
}

// part is one kind of thing on the node.
type part interface {
	// follows reports whether a change of the device needs a pass at once.
	follows(*tables.DRAAllocation) bool
	// reconcile makes one pass. isIdle is true if the part needs no other until a device that it follows changes, or
	// the table becomes complete.
	reconcile(context.Context, demand) (isIdle bool)
}

// demand is what the pods need. A complete demand without devices removes everything.
type demand struct {
	// rows are the prepared devices when the pass began. currentRows reads them again.
	rows        []*tables.DRAAllocation
	currentRows func() []*tables.DRAAllocation
	isComplete  bool
}

// reportGaps calls gapsChanged once for each namespace that has a device.
func (d demand) reportGaps(gapsChanged func(namespace string)) {
	namespaces := sets.New[string]()
	for _, row := range d.currentRows() {
		namespaces.Insert(row.ClaimNamespace)
	}
	for namespace := range namespaces {
		gapsChanged(namespace)
	}
}

// Owner keeps the parts in the network namespace of the thread that runs it.
type Owner struct {
	Params
	interval time.Duration
	parts    []part
}

// New returns an owner.
func New(p Params) *Owner {
	return &Owner{Params: p, interval: checkInterval, parts: []part{
		paths{&nodepath.Reconciler{Logger: p.Logger, Remarks: p.Remarks, Sysctls: p.Sysctls}},
		newParents(p.Logger, p.Managers),
		openParents{p.GapsChanged},
		pins{guard: p.XDP, filteredPods: p.FilteredPods, gapsChanged: p.GapsChanged},
	}}
}

// lastPass is what a part has seen and answered.
type lastPass struct {
	followed            []*tables.DRAAllocation
	wasComplete, isIdle bool
}

// Run follows the table and the kernel until the context ends. The table must have the devices of the journal. Run
// leaves in place what running pods need.
func (o *Owner) Run(ctx context.Context) {
	defer o.XDP.Close()
	tick := time.NewTicker(o.interval)
	defer tick.Stop()
	last := make([]lastPass, len(o.parts))
	complete := o.Complete
	for isDue := true; ctx.Err() == nil; {
		changed := o.pass(ctx, last, isDue)
		isDue = false
		select {
		case <-changed:
		case <-complete:
			complete = nil
		case <-tick.C:
			isDue = true
		case <-ctx.Done():
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastPassTime)
	defer cancel()
	o.pass(ctx, last, true) // This agent may be the node's last.
}

// pass reconciles the parts whose devices have changed. If isDue is true, it also reconciles all that are not idle. It
// returns a channel that is closed at the next change of the table.
func (o *Owner) pass(ctx context.Context, last []lastPass, isDue bool) <-chan struct{} {
	isComplete := concurrency.IsClosed(o.Complete) // The rows that are read after this are then complete too.
	all, changed := o.Allocations.AllWatch(o.DB.ReadTxn())
	d := demand{rows: statedb.Collect(all), currentRows: o.rows, isComplete: isComplete}
	for i, p := range o.parts {
		followed := followedBy(p, d.rows)
		hasChanged := d.isComplete != last[i].wasComplete || !slices.Equal(followed, last[i].followed)
		if hasChanged || isDue && !last[i].isIdle {
			isIdle := p.reconcile(ctx, d)
			last[i] = lastPass{followed: followed, wasComplete: d.isComplete, isIdle: isIdle}
		}
	}
	return changed
}

func (o *Owner) rows() []*tables.DRAAllocation {
	return statedb.Collect(o.Allocations.All(o.DB.ReadTxn()))
}

func followedBy(p part, rows []*tables.DRAAllocation) (followed []*tables.DRAAllocation) {
	for _, row := range rows {
		if p.follows(row) {
			followed = append(followed, row)
		}
	}
	return followed
}
