// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package controller is the agent's main loop. It waits for the NodeConfig, has the session built, applies each change
// of the config and of its wishes, and reports the node's status. [Controller.Run] is the place to start reading.
package controller

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/client-go/kubernetes"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/crdschema"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/usage"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicecell"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/devicecheck"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodeconfig"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/clusterview"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/metadata"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
	"github.com/cilium/networkdriver/pkg/problem"
)

// minKubernetes is the first release that has DRA as a stable API.
const minKubernetes = "1.34"

// reportInterval is how long the agent collects changes before it recomputes the node config's status.
const reportInterval = 250 * time.Millisecond

// Params are the dependencies of a [Controller].
type Params struct {
	usage.State
	Logger *slog.Logger
	// PriorityClient is for requests that kubelet or the runtime wait for.
	Clientset, PriorityClient kubernetes.Interface
	// These are the flags of the same names.
	KubeletRootDir, SysfsPath, NRISocketPath string
	AllowSharedRDMA                          bool

	Node     *nodeconfig.NodeWatcher
	Configs  *nodeconfig.Watcher
	Statuses *nodeconfig.StatusWriter
	Cluster  *clusterview.View
	// CRDs makes unusable CRDs look like an unreachable API server to the components that use custom resources. They
	// keep what they know and retry, so running pods are not affected.
	CRDs          *crdschema.Watcher
	Events        *nodestatus.Events
	NodeMetrics   *nodestatus.Metrics
	ForeignMounts *nodestatus.ForeignMounts
	NetManagers   *netmanager.Host
	Supervisor    *health.Supervisor
	Lock          *journal.NodeLock
	// Phases learns of the phases Started and Configured.
	Phases *phase.Tracker
	// Silent lists the PFs that report no counters for VFs with a userspace driver.
	Silent *concurrency.Watchable[[]string]

	// NewJournal returns a journal without a driver name, which only reads entries and the saved NodeConfig. The
	// controller uses it before the session exists.
	NewJournal func() *journal.Journal
	// NewSession is called at most once. fromSavedConfig is true if spec is the saved one, because the API server
	// is silent.
	NewSession func(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec, fromSavedConfig bool) *Session
}

// Session has the components that depend on the driver's name, as far as the controller configures them or reports
// their state. A session lasts until the agent stops.
type Session struct {
	cell.In

	Driver wiring.Driver
	// Configs holds the configuration of the device managers.
	Configs   *discovery.Configs
	Managers  devicecell.Runners
	Inventory *discovery.Inventory
	// Leftovers is the tuning that releases could not restore.
	Leftovers *tuning.Leftovers

	Rules    pod.Rules
	Gate     *cdi.Files
	Metadata *metadata.Files

	Journal   *journal.Journal
	Startup   *allocation.Startup
	Returning allocation.ReturningClaims
	// Reservations are the VFs that belong to claims which the agent has not prepared yet.
	Reservations *pools.Reservations
	Consumers    *consumers.Checker
	IPAM         *ipam.BackgroundAllocator
	NRI          claim.Runtime
	Kubelet      *dra.Driver
}

// Controller follows the NodeConfig: it starts the session, keeps it configured, and reports its status.
type Controller struct {
	Params
	// OutsideClusterCIDRs names the API servers that --cluster-cidrs omits, or is "".
	OutsideClusterCIDRs concurrency.Watchable[string]
	// Tester is nil until the prepared devices are known.
	Tester atomic.Pointer[devicecheck.Tester]
	// notReady is the reason why the driver is not serving. The readiness check reports it.
	notReady atomic.Pointer[nodestatus.Problem]
	// lastView is the input of the latest status.
	lastView atomic.Pointer[nodestatus.View]

	// Only the goroutine of Run uses the fields below. The exception is session, which is set before the phase Started.

	// config is the newest node config, or nil if there is none. active has the applied one.
	config *v2alpha1.CiliumNetworkDriverNodeConfig
	active *merger
	// modes are those of the last merge that knew the node's pods, which may be from the agent's previous run.
	modes wishes.Modes
	// interfaces are the node's, for its status.
	interfaces nodestatus.Interfaces
	// passes says when the claims of the pending pods must be read again.
	passes passes
	// syncs is the count of [dra.State.Syncs] that has been followed.
	syncs uint64
	// noted has the claims of pending pods that an unfinished pass has read.
	noted map[kubetypes.NamespacedName]bool
	// waiting is set until the node config is known. tooOld is set if the Kubernetes version is not supported.
	waiting *nodestatus.Problem
	tooOld  *nodestatus.Problem
	// kubernetes is the API server's version, once it is known.
	kubernetes atomic.Pointer[version.Version]
	// unusableCRD is set while the CRDs are foreign or outdated.
	unusableCRD *nodestatus.Problem
	// invalid is set if config is invalid. restart is set if a change in config needs a restart of the agent.
	invalid *nodestatus.Problem
	restart *nodestatus.Problem
	// last is set while config comes from the journal, because the API server has not answered.
	last    *nodestatus.Problem
	session *Session
	// isConfigured is true once the device managers have their first configuration.
	isConfigured bool
	// applied is the config to save in the journal.
	applied concurrency.Watchable[*applied]
}

// applied is the node config that is in effect, or nil if there is none.
type applied struct {
	config *v2alpha1.CiliumNetworkDriverNodeConfig
}

