// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/antispoof"
	"github.com/cilium/networkdriver/pkg/networkdriver/bandwidth"
	"github.com/cilium/networkdriver/pkg/networkdriver/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/containerfiles/metadata"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/devicehealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/drops"
	"github.com/cilium/networkdriver/pkg/networkdriver/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/ipam/dad"
	"github.com/cilium/networkdriver/pkg/networkdriver/ipam/dhcp"
	"github.com/cilium/networkdriver/pkg/networkdriver/ipam/slaac"
	"github.com/cilium/networkdriver/pkg/networkdriver/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/numa"
	"github.com/cilium/networkdriver/pkg/networkdriver/podnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/policy"
	"github.com/cilium/networkdriver/pkg/networkdriver/ptp"
	"github.com/cilium/networkdriver/pkg/networkdriver/rdmafiles"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/networkdriver/xdpguard"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaport"
)

// gatesDir is the subdirectory of the journal directory that holds the files that the gate hook reads.
const gatesDir = "gates"

// rdmaFilesDir is the subdirectory of the journal directory that records the RDMA device files of running pods.
const rdmaFilesDir = "rdma"

// session holds the components that depend on the driver's name. It lasts until the agent stops.
type session struct {
	*Lifecycle
	nodeState
	agent *agent
	log   *slog.Logger
	// spec is the config that the session started with. It determines the registration with kubelet.
	spec v2alpha1.CiliumNetworkDriverNodeConfigSpec

	inventory *discovery.Inventory
	mover     *podnet.Mover
	announcer *podnet.Announcer
	writer    *claimstatus.Writer
	gate      *cdi.Files
	metadata  *metadata.Files
	keeper    *ipam.BackgroundKeeper
	guard     *consumers.Guard
	enforcer  *policy.Enforcer
	spoofing  *antispoof.Filter
	limits    *bandwidth.Limiter
	xdp       *xdpguard.Guard
	drops     *drops.Monitor
	health    *devicehealth.Monitor
	nri       *nri.Plugin
	kubelet   *dra.Driver
	clocks    ptp.Clocks
	numa      *numa.Checker
	rdmaFiles *rdmafiles.Holders

	// configs holds the configuration of the device managers.
	configs  *managerConfigs
	managers []*managerRunner

	// fromLast is true if the session started from the saved node config, because the API server did not answer.
	fromLast bool
	// journalOnly is a status message that is set while the state comes from the journal alone.
	journalOnly concurrency.Watchable[string]
	// compared is closed once the restored devices have been compared with the claims.
	compared chan struct{}
	// configured is closed once the device managers have their first configuration.
	configured chan struct{}
}

// newSession builds a session without starting it. The session publishes no devices before [session.configure]. Each
// step uses the components of the steps before it.
func (a *agent) newSession(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec) *session {
	s := &session{
		agent: a, log: a.Logger.With("driver", spec.DriverName), spec: *spec,
		nodeState: nodeState{
			node: a.Config.NodeName, db: a.DB, devices: a.Devices, allocations: a.Allocations,
			journal: a.newJournal(spec.DriverName), pools: &configuredPools{},
		},
		inventory: discovery.New(a.Logger, a.DB, a.Devices, a.Reports, a.Allocations),
		configs:   &managerConfigs{}, fromLast: a.last != nil, compared: make(chan struct{}),
		configured: make(chan struct{}),
	}
	var managers []device.Manager
	s.managers, managers = a.newManagers(s.log, s.nodeState, s.inventory, s.configs)
	s.guard = &consumers.Guard{
		Driver: spec.DriverName, Node: s.node, Client: a.Clientset.CoreV1(), PriorityClient: a.PriorityClient.CoreV1(),
		DB: a.DB, Devices: a.Devices, Allocations: a.Allocations, ClaimsToReprepare: s.journal.ClaimsToReprepare,
		Events: a.events, Pool: s.pools.named, Governing: s.governing, HostNetNS: a.hostNetNS,
	}
	s.clocks = ptp.New(s.log, a.Config.GateHookPath != "", a.Config.RenewInterfaces != rebindNever)
	s.numa = &numa.Checker{Sysfs: a.Config.SysfsPath, DevicesOf: s.numaDevices, Events: a.events}
	s.buildContainerFiles()
	s.buildLifecycle(managers, s.buildAddresses())
	s.buildPlugins(managers)
	s.connect()
	return s
}

