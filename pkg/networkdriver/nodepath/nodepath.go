// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package nodepath lets a node reach the addresses of its own macvlan and ipvlan pods, if their network asks for that.
//
// Linux passes no frames between a subinterface and its parent, but it does between two subinterfaces. The node
// therefore gets one of its own (link.go), without an address, and a route through it for each pod (routes.go). Both
// ends have static neighbor entries (neighbors.go), so that no other host ever hears of that link.
//
// The package stores nothing. Each pass derives what should exist from the allocation table and the kernel (plan.go),
// and every change affects only packets between the node and those pods.
package nodepath

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/cilium/statedb"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// reasonNotReachable is the reason of the event for a pod with an address that its node does not reach.
const reasonNotReachable = "NotReachableFromNode"

// checkInterval limits how long a change in the kernel goes unnoticed.
const checkInterval = 10 * time.Second

// Keeper keeps the paths in the network namespace of the thread that runs it.
type Keeper struct {
	Logger      *slog.Logger
	DB          *statedb.DB
	Allocations statedb.Table[*tables.DRAAllocation]
	Events      types.Events
	// Sysctls is a writable mount of /proc/sys/net.
	Sysctls string

	failures logging.Problems[string]
	warnings logging.Problems[warning]
}

// warning is why the node does not reach an address of a pod.
type warning struct {
	namespace, pod string
	uid            kubetypes.UID
	message        string
}

// Run follows the table and the kernel until the context ends. The table must be complete. Run leaves the paths of
// running pods in place.
func (k *Keeper) Run(ctx context.Context) {
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	var done []*tables.DRAAllocation
	// The first pass removes what a previous agent has left. A node without such pods needs no further one.
	for isDue, isClean, isLast := true, false, false; ; {
		all, changed := k.Allocations.AllWatch(k.DB.ReadTxn())
		rows := slices.DeleteFunc(statedb.Collect(all), func(row *tables.DRAAllocation) bool { return !wantsPath(row) })
		if isDue || !slices.Equal(rows, done) {
			done, isDue, isClean = rows, false, k.pass(ctx, rows) && len(rows) == 0
		}
		if isLast {
			return
		}
		select {
		case <-changed:
		case <-tick.C:
			isDue = !isClean
		case <-ctx.Done():
			isLast = true // This agent may be the node's last.
		}
	}
}

// pass reconciles once, reports new problems, and returns whether there are none at all.
func (k *Keeper) pass(ctx context.Context, rows []*tables.DRAAllocation) (ok bool) {
	pods := make([]*pod, len(rows))
	for i, row := range rows {
		pods[i] = &pod{DRAAllocation: row}
	}
	err := k.reconcile(pods)
	if err != nil {
		k.Logger.Log(ctx, k.failures.Level(err.Error(), slog.LevelWarn),
			"Cannot update the node's paths to its pods, retrying", "error", err)
	} else {
		k.failures.Solved()
	}
	var warnings []warning
	for _, p := range pods {
		for _, cause := range p.problems {
			warnings = append(warnings, warning{p.ClaimNamespace, p.PodName, p.PodUID,
				"network " + p.Config.Network + " has reachableFromNode, but " + cause.Error()})
		}
	}
	for _, w := range k.warnings.Replace(warnings...) {
		pod := types.Sandbox{PodNamespace: w.namespace, PodName: w.pod, PodUID: w.uid}
		k.Events.Warn(pod, reasonNotReachable, w.message)
	}
	return err == nil && len(warnings) == 0
}

func (k *Keeper) reconcile(pods []*pod) error {
	h, err := rtlink.DialPath(k.Logger, "")
	if err != nil {
		return err
	}
	defer h.Close()
	present, err := readRoutes(h)
	if err != nil {
		return err
	}
	segments, err := k.plan(h, pods, present)
	if err != nil {
		return err
	}
	err = errors.Join(removeRoutes(h, present, segments), removeLinks(h, segments))
	for _, s := range segments {
		if failure := k.connect(h, s, present); failure != nil {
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
func (k *Keeper) connect(h *rtlink.Conn, s *segment, present routes) error {
	link, err := k.keepLink(h, s)
	if err != nil {
		return err
	}
	wanted := neighbors{}
	for _, p := range s.pods {
		mac, err := k.keepInPod(p, link)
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
