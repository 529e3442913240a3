// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package dra connects the driver to kubelet and to the scheduler. It registers a kubelet plugin for Dynamic Resource
// Allocation, forwards kubelet's calls, and publishes the devices as ResourceSlices.
package dra

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cilium/statedb"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/required"
)

// This file decides when the node's devices are published. For example, with a RetryInterval of 5 seconds:
//
//  1. Run creates the sockets and waits for kubelet (register.go). It publishes nothing yet.
//  2. Kubelet registers the driver, and Run starts the publisher. The publisher computes the ResourceSlices from the
//     tables (publisher.go), and the writer sends them to the API server (slicewriter.go).
//  3. An hour later, someone deletes the registration socket. Run reports the loss in the [State], waits about 5
//     seconds, and registers again. The publisher runs on meanwhile. If the new registration lasts less than a minute,
//     the next delay is twice as long.
//  4. If MaxAttempts attempts in a row fail, Run stops the publisher and returns the error.

const (
	// stableAfter is how long a registration must last before the back-off is reset.
	stableAfter = time.Minute
	// maxLossBackoff is the longest delay before the driver registers again after a lost registration.
	maxLossBackoff = time.Minute
	// kubeletMaxBackoff is above the longest delay after which kubelet calls a socket again, which is 122 seconds.
	kubeletMaxBackoff = 150 * time.Second
)

// Config holds the driver's names and its settings for registration with kubelet.
type Config struct {
	// DriverName is the DRA driver name.
	DriverName string
	// NodeName is the Kubernetes node.
	NodeName string
	// KubeletRootDir is kubelet's data directory. The path must be the same on the node and in the agent's container.
	KubeletRootDir string

	// RetryInterval is the time between two attempts to register.
	RetryInterval time.Duration
	// Timeout is how long one attempt may take.
	Timeout time.Duration
	// MaxAttempts is the number of attempts after which the registration counts as failed.
	MaxAttempts int
}

// Params are the dependencies of a [Driver].
type Params struct {
	Logger *slog.Logger
	Config Config
	// Client publishes ResourceSlices. PriorityClient is the priority client, which reads claims while kubelet waits.
	Client, PriorityClient kubernetes.Interface
	Claims                 Claims
	Metadata               Metadata
	Runtime                Runtime
	DB                     *statedb.DB
	Devices                statedb.Table[*tables.DRADevice]
	Allocations            statedb.Table[*tables.DRAAllocation]
	// Faults lists the unhealthy devices, and Health checks the devices.
	Faults statedb.Table[*tables.DeviceHealth]
	Health Health
	// Pools receives the published pools.
	Pools   statedb.RWTable[*tables.Pool]
	Metrics *Metrics

	// The published slices also follow the fields below.

	// NodeUID returns the owner of the slices, or "" if no Node is known, and a channel that is closed when it changes.
	NodeUID func() (kubetypes.UID, <-chan struct{})
	// Reconnected returns a channel that is closed when a lost connection to the API server is back. The driver then
	// lists its slices again, because etcd may have been restored.
	Reconnected func() <-chan struct{}
	// Reservations are the VFs that pods had before a boot. The scheduler gets no capacity for them.
	Reservations *pools.Reservations
	// Wishes returns the wishes that belong to the last call of [Driver.SetPools].
	Wishes func() *wishes.Merged
}

// Driver registers with kubelet and publishes ResourceSlices.
type Driver struct {
	log       *slog.Logger
	config    Config
	priority  kubernetes.Interface
	claims    Claims
	reporter  *reporter
	metadata  Metadata
	runtime   Runtime
	state     *tracker
	metrics   *Metrics
	publisher *publisher
	writer    *sliceWriter
	// lastWait is how long the sockets stay after the last attempt to register.
	lastWait time.Duration
}

