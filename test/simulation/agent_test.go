// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
)

// These durations copy those of the plugins for kubelet and the runtime, whose connections the simulation replaces.
const (
	runtimeTimeout = 30 * time.Second
	maxReconnect   = 500 * time.Millisecond
)

// agentRun is one run of the agent: its real components and their simulated dependencies.
type agentRun struct {
	*process
	sim *sim

	components
	client client
	// drivers serializes the driver changes of each VF. away lists the VFs that are not bound to their original driver.
	drivers concurrency.KeyLocks[string]
	away    map[string]bool

	lockUse lockUse

	// serving is true while kubelet can call.
	serving bool

	mu        sync.Mutex // guards the fields below
	connected bool
	changed   chan struct{}
	// since is when the agent last connected.
	since time.Time
}

func (s *sim) journalDir() string { return filepath.Join(s.dir, "journal") }
func (s *sim) cdiDir() string     { return filepath.Join(s.dir, "cdi") }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// killAgent kills the agent, whatever it is doing.
func (s *sim) killAgent() {
	a := s.agent
	s.condemn(a.process)
	a.serving = false
	if s.runtime.plugin == a {
		s.runtime.plugin = nil
	}
	s.runtime.syncing = false
	s.agent = nil
	s.killAfter = ""
	s.kernel.end(temporary)
	a.cancel()
}

// connection stands for the NRI plugin's socket.
type connection struct{ *agentRun }

func (connection) Status() (nri.Status, <-chan struct{}) { return nri.Status{}, nil }

// Run connects to the runtime, and reconnects whenever the connection is lost.
func (c connection) Run(context.Context) error {
	a := c.agentRun
	s := a.sim
	for {
		if s.runtime.connect(a) {
			a.setConnected(true)
			s.do(&call{process: a.process, key: "lose the runtime", ready: func() bool { return s.runtime.plugin != a }, effect: func() {}})
			a.setConnected(false)
		}
		s.sleep(a.process, "reconnect", span{100 * time.Millisecond, maxReconnect}, nil)
	}
}

func (a *agentRun) setConnected(connected bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.connected = connected
	a.since = time.Now()
	close(a.changed)
	a.changed = make(chan struct{})
}

// readySince returns the time since which the agent has been serving.
func (a *agentRun) readySince() (since time.Time, ok bool) {
	if a == nil {
		return time.Time{}, false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.since, a.connected && a.serving
}

// WaitConnected implements the runtime of package claim.
func (a connection) WaitConnected(ctx context.Context) error {
	for {
		a.mu.Lock()
		connected := a.connected
		changed := a.changed
		a.mu.Unlock()
		if connected {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("the runtime is not connected: %w", ctx.Err())
		}
	}
}

// prepareClaims handles a Prepare request as kubelet's plugin library and package dra do.
func (a *agentRun) prepareClaims(ctx context.Context, batch []*claim, results map[kubetypes.UID]error) error {
	actor := actorOf(ctx)
	objects := make([]*resourceapi.ResourceClaim, len(batch))
	for i, c := range batch {
		object, err := a.client.GetClaim(ctx, podsNamespace, c.name)
		switch {
		case err != nil:
			return err
		case object.UID != c.uid:
			return fmt.Errorf("claim %s was replaced", c.name)
		case object.Status.Allocation == nil:
			return fmt.Errorf("claim %s is not allocated", c.name)
		}
		objects[i] = object
	}
	prepared := make([][]kubeletplugin.Device, len(objects))
	err := each(objects, results, func(o *resourceapi.ResourceClaim) kubetypes.UID { return o.UID }, func(object *resourceapi.ResourceClaim) error {
		ctx := withActor(ctx, actor+" "+object.Name)
		waiting, cancel := context.WithTimeout(ctx, runtimeTimeout)
		defer cancel()
		if err := a.ForKubelet.Runtime.WaitConnected(waiting); err != nil {
			return err
		}
		result, err := a.Manager.Prepare(ctx, object)
		for _, d := range result.Devices {
			i := slices.Index(objects, object)
			device := kubeletplugin.Device{Requests: []string{d.Request}, PoolName: d.Pool, DeviceName: d.Device}
			if d.ShareID != "" {
				device.ShareID = &d.ShareID
			}
			prepared[i] = append(prepared[i], device)
		}
		return err
	})
	for i, object := range objects {
		if results[object.UID] == nil {
			results[object.UID] = a.describe(ctx, object, prepared[i])
		}
	}
	return err
}

func (a *agentRun) unprepareClaims(ctx context.Context, batch []*claimInfo, results map[kubetypes.UID]error) error {
	actor := actorOf(ctx)
	err := each(batch, results, func(c *claimInfo) kubetypes.UID { return c.uid }, func(info *claimInfo) error {
		ctx := withActor(ctx, actor+" "+info.name)
		return a.sim.mutant.unprepare(ctx, a, info.uid)
	})
	for _, info := range batch {
		s := a.sim
		s.do(&call{process: a.process, key: "remove metadata of claim " + info.name, effect: func() {
			if results[info.uid] == nil {
				results[info.uid] = a.removeMetadata(info)
			}
		}})
	}
	failed := errors.Join(slices.Collect(maps.Values(results))...)
	if failed == nil && ctx.Err() == nil {
		a.Manager.Unprepared(slices.Collect(maps.Keys(results)))
	}
	return err
}

// each runs the work for all claims concurrently, and waits for the results.
func each[C any](batch []C, results map[kubetypes.UID]error, uid func(C) kubetypes.UID, work func(C) error) error {
	errs := make([]error, len(batch))
	var group sync.WaitGroup
	for i, c := range batch {
		group.Go(func() { errs[i] = work(c) })
	}
	group.Wait()
	for i, c := range batch {
		results[uid(c)] = errs[i]
	}
	return nil
}

// slots make the wait for a slot a simulation step, so that the seed decides which claim goes first.
type slots struct {
	agent *agentRun
	allocation.Slots
}

func (s slots) Take(ctx context.Context, namespace string) (free func(), _ error) {
	if err := s.agent.sim.doUntil(ctx, &call{process: s.agent.process, key: actorOf(ctx) + ": slot"}); err != nil {
		return nil, err
	}
	return s.Slots.Take(ctx, namespace)
}
