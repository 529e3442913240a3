// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/labels"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/usage"
	agentdevice "github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/metadata"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// These durations copy those of the agent's session, which the simulation replaces.
const (
	ensureInterval = 10 * time.Second
	runtimeTimeout = 30 * time.Second
	maxReconnect   = 500 * time.Millisecond
)

// agentRun is one run of the agent: its real components and their simulated dependencies.
type agentRun struct {
	*process
	sim *sim

	Manager      *allocation.Manager
	Restorer     *allocation.Restorer
	Hooks        *nri.Hooks
	Reservations *pools.Reservations

	db          *statedb.DB
	devices     statedb.RWTable[*tables.DRADevice]
	allocations statedb.RWTable[*tables.DRAAllocation]
	inventory   *discovery.Inventory
	journal     *journal.Journal
	gate        *cdi.Files
	metadata    *metadata.Files
	writer      *claimstatus.Writer
	allocator   *ipam.BackgroundAllocator
	resolver    *ipam.Resolver
	client      client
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

// startAgent starts a new run of the agent.
func (s *sim) startAgent() {
	a := &agentRun{process: newProcess("agent"), sim: s, db: statedb.New(), changed: make(chan struct{}),
		away: map[string]bool{}}
	s.agent = a
	a.kill = s.killAgent
	log := slog.New(&logHandler{sim: s, process: a.process})
	a.client = client{sim: s, process: a.process, node: nodeName}
	a.resolver = ipam.NewResolver(objects{a.client}, func() labels.Set { return nil }, l2segment.NewTable().Between)
	a.allocator = ipam.NewBackgroundAllocator(fakenode.Complete(ipam.Params{
		Logger: log, Objects: objects{a.client}, Node: nodeName, Held: a.held,
		Metrics: ipam.NewMetrics(),
	}))

	a.devices = must(tables.NewDeviceTable(a.db))
	a.allocations = must(tables.NewAllocationTable(a.db))
	faults := must(tables.NewHealthTable(a.db))
	reports := must(discovery.NewReportTable(a.db))
	a.inventory = discovery.New(log, a.db, a.devices, reports, a.allocations)
	a.journal = journal.New(journal.Params{
		Logger: log, DB: a.db, Table: must(journal.NewTable(a.db)), Dir: s.journalDir(), BootID: s.bootID,
		DriverName: driverName, NodeName: nodeName,
	})
	a.gate = cdi.NewFiles(cdi.Params{Logger: log, Dir: s.cdiDir(), Driver: driverName})
	a.metadata = metadata.New(fakenode.Complete(metadata.Params{
		GateOpened: a.gate.WasOpened,
		Logger:     log, Driver: driverName, Node: nodeName, PluginDir: s.pluginDir(), CDIDir: s.cdiDir(), Client: &kubernetes.Clientset{},
		DB: a.db, Devices: a.devices, Allocations: a.allocations, ClaimsToReprepare: a.journal.ClaimsToReprepare, Attributes: func(string) pools.Attributes { return nil },
		Governing: fakenode.OwnPool,
	}))
	a.writer = claimstatus.NewWriter(fakenode.Complete(claimstatus.WriterParams{
		Logger: log, DB: a.db, Allocations: a.allocations, Faults: faults,
		Client: a.client, Background: a.client, Cache: claimstatus.NewCache(),
		DriverName: driverName, NodeName: nodeName, BootID: s.bootID, JournalID: a.journal.ID,
	}))
	node := &simNode{a}
	moves := must(executor.NewMetrics(prometheus.NewRegistry()))
	exec := executor.New(log, a.db, a.allocations, node.dependencies(), moves)
	a.Hooks = nri.New(fakenode.Complete(nri.Params{
		Logger: log, Events: node, Devices: exec, PreparedPods: exec.PreparedPods,
	}))
	a.Reservations = &pools.Reservations{}
	a.Restorer = allocation.NewRestorer(fakenode.Complete(allocation.RestorerParams{
		Logger: log, Executor: exec, Claims: a.client, Observer: a.writer, Reservations: a.Reservations,
		Managers: []agentdevice.Manager{manager{kernel: s.kernel}, virtualManager{}},
		Journal:  restoredJournal{a.journal, node}, DriverName: driverName, NodeName: nodeName, BootID: s.bootID,
		Networks: a.resolver, Pools: node, Classes: &claimtest.Networks{}, Addresses: a.allocator,
		NICs: func(names []string) (wishes.NodeFacts, error) { return nodestate.ReadNICs(log, names, nil) },
	}))
	checker := admission.New(fakenode.Complete(admission.Params{
		Logger: log, DB: a.db, Devices: a.devices, Allocations: a.allocations, Reservations: a.Reservations, Node: exec,
		DriverName: driverName, NodeName: nodeName, BootID: s.bootID, Sandboxes: a.Hooks,
		Networks: a.resolver, Pools: node, RDMAMode: rdma.Mode, Events: fakenode.Node{},
		Faults: faults, Classes: &claimtest.Networks{},
	}))
	a.Manager = allocation.New(allocation.Params{
		Logger: log, Executor: exec, Admission: checker, Restorer: a.Restorer, Claims: a.client, Status: a.writer,
		Sandboxes: a.Hooks, SandboxesOf: a.Hooks.KnownSandboxesOf, Events: node, Metrics: allocation.NewMetrics(),
		MayUse: func(sb types.Sandbox, name string) bool {
			p := s.api.pods[sb.PodUID]
			return p == nil || slices.ContainsFunc(p.claims, func(c *claim) bool { return c.name == name })
		},
		PrepareSlots: slots{a, allocation.NewSlots()}, UnprepareSlots: slots{a, allocation.NewSlots()},
		BeforeWork: func(ctx context.Context, key allocation.Key) context.Context {
			actor := "queue, " + key.String()
			s.do(&call{process: a.process, key: actor + ": begin", poll: true})
			return withActor(ctx, actor)
		},
	})
	a.Manager.Enable(allocation.StepLease, allocation.StepProbe, allocation.StepRules)
	a.inventory.Expect(types.DeviceManagerTypeSRIOV, types.DeviceManagerTypeDummy)
	go a.session()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// held returns the devices in the journal, as the real session reports them to IPAM.
func (a *agentRun) held() []*tables.DRAAllocation {
	var rows []*tables.DRAAllocation
	for _, e := range a.journal.Entries() {
		row := e.Row(nil)
		if !e.Committed {
			row.Advance(tables.BeginRelease)
		}
		rows = append(rows, row)
	}
	return rows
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

// session starts the components in the same order as the real session in package agent.
func (a *agentRun) session() {
	s := a.sim
	ctx := func(actor string) context.Context { return withActor(a.ctx, actor) }
	go func() { _ = a.inventory.Run(ctx("inventory")) }()
	go func() { _ = a.writer.Run(ctx("claim-status")) }()

	s.do(&call{process: a.process, key: "open the journal", takes: span{100 * time.Millisecond, 2 * time.Second}, effect: func() {
		if err := a.journal.Open(); err != nil {
			s.fail("journal cannot be opened: %v", err)
		}
	}})
	pods, err := a.client.listPods(ctx("restore"))
	if err != nil {
		return
	}
	if err := a.Restorer.Restore(ctx("restore"), pods); err != nil {
		return
	}
	go func() { _ = a.gate.Run(ctx("container-gate")) }()
	go func() { _ = a.metadata.Run(ctx("device-metadata")) }()
	a.Manager.Enable(allocation.StepRelease, allocation.StepRepair)
	go func() { _ = a.Manager.Run(ctx("queue")) }()
	if !s.mutant.keepAll {
		go func() { _ = a.allocator.Run(ctx("addresses")) }()
	}
	go a.watchMembers()
	go a.discover()
	go a.ensure(ctx("ensure"))
	_, discovered := a.devices.Initialized(a.db.ReadTxn())
	select {
	case <-discovered:
	case <-a.ctx.Done():
	}
	go a.stayConnected()
	if a.waitConnected(a.ctx) != nil {
		return
	}
	a.Manager.Enable(allocation.StepReleaseOrphan)
	if !s.mutant.noReassign {
		a.Manager.Enable(allocation.StepReassign, allocation.StepForget)
	}
	s.do(&call{process: a.process, key: "register with kubelet", takes: span{100 * time.Millisecond, 2 * time.Second}, effect: func() { a.serving = true }})
}

// discover publishes the kernel's devices.
func (a *agentRun) discover() {
	s := a.sim
	for {
		s.do(&call{process: a.process, key: "discover", poll: true, takes: span{100 * time.Millisecond, 3 * time.Second}, effect: func() {
			a.inventory.Publish(types.DeviceManagerTypeSRIOV, s.kernel.snapshot(func(device string) bool {
				for range a.allocations.List(a.db.ReadTxn(), tables.AllocationsByDevice(device)) {
					return true
				}
				return false
			}, func(device string) bool { return a.away[device] }, a.isQuarantined))
			virtual := []types.Device{&device{Name: "dummy0", Kernel: "dummy0", VF: vfCount, Virtual: true}}
			if s.hasKinds() {
				virtual = append(virtual, parent{&device{Name: sharedNIC}})
			}
			a.inventory.Publish(types.DeviceManagerTypeDummy, types.Snapshot{Devices: virtual})
		}})
		s.do(&call{process: a.process, key: "publish", poll: true, takes: span{50 * time.Millisecond, time.Second}, effect: func() {
			if s.api.away {
				return
			}
			s.api.published = a.offers()
		}})
	}
}

func (a *agentRun) ensure(ctx context.Context) {
	a.sim.sleep(a.process, "ensure", span{0, time.Second}, nil)
	for {
		a.Manager.ScanForDrift(ctx)
		if !concurrency.Sleep(ctx, ensureInterval) {
			return
		}
	}
}

// stayConnected connects to the runtime, and reconnects whenever the connection is lost.
func (a *agentRun) stayConnected() {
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

// waitConnected simulates the NRI plugin's WaitConnected.
func (a *agentRun) waitConnected(ctx context.Context) error {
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
		if err := a.waitConnected(waiting); err != nil {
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

func (a *agentRun) isQuarantined(device string) bool {
	return slices.ContainsFunc(a.journal.Entries(), func(e *journal.Entry) bool { return e.Name == device && e.Quarantine != "" })
}
