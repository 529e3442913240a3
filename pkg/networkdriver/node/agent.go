// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package node

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/crdschema"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/services"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/usage"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicecell"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/controller"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/debug"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodeconfig"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodeconfig/ciliumnode"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/clusterview"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/bandwidth"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/tap"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
)

// hangLimit is how long work on a pod's devices may take before the agent counts as hung. The work's own timeouts and
// rollback can add up to over a minute. An overloaded node exceeds them by far, and a restart would add to its load.
const hangLimit = 3 * time.Minute

// Params are what the driver takes from the application. Another Hive application provides these and adds the driver's
// cell.
type Params struct {
	cell.In

	Config     wiring.Config
	Logger     *slog.Logger
	RootLogger cell.RootLogger
	Jobs       job.Group
	DB         *statedb.DB
	Clientset  kubernetes.Interface
	RESTConfig *rest.Config
	// PriorityClient is for requests that kubelet or the runtime wait for. The default is Clientset.
	PriorityClient client.PriorityClient `optional:"true"`
	Metrics        prometheus.Registerer
	Health         *health.Checks
	// Shutdowner stops the application if only a restart can fix the driver. Every hive provides one.
	Shutdowner hive.Shutdowner
	// StopLimit comes from an application that does not wait for its jobs indefinitely.
	StopLimit health.StopLimit `optional:"true"`
	// LocalAPI comes from the cell of package debugapi. Without it, cilium-dbg cannot ask the agent.
	LocalAPI *debugapi.AgentRoutes `optional:"true"`

	// The cell itself provides the rest.

	Devices     statedb.RWTable[*tables.DRADevice]
	Allocations statedb.RWTable[*tables.DRAAllocation]
	Reports     statedb.RWTable[*discovery.Report]
	Pools       statedb.RWTable[*tables.Pool]
	Journal     statedb.RWTable[*journal.Entry]
	Faults      statedb.RWTable[*tables.DeviceHealth]
	Kinds       devicecell.Kinds
	NetManagers *netmanager.Host
	Parts       Parts
}

// Agent holds the components that do not depend on the driver's name. Those that the controller uses are its fields.
type Agent struct {
	*controller.Controller
	params    Params
	bootID    string
	hostNetNS os.FileInfo
	networks  *ipam.Client
	guids     ipam.GUIDBlocks
	services  *services.Client
	policyAPI dynamic.Interface
	metrics   *metrics
	// firewall probes the kernel when it is first called.
	firewall func() firewall.Kernel
	// annotations are those of the NodeConfig.
	annotations concurrency.Watchable[map[string]string]
	// session is set before the phase Started.
	session *session
}

// NewAgent builds the agent and adds its jobs and probes to the application. It returns nil if the driver is disabled.
func NewAgent(p Params) (*Agent, error) {
	if !p.Config.Enabled() {
		return nil, nil
	}
	a, err := build(p)
	if err == nil {
		err = a.register()
	}
	if err != nil {
		return nil, fmt.Errorf("network driver: %w", err)
	}
	return a, nil
}

func (a *Agent) register() error {
	p := a.params
	p.Health.AddReadiness("network-driver", a.Ready)
	p.Health.AddLiveness("network-driver", a.alive)
	p.Jobs.Add(a.jobs()...)
	if p.LocalAPI != nil {
		routes := debug.NewHandler(p.DB, a)
		routes.ServeTaps(&tap.Taps{
			DB: p.DB, Allocations: p.Allocations, Rules: a.firewall, Limits: bandwidth.Counters{Logger: p.Logger},
		})
		p.LocalAPI.Handler = routes
	}
	if p.Config.AutoCreateCiliumNodeResource {
		publisher, err := ciliumnode.NewPublisher(p.Logger, p.RESTConfig, p.Config.NodeName)
		if err != nil {
			return err
		}
		p.Jobs.Add(a.job("cilium-node", phase.Alone, publisher.Run))
	}
	return nil
}