// buildContainerFiles builds the writers of the CDI specs and of the device metadata.
func (s *session) buildContainerFiles() {
	a, driver := s.agent, s.spec.DriverName
	s.gate = cdi.NewFiles(cdi.Params{
		Logger: s.log, Dir: a.Config.CDISpecDir, Driver: driver,
		Hook: a.Config.GateHookPath, GateDir: filepath.Join(a.Config.JournalDir, gatesDir),
		HookBlocks: s.hookBlocks,
	})
	s.rdmaFiles = &rdmafiles.Holders{
		Logger: s.log, Dir: filepath.Join(a.Config.JournalDir, rdmaFilesDir), DB: a.DB, Allocations: a.Allocations,
		Mode: rdma.Mode,
	}
	s.metadata = metadata.New(metadata.Params{
		Logger: s.log, Driver: driver, Node: s.node,
		PluginDir: dra.PluginDir(a.Config.KubeletRootDir, driver), CDIDir: a.Config.CDISpecDir,
		Client: a.Clientset, DB: a.DB, Devices: a.Devices, Allocations: a.Allocations,
		ClaimsToReprepare: s.journal.ClaimsToReprepare, Attributes: s.pools.attributes, GateOpened: s.gate.WasOpened,
		RDMADevices: rdmaport.In,
		VMOf:        consumers.VMs{Guard: s.guard}.Of, FindClock: s.clocks.Find,
	})
}

// addressing holds the components for IP addresses that only the claim's life cycle uses.
type addressing struct {
	resolver  *ipam.Resolver
	dhcp      dhcp.Servers
	preventer *dad.Preventer
	reporter  dad.Reporter
}

// buildAddresses builds IPAM, the DHCP client and the detection of duplicate addresses.
func (s *session) buildAddresses() addressing {
	a := s.agent
	s.keeper = ipam.NewBackgroundKeeper(ipam.Params{
		Logger: s.log, Objects: a.networks, Node: s.node, Held: s.held, Metrics: a.metrics.ipam,
		NodeAddresses: hostnet.OwnAddresses(s.log),
		Cluster:       a.Clientset.CoreV1(),
	})
	resolver := ipam.NewResolver(a.networks, a.node.labels, s.sharedSegment)
	resolver.Prefixes = &ipam.Prefixes{Sets: a.networks, Node: s.node, AddressesOf: hostnet.InterfaceAddresses(s.log)}
	clusterCIDRs, _ := a.Config.clusterEntries() // Config.complete has checked the flag
	servers, prober := dhcp.NewClient(s.log, clusterCIDRs), dad.Prober{Logger: s.log}
	servers.Hostnames, servers.Siblings = s.guard.Hostnames(), s.siblings
	return addressing{
		resolver: resolver, dhcp: servers, reporter: dad.Reporter{Logger: s.log, Probes: prober, Events: a.events},
		preventer: &dad.Preventer{
			Probes: prober, Networks: resolver, Allocated: ipam.Replacer{Keeper: s.keeper.Keeper, Resolver: resolver},
			Leased: dhcp.Step{Servers: servers}, Events: a.events,
		},
	}
}