// New returns a driver that does nothing before [Driver.Run].
func New(p Params) *Driver {
	required.Fields(p)
	state := &tracker{}
	// The writer is the first to notice an API server that drops taints. It closes this channel for the publisher.
	taintless := make(chan struct{})
	writer := &sliceWriter{
		log: p.Logger, client: p.Client, driver: p.Config.DriverName, node: p.Config.NodeName,
		state: state, metrics: p.Metrics,
		taintless: sync.OnceFunc(func() {
			p.Logger.Warn("The API server does not store device taints (feature gate " + featureTaints +
				"): unusable devices are unpublished, and other unhealthy devices stay published")
			close(taintless)
		}),
		failing: map[string]error{}, dropped: map[string]error{},
		nodeUID: p.NodeUID, reconnected: p.Reconnected,
	}
	return &Driver{
		log: p.Logger, config: p.Config, priority: p.PriorityClient, claims: p.Claims,
		metadata: p.Metadata, runtime: p.Runtime, state: state, metrics: p.Metrics, reporter: newReporter(p),
		writer: writer, lastWait: kubeletMaxBackoff,
		publisher: &publisher{
			log: p.Logger, db: p.DB, devices: p.Devices, allocations: p.Allocations, faults: p.Faults,
			taintless: taintless, table: p.Pools, reservations: p.Reservations, wishes: p.Wishes,
			node: p.Config.NodeName, describer: pools.NewDescriber(p.Config.NodeName),
			state: state, metrics: p.Metrics,
			waitForAccess: writer.waitForAccess, features: writer.features, write: writer.write,
		},
	}
}

// SetPools sets the configured pools. It may be called at any time. Nothing is published before the first call.
func (d *Driver) SetPools(configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig) {
	d.publisher.setPools(configs)
}

// State returns the current state, and a channel that is closed when the state changes.
func (d *Driver) State() (State, <-chan struct{}) { return d.state.get() }

// Run registers with kubelet, and registers again whenever the registration is lost. It publishes only after the first
// registration, because the scheduler would otherwise send pods that the node cannot start. Call Run after the device
// and allocation tables are restored, because kubelet's calls arrive immediately.
//
// Run returns nil when the context is done. It returns an error if all registration attempts fail or if the publisher
// stops. In every case the sockets are removed. The ResourceSlices stay for a restarted agent; if none starts, kubelet
// deletes them.
//
// Run may be called again after it returns. The error for failed registration has a method
// AwaitChange(context.Context), which returns when kubelet's registration directory changes.
func (d *Driver) Run(ctx context.Context) error {
	if err := d.config.validate(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var publishing sync.WaitGroup
	var publishErr error
	defer func() {
		cancel(nil)
		publishing.Wait()
		d.writer.stop()
		// The writer has to stop first, because its last success would clear the problem.
		if publishErr != nil {
			d.state.setProblem(problemOf(publishErr))
		}
	}()
	publish := func() {
		err := d.publisher.run(ctx)
		if ctx.Err() == nil {
			publishErr = err
			cancel(fmt.Errorf("publish ResourceSlices: %w", err))
		}
	}
	startPublishing := sync.OnceFunc(func() { publishing.Go(panics.Guard(publish)) })
	return d.stayRegistered(ctx, startPublishing)
}

// stayRegistered registers with kubelet, and again after each loss, until the context ends or all attempts of one
// registration fail. It calls registered after each success.
func (d *Driver) stayRegistered(ctx context.Context, registered func()) error {
	retry := concurrency.NewBackoff(d.config.RetryInterval, max(d.config.RetryInterval, maxLossBackoff))
	for {
		server, err := d.register(ctx)
		if ctx.Err() != nil {
			return causeOf(ctx)
		}
		if err != nil {
			return err
		}
		registered()

		since := time.Now()
		lost := server.watch(ctx)
		server.stop()
		d.metrics.setRegistered(false)
		d.state.update(func(s *State) {
			s.Registered = false
			s.RegistrationError = lost
		})
		if ctx.Err() != nil {
			return causeOf(ctx)
		}
		if time.Since(since) > stableAfter {
			retry.Reset()
		}
		delay := retry.Next()
		d.log.Error("Registration with kubelet was lost, registering again",
			slog.String("error", lost.Error()), slog.Duration("wait", delay))
		if !concurrency.Sleep(ctx, delay) {
			return causeOf(ctx)
		}
	}
}

// causeOf returns the error that canceled the context, or nil if the caller of [Driver.Run] canceled it.
func causeOf(ctx context.Context) error {
	if cause := context.Cause(ctx); !errors.Is(cause, ctx.Err()) {
		return cause
	}
	return nil
}