// New returns a Controller that is not ready before it runs.
func New(p Params) *Controller {
	c := &Controller{
		Params:  p,
		waiting: &nodestatus.Problem{Reason: nodestatus.ReasonStarting, Message: "waiting for the Kubernetes API"},
	}
	c.notReady.Store(c.waiting)
	return c
}

// startedSession returns the session, or nil if there is none yet. Any goroutine may call it.
func (c *Controller) startedSession() *Session {
	if !c.Phases.Has(phase.Started) {
		return nil
	}
	return c.session
}

// Ready is the readiness check.
func (c *Controller) Ready() error {
	if p := c.notReady.Load(); p != nil {
		return fmt.Errorf("%s: %s", p.Reason, p.Message)
	}
	return nil
}

// Run is the driver's main loop. It starts a session when the first valid node config arrives, or if pods already have
// devices. The session lasts until the agent stops. Later configs change the session's pools and device managers. While
// the API server is unreachable, the last applied config serves as the first one.
func (c *Controller) Run(ctx context.Context, health cell.Health) error {
	c.Logger.Info("Starting the network driver", "node", c.NodeName, "sysfs", c.SysfsPath)
	c.NetManagers.CoverLinks()
	c.removeStaleSocket(v2alpha1.DefaultDriverName)
	cluster := make(chan *nodestatus.Problem, 1)
	go panics.Guard(func() {
		tooOld := c.checkKubernetes(ctx)
		c.Node.Wait(ctx)
		cluster <- tooOld
	})()
	maxWait := time.NewTimer(allocation.APITimeout)
	defer maxWait.Stop()
	var events <-chan nodeconfig.Event // nil until the cluster is known
	for ctx.Err() == nil {
		watch := statedb.NewWatchSet()
		if events != nil && c.tooOld == nil {
			c.followCRDs(ctx, watch)
		}
		if c.active != nil && c.refresh(c.active, watch) {
			c.configure(ctx, c.active)
		}
		if c.session != nil {
			c.followPublication(watch, c.session.Kubelet.State)
		}
		c.report(watch, health)
		waiting, cancel := context.WithCancel(ctx)
		changed := make(chan struct{})
		go panics.Guard(func() {
			defer close(changed)
			_, _ = watch.Wait(waiting, reportInterval)
		})()
		select {
		case c.tooOld = <-cluster:
			events = c.Configs.Events()
			c.waiting = &nodestatus.Problem{Reason: nodestatus.ReasonStarting,
				Message: problem.Sprintf("reading the node's CiliumNetworkDriverNodeConfig").
					Fix("if this lasts, check that its CRD is installed")}
			if c.tooOld != nil {
				maxWait.Stop()
			}
		case event := <-events:
			maxWait.Stop()
			c.Follow(ctx, event.Config)
		case <-maxWait.C:
			c.startFromSavedConfig("the API server has not answered since the agent started")
		case <-c.passes.due:
			c.passes.begin()
			c.notePending(ctx)
		case <-changed:
		}
		cancel()
		<-changed
	}
	return nil
}

// Follow takes the node config that the API server has, or nil if there is none. It must not be called beside Run.
func (c *Controller) Follow(ctx context.Context, config *v2alpha1.CiliumNetworkDriverNodeConfig) {
	c.config = config
	c.last = nil
	c.waiting = nil
	c.NodeMetrics.LastConfig.Set(0)
	if c.tooOld == nil {
		c.apply(ctx)
	}
}

// checkKubernetes returns the reason why the cluster is not supported, or nil. On an unsupported cluster the driver
// does not register with kubelet, but the rest of the agent keeps running.
func (c *Controller) checkKubernetes(ctx context.Context) *nodestatus.Problem {
	found, err := client.WaitForVersion(ctx, c.Clientset.Discovery(), minKubernetes, c.Logger)
	switch {
	case ctx.Err() != nil:
		return nil
	case err != nil:
		c.Logger.Error("The network driver is disabled on this Kubernetes version", "error", err)
		return &nodestatus.Problem{Reason: nodestatus.ReasonKubernetesVersion, Message: err.Error()}
	}
	c.Logger.Info("Kubernetes is supported", "version", found, "needed", minKubernetes)
	c.kubernetes.Store(found)
	return nil
}

// Kubernetes returns the API server's version, or nil if it has not answered yet. Any goroutine may call it.
func (c *Controller) Kubernetes() *version.Version { return c.kubernetes.Load() }

// followCRDs reports unusable CRDs. No node config arrives then, so it starts a session for the running pods.
func (c *Controller) followCRDs(ctx context.Context, watch *statedb.WatchSet) {
	state, changed := c.CRDs.State()
	watch.Add(changed)
	if state.Problem == "" {
		c.unusableCRD = nil
		return
	}
	if c.unusableCRD != nil && c.unusableCRD.Message == state.Problem {
		return
	}
	reason := nodestatus.ReasonForeignCRD
	if state.IsOutdated {
		reason = nodestatus.ReasonOutdatedCRD
	}
	c.unusableCRD = &nodestatus.Problem{Reason: reason, Message: state.Problem}
	c.Events.WarnNode(reason, state.Problem)
	c.startFromSavedConfig("the CRDs are not usable")
	if c.session == nil {
		c.serveExisting(ctx, v2alpha1.DefaultDriverName)
	}
}
