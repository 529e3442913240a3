// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package nodepath lets a node reach the addresses of its own macvlan and ipvlan pods, if their network asks for that.
//
// Linux passes no frames between a subinterface and its parent, but it does between two subinterfaces. The node
// therefore gets one of its own (link.go), without an address, and a route through it for each pod (routes.go). Both
// ends have static neighbor entries (neighbors.go), so that no other host ever hears of that link.
//
// The package stores nothing. Each pass derives what should exist from the allocation table and the kernel (plan.go),
// and every change affects only packets between the node and those pods. A route is added only once a probe has shown
// that no other host has the address. Until then, the kernel's routes are what an earlier agent has learned, and stay.
package nodepath

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Remarks records what is amiss with a device. An empty message ends the remark.
type Remarks interface {
	Remark(ctx context.Context, row *tables.DRAAllocation, reason, message string) error
}

// Reconciler keeps the paths in the network namespace of the thread that runs it.
type Reconciler struct {
	Logger  *slog.Logger
	Remarks Remarks
	// Sysctls is a writable mount of /proc/sys/net.
	Sysctls string

	// accounted has the routes of the devices that this agent has seen while the table was incomplete.
	accounted map[netip.Addr]bool
	failures  logging.Problems[string]
}

// Concerns reports whether the device's network asks for a path.
func Concerns(row *tables.DRAAllocation) bool {
	return row.Config.Joined != nil && row.Config.Joined.ReachableFromNode
}

// Reconcile gives the devices their paths, and removes all others. The rows are those that [Concerns] selects. If they
// may be incomplete, it removes only the paths of devices that it has seen. It keeps each device's remark up to
// date, and returns whether there is no problem at all.
func (r *Reconciler) Reconcile(ctx context.Context, rows []*tables.DRAAllocation, isComplete bool) (ok bool) {
	pods := make([]*pod, len(rows))
	for i, row := range rows {
		pods[i] = &pod{DRAAllocation: row}
	}
	err := r.reconcile(pods, isComplete)
	if err != nil {
		r.Logger.Log(ctx, r.failures.Level(err.Error(), slog.LevelWarn),
			"Cannot update the node's paths to its pods, retrying", "error", err)
	} else {
		r.failures.Solved()
	}
	ok = err == nil
	for _, p := range pods {
		ok = ok && len(p.problems) == 0
		if len(p.problems) == 0 && !p.isDecided {
			continue // The former remark may still hold.
		}
		failure := r.Remarks.Remark(ctx, p.DRAAllocation, claimdevices.ReasonNotReachableFromNode, p.remark())
		if failure != nil { // The next pass tries again.
			r.Logger.Debug("Cannot report on the node's path to a pod", "pod", p.Pod(), "error", failure)
		}
	}
	return ok
}

func (r *Reconciler) reconcile(pods []*pod, isComplete bool) error {
	h, err := rtlink.DialPath(r.Logger, "")
	if err != nil {
		return err
	}
	defer h.Close()
	present, err := readRoutes(h)
	if err != nil {
		return err
	}
	segments, err := r.plan(h, pods, present, isComplete)
	if err != nil {
		return err
	}
	for _, p := range pods {
		p.isDecided = !p.State.Unlocated() && (p.Attachment == nil || !p.AwaitsProbe())
	}
	err = errors.Join(removeRoutes(h, present, segments), removeLinks(h, segments))
	for _, s := range segments {
		if failure := r.connect(h, s, present); failure != nil {
			for _, p := range s.pods {
				p.report(failure)
			}
		}
	}
	if failure := keepRules(h, segments); failure != nil {
		err = errors.Join(err, failure)
		for _, p := range pods {
			p.report(failure)
		}
	}
	return err
}

// connect adds each route after the link and the neighbor entries that it needs.
func (r *Reconciler) connect(h *rtlink.Conn, s *segment, present routes) error {
	link, err := r.keepLink(h, s)
	if err != nil {
		return err
	}
	wanted := neighbors{}
	for _, to := range s.held {
		wanted[to] = nil
	}
	for _, p := range s.pods {
		mac, err := r.keepInPod(p, link)
		if err != nil {
			p.report(err)
		}
		for _, path := range p.paths {
			wanted[path.to] = mac
		}
	}
	if link == nil {
		return nil
	}
	if err := wanted.keep(h, link.Attrs().Index, 0); err != nil {
		return err
	}
	for _, p := range s.pods {
		for _, path := range p.paths {
			if wanted[path.to] != nil {
				err = errors.Join(err, present.keep(h, path, link.Attrs().Index))
			}
		}
	}
	return err
}
