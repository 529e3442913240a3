// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package agent

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/admission"
	"github.com/cilium/networkdriver/internal/agent/admission/consumers"
	"github.com/cilium/networkdriver/internal/agent/allocation/executor"
	"github.com/cilium/networkdriver/internal/agent/claimstatus"
	"github.com/cilium/networkdriver/internal/agent/containerfiles/cdi"
	"github.com/cilium/networkdriver/internal/agent/containerfiles/metadata"
	"github.com/cilium/networkdriver/internal/agent/dad"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/agent/device/inventory"
	"github.com/cilium/networkdriver/internal/agent/device/ownership"
	"github.com/cilium/networkdriver/internal/agent/dhcp"
	"github.com/cilium/networkdriver/internal/agent/dra"
	"github.com/cilium/networkdriver/internal/agent/health"
	"github.com/cilium/networkdriver/internal/agent/ipam"
	"github.com/cilium/networkdriver/internal/agent/nri"
	"github.com/cilium/networkdriver/internal/agent/podnet"
	"github.com/cilium/networkdriver/internal/agent/policy"
	"github.com/cilium/networkdriver/internal/kernel/firewall"
	"github.com/cilium/networkdriver/internal/kernel/hostnet"
	"github.com/cilium/networkdriver/internal/kernel/rdmaport"
	"github.com/cilium/networkdriver/internal/util/watchable"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nicowner"
)

// gatesDir is the subdirectory of the journal directory that holds the files that the gate hook reads.
const gatesDir = "gates"

// session holds the components that depend on the driver's name. It lasts until the agent stops.
type session struct {
	*Lifecycle
	nodeState
	agent *Agent
	log   *slog.Logger
	// spec is the config that the session started with. It determines the registration with kubelet.
	spec v2alpha1.CiliumNetworkDriverNodeConfigSpec

	inventory *inventory.Inventory
	mover     *podnet.Mover
	announcer *podnet.Announcer
	writer    *claimstatus.Writer
	gate      *cdi.Files
	metadata  *metadata.Files
	keeper    *ipam.BackgroundKeeper
	guard     *consumers.Guard
	enforcer  *policy.Enforcer
	health    *health.Monitor
	nri       *nri.Plugin
	kubelet   *dra.Driver

	// configs holds the configuration of the device managers.
	configs  *managerConfigs
	managers []*managerRunner

	// fromLast is true if the session started from the saved node config, because the API server did not answer.
	fromLast bool
	// otherAgent and journalOnly are status messages. The first is set while another agent holds the node's lock, the
	// second while the state comes from the journal alone.
	otherAgent, journalOnly watchable.Value[string]
	// compared is closed once the restored devices have been compared with the claims.
	compared chan struct{}
}

