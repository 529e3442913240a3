// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"
	"k8s.io/client-go/dynamic"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/ipam/guids"
	"github.com/cilium/networkdriver/pkg/networkdriver/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodeconfig"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/podnet"
	"github.com/cilium/networkdriver/pkg/problem"
)

// minKubernetes is the first release that has DRA as a stable API.
const minKubernetes = "1.34"

// reportInterval is how long the agent collects changes before it recomputes the node config's status.
const reportInterval = 250 * time.Millisecond

// hangLimit is how long work for the container runtime may take before the agent counts as hung.
const hangLimit = time.Minute

// stepHangLimit is the corresponding limit for a claim's background step, whose own timeouts and rollback can add up to
// over a minute.
const stepHangLimit = 3 * time.Minute

// apiTimeout is how long the agent waits for the API server to return the node's configuration and claims. After that,
// the agent starts from the node's journal.
const apiTimeout = 5 * time.Second

// listRetryDelay is the pause after the node's pods could not be listed.
const listRetryDelay = 2 * time.Second

// hasDevicesTimeout limits the search for pods with devices when there is no node config. New configs wait during that
// search.
const hasDevicesTimeout = 30 * time.Second

const bootIDPath = "/proc/sys/kernel/random/boot_id"

// agent follows the NodeConfig: it starts the session, keeps it configured, and reports its status.
type agent struct {
	Params
	// kinds are in the order in which their managers start.
	kinds      []device.Kind
	supervisor *supervisor
	lock       *nodeLock
	node       *ownNode
	crds       *crdGuard
	bootID     string
	hostNetNS  os.FileInfo
	events     *nodestatus.Events
	configs    *nodeconfig.Watcher
	statuses   *nodeconfig.StatusWriter
	networks   *ipam.Client
	guids      guids.Blocks
	policyAPI  dynamic.Interface
	metrics    *metrics
	// rules probes the kernel when it is first called.
	rules func() firewall.Kernel
	// silent lists the PFs that report no counters for VFs with a userspace driver.
	silent *concurrency.Watchable[[]string]
	// annotations are those of the NodeConfig.
	annotations concurrency.Watchable[map[string]string]
	// foreignMounts is the problem with the mounts of other programs in the agent's container, or "".
	foreignMounts concurrency.Watchable[string]

	checks checkState
	// survey has the one socket for the kernel's events of all pods, which also serves the device managers.
	survey podnet.Survey

	// started is closed once the session exists.
	started chan struct{}
	// notReady is the reason why the driver is not serving. The readiness check reports it.
	notReady atomic.Pointer[nodestatus.Problem]

	// Only the goroutine of run uses the fields below. The exception is session, which is set before started is closed.

	// config is the newest node config, or nil if there is none. active has the applied one.
	config *v2alpha1.CiliumNetworkDriverNodeConfig
	active *merger
	// modes are those of the last merge that knew the node's pods, which may be from the agent's previous run.
	modes wishes.Modes
	// pendingDue fires when the claims of the pending pods must be read again. It may be nil.
	pendingDue <-chan time.Time
	// waiting is set until the node config is known. tooOld is set if the Kubernetes version is not supported.
	waiting *nodestatus.Problem
	tooOld  *nodestatus.Problem
	// foreign is set while the CRDs are not usable. outdated is set while they lack only newer fields.
	foreign  *nodestatus.Problem
	outdated *nodestatus.Problem
	// invalid is set if config is invalid. restart is set if a change in config needs a restart of the agent.
	invalid *nodestatus.Problem
	restart *nodestatus.Problem
	// last is set while config comes from the journal, because the API server has not answered.
	last    *nodestatus.Problem
	session *session
	// applied is the config to save in the journal.
	applied *concurrency.Watchable[*applied]
}

// applied is the node config that is in effect, or nil if there is none.
type applied struct {
	config *v2alpha1.CiliumNetworkDriverNodeConfig
}

// newAgent returns an agent. Nothing runs until its jobs are started.
func newAgent(p Params) (*agent, error) {
	kinds, err := inStartOrder(p.Kinds)
	if err != nil {
		return nil, err
	}
	bootID, err := os.ReadFile(bootIDPath)
	if err != nil {
		return nil, fmt.Errorf("read the kernel's boot id: %w", err)
	}
	hostNetNS, err := executor.HostNetNS()
	if err != nil {
		return nil, err
	}
	silent := &concurrency.Watchable[[]string]{}
	metrics, err := registerMetrics(p, silent)
	if err != nil {
		return nil, fmt.Errorf("register metrics: %w", err)
	}
	crds := &crdGuard{log: p.Logger, config: p.RESTConfig}
	p.RESTConfig = crds.Protect(p.RESTConfig)
	configClient, err := nodeconfig.NewClient(p.RESTConfig)
	if err != nil {
		return nil, err
	}
	networkClient, err := ipam.NewClient(p.RESTConfig, p.PriorityClient.CoreV1())
	if err != nil {
		return nil, err
	}
	guidBlocks, err := guids.New(p.RESTConfig, p.Config.NodeName)
	if err != nil {
		return nil, err
	}
	policyClient, err := dynamic.NewForConfig(client.WithPriority(p.RESTConfig))
	if err != nil {
		return nil, err
	}
	events := nodestatus.NewEvents(p.Clientset, p.Config.NodeName)
	statuses := nodeconfig.NewStatusWriter(p.Logger, configClient, p.Config.NodeName, events.ConditionChanged)
	statuses.OnForeignCRD(func(err error) { events.WarnNode(nodestatus.ReasonForeignCRD, err.Error()) })
	a := &agent{
		Params:     p,
		kinds:      kinds,
		supervisor: newSupervisor(p.Logger),
		node:       newOwnNode(p.Logger, p.Clientset.CoreV1().Nodes(), p.Config.NodeName),
		crds:       crds,
		bootID:     strings.TrimSpace(string(bootID)),
		hostNetNS:  hostNetNS,
		events:     events,
		statuses:   statuses,
		networks:   networkClient,
		guids:      guidBlocks,
		policyAPI:  policyClient,
		metrics:    metrics,
		silent:     silent,
		started:    make(chan struct{}),
		applied:    &concurrency.Watchable[*applied]{},
		waiting:    &nodestatus.Problem{Reason: nodestatus.ReasonStarting, Message: "waiting for the Kubernetes API"},
	}
	a.configs = nodeconfig.NewWatcher(p.Logger, configClient, p.Config.NodeName, statuses.Observe, a.observeAnnotations)
	a.rules = sync.OnceValue(a.probeRules)
	a.lock = newNodeLock(a.newJournal(""))
	a.notReady.Store(a.waiting)
	return a, nil
}