// buildHost builds the executor's access to the kernel.
func (s *session) buildHost(managers []device.Manager) *executor.Host {
	a := s.agent
	checkers := map[types.DeviceManagerType]executor.DriftChecker{}
	for _, m := range managers {
		checkers[m.Type()] = m
	}
	clusterCIDRs, _ := a.Config.clusterCIDRs() // Config.complete has checked the flag
	s.mover = podnet.New(a.Logger, podnet.Config{
		Sysfs: a.Config.SysfsPath, NetSysctls: a.Config.NetSysctlPath, Renames: s.journal, ClusterCIDRs: clusterCIDRs,
	})
	s.announcer = podnet.NewAnnouncer(a.Logger)
	return executor.NewHost(executor.HostParams{
		Mover: s.mover, Announcer: s.announcer, Survey: &a.survey,
		Checkers: checkers, Owners: ownership.NICs{Dir: nicowner.Default},
		HostNetNS: a.hostNetNS, RebindReason: a.Config.rebindReason(s.whyRebind),
		RestoreVLAN: sriov.LeaveVLAN, MayStack: s.guard.MayStack(),
	})
}

// buildLifecycle builds the components that take a claim from Prepare to release.
func (s *session) buildLifecycle(managers []device.Manager, addresses addressing) {
	a, host, cache := s.agent, s.buildHost(managers), claimstatus.NewCache()
	claims := cache.Client(a.PriorityClient.ResourceV1())
	rules := a.rules()
	s.limits = bandwidth.New(s.log, a.networks)
	s.drops = &drops.Monitor{
		Logger: s.log, Rules: rules, Limits: s.limits, Metric: a.metrics.drops, Events: a.events,
		Rows: func() []*tables.DRAAllocation { return statedb.Collect(a.Allocations.All(a.DB.ReadTxn())) },
	}
	s.writer = claimstatus.NewWriter(claimstatus.WriterParams{
		Logger: s.log, DB: a.DB, Allocations: a.Allocations, Faults: a.Faults,
		Client: claims, Background: cache.Client(a.Clientset.ResourceV1()), Cache: cache,
		DriverName: s.spec.DriverName, NodeName: s.node, BootID: a.bootID, JournalID: s.journal.ID, Drops: s.drops.Describe,
	})
	s.enforcer = &policy.Enforcer{
		Logger: s.log, API: a.policyAPI, Firewall: rules, Pod: s.guard.PolicyPod,
		Audits: a.Config.ReportUnenforcedPolicies,
	}
	s.xdp = xdpguard.New(s.log, a.Config.bpffsPaths()...)
	s.spoofing = &antispoof.Filter{Logger: s.log, Rules: rules, XDP: s.xdp, Pods: s.guard}
	vms, annotations := consumers.VMs{Guard: s.guard}, s.guard.WatchAnnotations()
	mayChangeMAC := func(ctx context.Context, row *tables.DRAAllocation) bool {
		_, err := annotations.Read(ctx, row) // It fetches a pod that the watch has not delivered yet.
		cause, _ := s.guard.MaySpoof(row.PodUID)
		return err == nil && cause != ""
	}
	s.Lifecycle = NewLifecycle(LifecycleParams{
		Logger: s.log, DB: a.DB, Devices: a.Devices, Allocations: a.Allocations, Faults: a.Faults, Config: a.Config,
		DriverName: s.spec.DriverName, BootID: a.bootID,
		Node: executor.Dependencies{
			Links: host, Devices: host, Interfaces: host, Journal: s.journal, Status: s.writer, Claims: s.writer,
			Addresses: s.keeper, AddressSteps: []executor.AddressStep{addresses.preventer, slaac.Step{Logger: s.log}},
			Prober: addresses.reporter,
			Gate:   s.gate, EarlyGate: s.gate, Metadata: s.metadata,
			HookGivesUp: func() bool { return a.Config.GateHookPath == "" || s.hookBlocks() },
			Policies:    s.enforcer, Restarts: s.guard.Restarts, VM: vms.Of,
			MayChangeMAC: mayChangeMAC,
			Events:       a.events, Clock: executor.SystemClock{}, Tune: s.tune, FindPTPClock: s.clocks.Find,
			RDMAFiles: s.rdmaFiles, Spoofing: s.spoofing, Limits: s.limits,
		},
		DHCP: addresses.dhcp, Networks: addresses.resolver, Addresses: s.keeper, Pools: s.pools, Managers: managers,
		Claims: claims, Observer: s.writer, Status: s.writer,
		Journal: s.journal, Events: a.events,
		Classes: admission.NewClasses(a.PriorityClient.ResourceV1()), Permit: a.crds.before(s.permit),
		MayUse: s.guard.MayUse, VirtualMachineOf: vms.Read,
		ChoicesOf: annotations.Read,
		Restored: func(rows []*tables.DRAAllocation) {
			s.reclaimNICs(s.log, host.Owners, rows)
			for _, row := range rows {
				s.Reservations.EndWait(row.ClaimUID)
			}
		},
		ClaimMetrics: a.metrics.claims, MoveMetrics: a.metrics.moves,
		Pool: s.pools.named, Wishes: s.pools.merged.Load, Returning: s.noteReturning,
		Containers: nri.Params{
			AdmitBySpec: s.guard.CheckContainer, Created: s.numa.Note, MergedVariables: s.gate.MergedVariables,
			Environment: s.metadata.Environment, PCIAddresses: s.pciAddresses,
		},
	})
}

