// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"cmp"
	"context"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"github.com/cilium/statedb"
	"golang.org/x/time/rate"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/resourceslice"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicehealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

const (
	// debounceTime is how long further changes are collected after the first one.
	debounceTime = 50 * time.Millisecond
	// publishInterval limits the sustained rate of publications, even if a device flaps.
	publishInterval = time.Second
	// publishBurst is how many publications may happen without that delay.
	publishBurst = 5
	// faultInterval is the minimum time between two publications of changed device health.
	faultInterval = 2 * time.Second
)

// publisher builds ResourceSlices from the inventory, the allocations and the pool configuration whenever one of them
// changes. It writes only if a slice changes, which attaching or detaching a device never causes.
type publisher struct {
	log          *slog.Logger
	db           *statedb.DB
	devices      statedb.Table[*tables.DRADevice]
	allocations  statedb.Table[*tables.DRAAllocation]
	table        statedb.RWTable[*tables.Pool]
	node         string
	faults       statedb.Table[*tables.DeviceHealth]
	reservations *pools.Reservations
	describer    *pools.Describer
	wishes       func() *wishes.Merged
	state        *tracker
	metrics      *Metrics
	// waitForAccess waits until slices can be published, and returns the times of the existing taints.
	waitForAccess func(context.Context) (taintTimes, error)
	// features probes which optional device fields the API server stores.
	features func(context.Context) (Features, error)
	// write publishes resources, which the publisher does not change afterwards.
	write func(context.Context, *resourceslice.DriverResources) error

	// conflicts and omissions remember what was already logged.
	conflicts logging.Problems[string]
	omissions logging.Problems[pools.Omission]
	// publishedFaults is the device health in the last publication, and faultsChangedAt is when it last changed.
	publishedFaults map[string]*tables.DeviceHealth
	faultsChangedAt time.Time
	// taintTimes records when each published taint was added.
	taintTimes taintTimes
	// taintless is closed when the API server turns out not to store device taints.
	taintless chan struct{}
	// pfs holds the pools' PFs in the last publication. pfsOf identifies the pool configuration that pfs was built
	// from.
	pfs   map[string][]string
	pfsOf <-chan struct{}

	// configs is nil until setPools is called.
	configs concurrency.Watchable[*[]v2alpha1.CiliumNetworkDriverDevicePoolConfig]
}

// setPools sets the pool configuration. Nothing is published before the first call.
func (p *publisher) setPools(configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig) {
	p.configs.Set(&configs)
}

// run publishes until the context is done. It waits until the tables are initialized, because a partial inventory would
// unpublish devices that pods use.
func (p *publisher) run(ctx context.Context) error {
	if err := p.waitForInput(ctx); err != nil {
		return err
	}
	var err error
	p.taintTimes, err = p.waitForAccess(ctx)
	if err != nil {
		return err
	}
	features, err := p.features(ctx)
	if err != nil {
		return err
	}
	p.describer.Shares = features.Sharing
	limiter := rate.NewLimiter(rate.Every(publishInterval), publishBurst)
	watch := statedb.NewWatchSet()
	var last *resourceslice.DriverResources
	for {
		watch.Clear()
		waiting, waitingChanged := p.reservations.Waiting()
		watch.Add(waitingChanged)
		txn := p.db.ReadTxn()
		resources, publication, published := p.build(txn, waiting, watch)
		p.record(publication)
		if err := p.updatePoolTable(published); err != nil {
			return err
		}
		if last == nil || !reflect.DeepEqual(*last, resources) {
			crashpoint.Here(crashpoint.PublishBefore)
			if err := p.write(ctx, &resources); err != nil {
				return err
			}
			crashpoint.Here(crashpoint.PublishAfter)
			last = &resources
			if err := limiter.Wait(ctx); err != nil {
				return err
			}
		}
		if _, err := watch.Wait(ctx, debounceTime); err != nil {
			return err
		}
	}
}

func (p *publisher) waitForInput(ctx context.Context) error {
	txn := p.db.ReadTxn()
	_, devices := p.devices.Initialized(txn)
	_, allocations := p.allocations.Initialized(txn)
	_, faults := p.faults.Initialized(txn)
	for _, initialized := range []<-chan struct{}{devices, allocations, faults} {
		if !concurrency.Wait(ctx, initialized) {
			return ctx.Err()
		}
	}
	for {
		configs, changed := p.configs.Get()
		if configs != nil {
			return nil
		}
		if !concurrency.Wait(ctx, changed) {
			return ctx.Err()
		}
	}
}

