// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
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
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/usage"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface/ciliumvlan"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/controller"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/debug"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodeconfig"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodeconfig/ciliumnode"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/clusterview"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/bandwidth"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/tap"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// hangLimit is how long work on a pod's devices may take before the agent counts as hung. The work's own timeouts and
// rollback can add up to over a minute. An overloaded node exceeds them by far, and a restart would add to its load.
const hangLimit = 3 * time.Minute

const bootIDPath = "/proc/sys/kernel/random/boot_id"

// Params are what the driver takes from the application. Another Hive application provides these and adds [Cell].
type Params struct {
	cell.In

	Config     Config
	Logger     *slog.Logger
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
	// LocalAPI comes from the cell of package debugapi. Without it, cilium-dbg cannot ask the agent.
	LocalAPI *debugapi.AgentRoutes `optional:"true"`

	// The cell itself provides the rest.

	Devices     statedb.RWTable[*tables.DRADevice]
	Allocations statedb.RWTable[*tables.DRAAllocation]
	Reports     statedb.RWTable[*discovery.Report]
	Pools       statedb.RWTable[*tables.Pool]
	Journal     statedb.RWTable[*journal.Entry]
	Faults      statedb.RWTable[*tables.DeviceHealth]
	Kinds       []DeviceKind `group:"network-driver-device-kinds"`
	NetManagers *netmanager.Host
	Cilium      *ciliumvlan.Detector
}

// agent holds the components that do not depend on the driver's name. Those that the controller uses are its fields.
type agent struct {
	Params
	*controller.Controller
	// kinds are in the order in which their managers start.
	kinds     []device.Kind
	bootID    string
	hostNetNS os.FileInfo
	networks  *ipam.Client
	guids     ipam.GUIDBlocks
	policyAPI dynamic.Interface
	metrics   *metrics
	// rules probes the kernel when it is first called.
	rules func() firewall.Kernel
	// annotations are those of the NodeConfig.
	annotations concurrency.Watchable[map[string]string]
	// survey has the one socket for the kernel's events of all pods, which also serves the device managers.
	survey drift.Survey
	// session is set before the phase Started.
	session *session
}

func register(p Params) error {
	if !p.Config.enabled() {
		return nil
	}
	if err := addAgent(p); err != nil {
		return fmt.Errorf("network driver: %w", err)
	}
	return nil
}

// addAgent builds the agent and adds its jobs and probes to the application.
func addAgent(p Params) (err error) {
	p.Config, err = p.Config.complete()
	if err != nil {
		return err
	}
	if p.PriorityClient.Interface == nil {
		p.PriorityClient.Interface = p.Clientset
	}
	a, err := newAgent(p)
	if err != nil {
		return err
	}
	p.Health.AddReadiness("network-driver", a.Ready)
	p.Health.AddLiveness("network-driver", a.alive)
	p.Jobs.Add(a.jobs()...)
	if p.LocalAPI != nil {
		routes := debug.NewHandler(p.DB, a)
		routes.ServeTaps(&tap.Taps{
			DB: p.DB, Allocations: p.Allocations, Rules: a.rules, Limits: bandwidth.Counters{Logger: p.Logger},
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

// newAgent returns an agent. Nothing runs until its jobs are started.
func newAgent(p Params) (_ *agent, err error) {
	a := &agent{Params: p}
	a.rules = sync.OnceValue(a.probeRules)
	a.kinds, err = inStartOrder(p.Kinds)
	if err != nil {
		return nil, err
	}
	a.bootID, err = readBootID()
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
			DefaultParents: subinterface.DefaultDevices, IsOn: subinterface.IsOn,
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
		Lock: journal.NewNodeLock(a.newJournal(""), phases), NewJournal: a.newJournal, NewSession: a.newSession,
	})
	return a, nil
}

func readBootID() (string, error) {
	bootID, err := os.ReadFile(bootIDPath)
	if err != nil {
		return "", fmt.Errorf("read the kernel's boot id: %w", err)
	}
	return strings.TrimSpace(string(bootID)), nil
}

// observeAnnotations passes on what the operator has written on the NodeConfig, which may be nil.
func (a *agent) observeAnnotations(config *v2alpha1.CiliumNetworkDriverNodeConfig) {
	if config != nil {
		a.annotations.Set(config.Annotations)
	}
}

func (a *agent) probeRules() firewall.Kernel {
	kernel, err := firewall.Probe()
	if err != nil {
		a.Logger.Warn("The kernel can count dropped packets, but cannot show all of them", "error", err)
	}
	return kernel
}

// newJournal returns a journal in the node's directories.
func (a *agent) newJournal(driverName string) *journal.Journal {
	return journal.New(journal.Params{
		Logger: a.Logger, DB: a.DB, Table: a.Journal, Dir: a.Config.JournalDir, BootID: a.bootID,
		Backup: a.Config.JournalBackupDir, DriverName: driverName, NodeName: a.Config.NodeName,
	})
}

// alive is the liveness check. It fails only for problems that a restart can fix: work that hangs in the kernel, and a
// job that keeps failing for an internal reason.
func (a *agent) alive() error {
	if s := a.startedSession(); s != nil {
		if work := cmp.Or(s.hooks.Stuck(hangLimit), s.manager.Stuck(hangLimit)); work != "" {
			return errors.New(work)
		}
	}
	return a.Supervisor.Hopeless(restartHelps)
}

// startedSession returns the session, or nil if there is none yet. Any goroutine may call it.
func (a *agent) startedSession() *session {
	if !a.Phases.Has(phase.Started) {
		return nil
	}
	return a.session
}

// sessionJournal returns the journal that has the driver's name, or nil if there is no session yet.
func (a *agent) sessionJournal() *journal.Journal {
	if s := a.startedSession(); s != nil {
		return s.Journal
	}
	return nil
}