// buildPlugins builds the plugins for the container runtime and for kubelet, and the health monitor that reports to
// kubelet.
func (s *session) buildPlugins(managers []device.Manager) {
	a := s.agent
	s.health = devicehealth.New(devicehealth.Params{
		Logger: s.log, DB: a.DB, Table: a.Faults, Devices: a.Devices, Allocations: a.Allocations, Reports: a.Reports,
		Examiners: s.rdmaFiles.Examining(device.Examiners(managers)),
		Pods:      devicehealth.Kernel{Logger: s.log}, Quarantine: s.quarantine,
		Events: a.events, Metrics: a.metrics.health, ExamineShare: subinterface.CiliumVLANFilter(),
		FailedMembers: s.Manager.SetFailedMembers,
	})
	s.nri = nri.NewPlugin(a.Config.NRISocketPath, a.Config.NRIPluginIndex, s.Hooks, a.metrics.nri, a.Logger)
	s.kubelet = dra.New(dra.Params{
		Logger: s.log, DB: a.DB, Devices: a.Devices, Allocations: a.Allocations, Faults: a.Faults, Pools: a.Pools,
		Client: a.Clientset, PriorityClient: a.PriorityClient, Claims: s.Manager, Metadata: s.metadata,
		Runtime: comparedRuntime{s.nri, s.compared}, Metrics: a.metrics.dra, Health: s.health,
		Config: dra.Config{
			DriverName: s.spec.DriverName, NodeName: s.node, KubeletRootDir: a.Config.KubeletRootDir,
			RetryInterval: time.Duration(s.spec.DraRegistrationRetryInterval) * time.Second,
			Timeout:       time.Duration(s.spec.DraRegistrationTimeout) * time.Second,
			MaxAttempts:   int(s.spec.DraRegistrationMaxAttempts),
		},
		NodeUID: a.node.uid.Get, Reconnected: a.node.reconnected.Changed, Reservations: s.Reservations,
		Wishes: s.pools.merged.Load,
	})
}

// connect connects the components that need each other.
func (s *session) connect() {
	s.drops.Changed = s.writer.DropsChanged
	// A change of a policy or of a pod's labels updates the rules of running pods.
	s.enforcer.Changed = s.Manager.PolicyChanged
	s.guard.OnPodChange(func(namespace string) {
		s.Manager.PolicyChanged(namespace)
		s.Manager.PodsChanged(namespace)
	})
}

// hookBlocks asks the runtime's plugin, which does not exist yet when the gate and the executor get this method.
func (s *session) hookBlocks() bool { return s.nri.HookBlocks() }

// permit returns the reason why a device's pod may not have it.
func (s *session) permit(ctx context.Context, row *tables.DRAAllocation) error {
	if err := subinterface.Permit(row.PreparedDevice, row.Config, s.guard.PoolOf(row)); err != nil {
		return err
	}
	if err := s.guard.Permit(ctx, row); err != nil {
		return err
	}
	if err := s.clocks.Permit(row); err != nil {
		return err
	}
	if err := s.limits.Permit(row); err != nil {
		return err
	}
	return s.enforcer.Permit(ctx, row)
}