func (a *agent) probeRules() firewall.Kernel {
	kernel, err := firewall.Probe()
	if err != nil {
		a.Logger.Warn("The kernel can count dropped packets, but cannot show all of them", "error", err)
	}
	return kernel
}

// newJournal returns the node's journal. Before the session exists, the agent uses a journal without a driver name,
// which only reads entries and the saved NodeConfig.
func (a *agent) newJournal(driverName string) *journal.Journal {
	return journal.New(journal.Params{
		Logger: a.Logger, DB: a.DB, Table: a.Journal, Dir: a.Config.JournalDir, BootID: a.bootID,
		Backup: a.Config.JournalBackupDir, DriverName: driverName, NodeName: a.Config.NodeName,
	})
}

// ready is the readiness check.
func (a *agent) ready() error {
	if p := a.notReady.Load(); p != nil {
		return fmt.Errorf("%s: %s", p.Reason, p.Message)
	}
	return nil
}

// alive is the liveness check. It fails only for problems that a restart can fix: work that hangs in the kernel, and a
// job that keeps failing for an internal reason.
func (a *agent) alive() error {
	if s := a.startedSession(); s != nil {
		if work := cmp.Or(s.Hooks.Stuck(hangLimit), s.Manager.Stuck(stepHangLimit)); work != "" {
			return errors.New(work)
		}
	}
	return a.supervisor.hopeless()
}

// startedSession returns the session, or nil if there is none yet. Any goroutine may call it.
func (a *agent) startedSession() *session {
	if !isClosed(a.started) {
		return nil
	}
	return a.session
}

// run is the driver's main loop. It starts a session when the first valid node config arrives, or if pods already have
// devices. The session lasts until the agent stops. Later configs change the session's pools and device managers. While
// the API server is unreachable, the last applied config serves as the first one.
func (a *agent) run(ctx context.Context, health cell.Health) error {
	a.Logger.Info("Starting the network driver", "node", a.Config.NodeName, "sysfs", a.Config.SysfsPath)
	a.NetManagers.CoverLinks()
	a.removeStaleSocket(v2alpha1.DefaultDriverName)
	cluster := make(chan *nodestatus.Problem, 1)
	go panics.Guard(func() {
		tooOld := a.checkKubernetes(ctx)
		a.node.wait(ctx)
		cluster <- tooOld
	})()
	maxWait := time.NewTimer(apiTimeout)
	defer maxWait.Stop()
	var events <-chan nodeconfig.Event // nil until the cluster is known
	for ctx.Err() == nil {
		watch := statedb.NewWatchSet()
		if events != nil && a.tooOld == nil {
			a.followCRDs(ctx, watch)
		}
		if a.active != nil && a.refresh(a.active, watch) {
			a.configure(ctx, a.active)
		}
		a.report(watch, health)
		waiting, cancel := context.WithCancel(ctx)
		changed := make(chan struct{})
		go panics.Guard(func() {
			defer close(changed)
			_, _ = watch.Wait(waiting, reportInterval)
		})()
		select {
		case a.tooOld = <-cluster:
			events = a.configs.Events()
			a.waiting = &nodestatus.Problem{Reason: nodestatus.ReasonStarting,
				Message: problem.Sprintf("reading the node's CiliumNetworkDriverNodeConfig").
					Fix("if this lasts, check that its CRD is installed")}
			if a.tooOld != nil {
				maxWait.Stop()
			}
		case event := <-events:
			maxWait.Stop()
			a.config, a.last, a.waiting = event.Config, nil, nil
			a.metrics.node.LastConfig.Set(0)
			if a.tooOld == nil {
				a.apply(ctx)
			}
		case <-maxWait.C:
			a.startFromLast("the API server has not answered since the agent started")
		case <-a.pendingDue:
			a.notePending(ctx)
		case <-changed:
		}
		cancel()
		<-changed
	}
	return nil
}

// checkKubernetes returns the reason why the cluster is not supported, or nil. On an unsupported cluster the driver
// does not register with kubelet, but the rest of the agent keeps running.
func (a *agent) checkKubernetes(ctx context.Context) *nodestatus.Problem {
	found, err := client.WaitForVersion(ctx, a.Clientset.Discovery(), minKubernetes, a.Logger)
	switch {
	case ctx.Err() != nil:
		return nil
	case err != nil:
		a.Logger.Error("The network driver is disabled on this Kubernetes version", "error", err)
		return &nodestatus.Problem{Reason: nodestatus.ReasonKubernetesVersion, Message: err.Error()}
	}
	a.Logger.Info("Kubernetes is supported", "version", found, "needed", minKubernetes)
	return nil
}