// newSession builds a session without starting it. The session publishes no devices before [session.configure].
func (a *Agent) newSession(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec) *session {
	log, driver, node := a.Logger.With("driver", spec.DriverName), spec.DriverName, a.Config.NodeName
	records := a.newJournal(driver)
	state := nodeState{
		node: node, db: a.DB, devices: a.Devices, allocations: a.Allocations, journal: records, pools: &configuredPools{},
	}
	devices := inventory.New(a.Logger, a.DB, a.Devices, a.Reports, a.Allocations)
	configs := &managerConfigs{}
	runners, managers := a.newManagers(log, state, devices, configs)

	cache := claimstatus.NewCache()
	claims := cache.Client(a.PriorityClient.ResourceV1())
	writer := claimstatus.NewWriter(claimstatus.WriterParams{
		Logger: log, DB: a.DB, Allocations: a.Allocations, Faults: a.Faults,
		Client: claims, Background: cache.Client(a.Clientset.ResourceV1()), Cache: cache,
		DriverName: driver, NodeName: node, BootID: a.bootID, JournalID: records.ID,
	})
	gate := cdi.NewFiles(cdi.Params{
		Logger: log, Folder: a.Config.CDISpecDir, Driver: driver,
		Hook: a.Config.GateHookPath, Places: filepath.Join(a.Config.JournalDir, gatesDir),
	})
	guard := &consumers.Guard{
		Driver: driver, Node: node, Client: a.Clientset.CoreV1(), Prompt: a.PriorityClient.CoreV1(),
		DB: a.DB, Allocations: a.Allocations, Owed: records.ClaimsToReprepare, Events: a.events, Pool: state.pools.named,
		HostNetNS: a.hostNetNS,
	}
	files := metadata.New(metadata.Params{
		Logger: log, Driver: driver, Node: node,
		PluginDir: dra.PluginDir(a.Config.KubeletRootDir, driver), CDIFolder: a.Config.CDISpecDir,
		Client: a.Clientset, DB: a.DB, Devices: a.Devices, Allocations: a.Allocations,
		Owed: records.ClaimsToReprepare, Attributes: state.pools.attributes, GateOpened: gate.WasOpened, RDMADevices: rdmaport.In,
	})
	annotations := consumers.WatchAnnotations(guard)
	vms := consumers.VMs{Guard: guard}
	metadata.ServeKubeVirt(files, vms.Of)
	keeper := ipam.NewBackgroundKeeper(ipam.Params{
		Logger: log, Objects: a.networks, Node: node, Held: state.held, Metrics: a.metrics.ipam,
		NodeAddresses: hostnet.OwnAddresses(log),
	})
	ipam.ExplainHolders(keeper.Keeper, a.Clientset.CoreV1())
	checkers := map[types.DeviceManagerType]executor.DriftChecker{}
	for _, m := range managers {
		checkers[m.Type()] = m
	}
	owners := ownership.NICs{Dir: nicowner.Default}
	clusterCIDRs, _ := a.Config.clusterCIDRs() // Config.Complete has checked the flag
	host := executor.NewHost(executor.HostParams{
		Mover: podnet.New(a.Logger, podnet.Config{
			Sysfs: a.Config.SysfsPath, NetSysctls: a.Config.NetSysctlPath, Renames: records, ClusterCIDRs: clusterCIDRs,
		}),
		Announcer: podnet.NewAnnouncer(a.Logger), Checkers: checkers, Owners: owners, HostNetNS: a.hostNetNS,
		RebindReason: a.Config.rebindReason(guard.Administered),
	})
	resolver := ipam.NewResolver(a.networks, a.node.labels, state.sharedSegment)
	resolver.Prefixes = &ipam.Prefixes{Sets: a.networks, Node: node, AddressesOf: hostnet.InterfaceAddresses(log)}
	servers, prober := dhcp.NewClient(log, clusterCIDRs), dad.Prober{Logger: log}
	servers.Hostnames = consumers.Hostnames(guard)
	preventer := &dad.Preventer{
		Probes: prober, Allocated: ipam.Replacer{Keeper: keeper.Keeper, Resolver: resolver},
		Leased: dhcp.Step{Servers: servers}, Events: a.events,
	}
	enforcer := &policy.Enforcer{Logger: log, API: a.policyAPI, Firewall: firewall.Kernel{}, Pod: guard.PolicyPod}
	var audit func(*tables.DRAAllocation) tables.PolicyState
	if a.Config.ReportUnenforcedPolicies {
		enforcer.Audits, audit = true, enforcer.Audit
	}
	permit := func(ctx context.Context, row *tables.DRAAllocation) error {
		if err := guard.Permit(ctx, row); err != nil {
			return err
		}
		return enforcer.Permit(ctx, row)
	}
	var plugin *nri.Plugin
	hookBlocks := func() bool { return nri.HookBlocks(plugin) }
	lifecycle := NewLifecycle(LifecycleParams{
		Logger: log, DB: a.DB, Devices: a.Devices, Allocations: a.Allocations, Config: a.Config,
		DriverName: driver, BootID: a.bootID,
		Node: executor.Dependencies{
			AuditPolicy: audit,
			Links:       host, Devices: host, Journal: records, Addresses: keeper, Status: writer, Claims: writer,
			Gate: gate, Metadata: files, Events: a.events, Clock: executor.SystemClock{}, Interfaces: host,
			AddressSteps: []executor.AddressStep{preventer}, Policies: enforcer, EarlyGate: gate, Restarts: guard.Restarts,
			Prober: dad.Reporter{Logger: log, Probes: prober, Events: a.events}, VM: vms.Of, HookGivesUp: hookBlocks,
		},
		DHCP: servers, Claims: claims, Networks: resolver, Pools: state.pools,
		Classes: admission.NewClasses(a.PriorityClient.ResourceV1()), Permit: a.crds.before(permit), Events: a.events,
		Managers: managers, Observer: writer, Journal: records, Addresses: keeper, AdmitBySpec: guard.Admit,
		Status: writer, MayUse: guard.MayUse, VirtualMachineOf: vms.Read, ChoicesOf: annotations.Read,
		Restored:     func(rows []*tables.DRAAllocation) { state.reclaimNICs(log, owners, rows) },
		ClaimMetrics: a.metrics.claims, MoveMetrics: a.metrics.moves,
	})
	lifecycle.Hooks.Environment, lifecycle.Hooks.PCIAddresses = files.Environment, state.pciAddresses
	enforcer.Changed = lifecycle.Manager.PolicyChanged
	guard.OnPodChange(enforcer.Changed)
	monitor := health.New(health.Params{
		Logger: log, DB: a.DB, Table: a.Faults, Devices: a.Devices, Allocations: a.Allocations, Reports: a.Reports,
		Examiners: device.Examiners(managers), Pods: health.Kernel{Logger: log}, Quarantine: state.quarantine,
		Events: a.events, Metrics: a.metrics.health, ExamineShare: a.Config.examineShare(),
		FailedMembers: lifecycle.Manager.SetFailedMembers,
	})
	plugin = nri.NewPlugin(a.Config.NRISocketPath, a.Config.NRIPluginIndex, lifecycle.Hooks, a.metrics.nri, a.Logger)
	cdi.LimitWaiting(gate, hookBlocks)
	compared := make(chan struct{})
	kubelet := dra.New(dra.Params{
		Logger: log, DB: a.DB, Devices: a.Devices, Allocations: a.Allocations, Pools: a.Pools,
		Client: a.Clientset, Prompt: a.PriorityClient, Claims: lifecycle.Manager, Metadata: files,
		Runtime: comparedRuntime{plugin, compared}, Metrics: a.metrics.dra, Faults: a.Faults, Health: monitor,
		Config: dra.Config{
			DriverName: spec.DriverName, NodeName: a.Config.NodeName, KubeletRootDir: a.Config.KubeletRootDir,
			RetryInterval: time.Duration(spec.DraRegistrationRetryInterval) * time.Second,
			Timeout:       time.Duration(spec.DraRegistrationTimeout) * time.Second,
			MaxAttempts:   int(spec.DraRegistrationMaxAttempts),
		},
	})
	return &session{
		Lifecycle: lifecycle, nodeState: state, agent: a, log: log, spec: *spec,
		inventory: devices, mover: host.Mover, announcer: host.Announcer, writer: writer, gate: gate, metadata: files,
		keeper: keeper, guard: guard, enforcer: enforcer, health: monitor, nri: plugin, kubelet: kubelet,
		configs: configs, managers: runners, fromLast: a.last != nil, compared: compared,
	}
}

// comparedRuntime reports the container runtime as connected only once the restored devices have been compared with the
// claims. No claim may be prepared before that.
type comparedRuntime struct {
	dra.Runtime
	compared <-chan struct{}
}

// WaitConnected implements [dra.Runtime].
func (r comparedRuntime) WaitConnected(ctx context.Context) error {
	if !wait(ctx, r.compared) {
		return fmt.Errorf("the API server has not answered since the agent was started, so the claims' devices are unknown: %w", ctx.Err())
	}
	return r.Runtime.WaitConnected(ctx)
}