// build returns an agent. Nothing runs until its jobs are started.
func build(p Params) (_ *Agent, err error) {
	p.Config, err = p.Config.Complete()
	if err != nil {
		return nil, err
	}
	if err := executor.Handlers(p.Config.RefusedRuntimeHandlers).Validate(); err != nil {
		return nil, fmt.Errorf("--refused-runtime-handlers: %w", err)
	}
	if p.PriorityClient.Interface == nil {
		p.PriorityClient.Interface = p.Clientset
	}
	a := &Agent{params: p}
	a.firewall = sync.OnceValue(a.probeFirewall)
	a.bootID, err = wiring.ReadBootID()
	if err != nil {
		return nil, err
	}
	a.hostNetNS, err = executor.HostNetNS()
	if err != nil {
		return nil, err
	}
	a.metrics, err = registerMetrics(p)
	if err != nil {
		return nil, fmt.Errorf("register metrics: %w", err)
	}
	crds := &crdschema.Watcher{}
	flags := p.Config
	protected := crds.Protect(p.RESTConfig)
	configClient, err := nodeconfig.NewClient(protected)
	if err != nil {
		return nil, err
	}
	a.networks, err = ipam.NewClient(protected, p.PriorityClient.CoreV1())
	if err != nil {
		return nil, err
	}
	a.guids, err = ipam.NewGUIDBlocks(protected, flags.NodeName)
	if err != nil {
		return nil, err
	}
	a.services, err = services.NewClient(p.Logger, protected)
	if err != nil {
		return nil, err
	}
	a.policyAPI, err = dynamic.NewForConfig(client.WithPriority(protected))
	if err != nil {
		return nil, err
	}
	events := nodestatus.NewEvents(p.Clientset, flags.NodeName)
	statuses := nodeconfig.NewStatusWriter(p.Logger, configClient, flags.NodeName, events.ConditionChanged)
	statuses.OnForeignCRD(func(err error) { events.WarnNode(nodestatus.ReasonForeignCRD, err.Error()) })
	phases := phase.NewTracker()
	cluster := &clusterview.View{HasClusterCIDRs: flags.ClusterCIDRs != ""}
	a.Controller = controller.New(controller.Params{
		State: usage.State{
			NodeName: flags.NodeName, DB: p.DB, Devices: p.Devices, Allocations: p.Allocations, Reports: p.Reports,
			Faults: p.Faults, Entries: p.Journal, Pools: &pools.Applied{},
			DefaultParents: p.Kinds.DefaultParents, IsOn: p.Kinds.IsOn,
		},
		Logger: p.Logger, Clientset: p.Clientset, PriorityClient: p.PriorityClient.Interface,
		KubeletRootDir: flags.KubeletRootDir, SysfsPath: flags.SysfsPath, NRISocketPath: flags.NRISocketPath,
		AllowSharedRDMA: flags.AllowSharedRDMA,

		Node: nodeconfig.NewNodeWatcher(p.Logger, p.Clientset.CoreV1(), flags.NodeName),
		Configs: nodeconfig.NewWatcher(p.Logger, configClient, flags.NodeName,
			statuses.Observe, cluster.Observe, a.observeAnnotations),
		Statuses: statuses, Cluster: cluster, CRDs: crds, Events: events,
		NodeMetrics: a.metrics.node, Silent: &a.metrics.silent,
		ForeignMounts: &nodestatus.ForeignMounts{
			KubeletRootDir: flags.KubeletRootDir, NRISocketPath: flags.NRISocketPath,
			CDISpecDir: flags.CDISpecDir, GateHookPath: flags.GateHookPath,
			JournalDir: flags.JournalDir, JournalBackupDir: flags.JournalBackupDir,
		},
		NetManagers: p.NetManagers, Supervisor: health.NewSupervisor(p.Logger), Phases: phases,
		Lock: journal.NewNodeLock(a.newJournal(), phases), NewJournal: a.newJournal, NewSession: a.newSession,
	})
	return a, nil
}

// observeAnnotations passes on what the operator has written on the NodeConfig, which may be nil.
func (a *Agent) observeAnnotations(config *v2alpha1.CiliumNetworkDriverNodeConfig) {
	if config != nil {
		a.annotations.Set(config.Annotations)
	}
}

func (a *Agent) probeFirewall() firewall.Kernel {
	kernel, err := firewall.Probe()
	if err != nil {
		a.Logger.Warn("The kernel can count dropped packets, but cannot show all of them", "error", err)
	}
	return kernel
}

// alive is the liveness check. It fails only for problems that a restart can fix: work that hangs in the kernel, and a
// job that keeps failing for an internal reason.
func (a *Agent) alive() error {
	if s := a.startedSession(); s != nil {
		if work := s.Hooks.Stuck(hangLimit); work != "" {
			return errors.New(work)
		}
		if work := s.Manager.Stuck(hangLimit); work != "" {
			return errors.New(work)
		}
	}
	return a.Supervisor.Hopeless(a.restartHelps)
}

// newJournal returns a journal that has no driver's name.
func (a *Agent) newJournal() *journal.Journal {
	p := a.params
	return claim.JournalFor(p.Logger, p.Config, wiring.Driver{BootID: a.bootID}, p.DB, p.Journal)
}