// build computes the desired slices, their summary and the rows of the pool table. It adds the channels that signal a
// change of its inputs to the watch set.
func (p *publisher) build(txn statedb.ReadTxn, waiting map[kubetypes.UID]*pools.Waiting, watch *statedb.WatchSet,
) (resourceslice.DriverResources, *Publication, []*tables.Pool) {
	devices, devicesChanged := p.devices.AllWatch(txn)
	allocations, allocationsChanged := p.allocations.AllWatch(txn)
	configured, configsChanged := p.configs.Get()
	configs := *configured // run has waited for the first configuration
	watch.Add(devicesChanged, allocationsChanged, configsChanged)

	assignment, conflicts := pools.Assign(statedb.ToSeq(devices), statedb.ToSeq(allocations), configs)
	prepared := statedb.Collect(allocations)
	pfs := assignment.PFs(prepared...)
	if p.pfsOf == configsChanged {
		keepMissingPFs(pfs, p.pfs)
	}
	p.pfs = pfs
	p.pfsOf = configsChanged
	faults := p.faultsToPublish(txn, watch)
	effects := pools.FaultEffectsOf(configs)
	hasTaints := true
	select {
	case <-p.taintless:
		hasTaints = false
		unpublishUnusable(assignment, faults)
	default:
		watch.Add(p.taintless)
		p.addVanished(txn, assignment, faults, effects, configs)
	}
	var grouped []string
	if p.describer.Shares {
		grouped = pools.PublishingPFs(configs)
	}
	reserved, reservationsChanged := p.reservations.Get()
	watch.Add(reservationsChanged)
	use := pools.Use{Prepared: prepared, Reserved: reserved, Waiting: waiting, Faults: faults}.
		WithWaitingReserved(assignment, configs)
	p.describer.Held = use.PoolsByDevice()
	held := use.UnderHeldNames(assignment, configs)
	offered, healthOf := use.GroupVFs(held, grouped)
	governing := map[string]string{}
	for pool, devices := range assignment {
		for _, d := range devices {
			governing[d.Name] = pool
		}
	}
	var taints func(pool, device string) []resourceapi.DeviceTaint
	if hasTaints {
		now := metav1.NewTime(time.Now().Truncate(time.Second))
		added := taintTimes{}
		taints = func(pool, device string) []resourceapi.DeviceTaint {
			taints := devicehealth.Taints(healthOf(pool, device), effects[cmp.Or(governing[device], pool)])
			for i := range taints {
				taints[i].TimeAdded = added.carry(p.taintTimes, pools.Name(p.node, pool), device, taints[i], &now)
			}
			return taints
		}
		defer func() { p.taintTimes = added }()
	}
	p.describer.Wishes = p.wishes()
	resources, omissions := p.describer.Slices(offered, pools.AttributesOf(configs), taints)
	publication := &Publication{
		Pools: map[string]int{}, Free: map[string]int{}, PFs: pfs, Conflicts: conflicts, Omissions: omissions,
	}
	var published []*tables.Pool
	for name, devs := range assignment {
		if _, ok := resources.Pools[pools.Name(p.node, name)]; !ok && len(held[name]) == len(devs) {
			continue
		}
		pool := &tables.Pool{Name: name}
		for _, dev := range devs {
			pool.Devices = append(pool.Devices, dev.Name)
			if hasFree(dev, p.allocations, txn) {
				pool.Free = append(pool.Free, dev.Name)
			}
		}
		slices.Sort(pool.Devices)
		slices.Sort(pool.Free)
		published = append(published, pool)
		publication.Pools[name] = len(pool.Devices)
		publication.Free[name] = len(pool.Free)
	}
	return resources, publication, published
}

// keepMissingPFs keeps a pool's previous PFs listed for that pool if they currently have no device in any pool.
func keepMissingPFs(pfs, before map[string][]string) {
	var present []string
	for _, names := range pfs {
		present = append(present, names...)
	}
	for pool, names := range before {
		for _, name := range names {
			if !slices.Contains(present, name) {
				pfs[pool] = append(pfs[pool], name)
			}
		}
		slices.Sort(pfs[pool])
	}
}

// record updates the state, the metrics and the log if the publication has changed.
func (p *publisher) record(publication *Publication) {
	state, _ := p.state.get()
	if state.Publication != nil && reflect.DeepEqual(*state.Publication, *publication) {
		return
	}
	p.metrics.published(state.Publication, publication)
	p.logNew(publication)
	p.state.update(func(s *State) { s.Publication = publication })
}

// logNew logs each conflict and omission once, when it first appears.
func (p *publisher) logNew(publication *Publication) {
	byKey := map[string]pools.Conflict{}
	var keys []string
	for _, c := range publication.Conflicts {
		byKey[c.Key()] = c
		keys = append(keys, c.Key())
	}
	for _, key := range p.conflicts.Replace(keys...) {
		c := byKey[key]
		log := p.log.With(slog.String("device", c.Device), slog.Any("pools", c.Pools))
		if c.Prepared {
			log.Error("Device is prepared in more than one pool and is not advertised")
		} else {
			log.Error("Device matches more than one pool", slog.String("pool", c.Pool))
		}
	}
	for _, o := range p.omissions.Replace(publication.Omissions...) {
		log := p.log.With(slog.String("pool", o.Pool), slog.String("reason", o.Reason))
		if o.Device == "" {
			log.Error("Pool cannot be published and is left out")
		} else {
			log.Error("Attribute cannot be published and is left out",
				slog.String("device", o.Device), slog.String("attribute", string(o.Attribute)))
		}
	}
}
