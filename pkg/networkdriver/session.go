// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/cilium/statedb"
	corev1 "k8s.io/api/core/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dad"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dhcp"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/slaac"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/usage"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicehealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/controller"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/footprint"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/metadata"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/numa"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podhealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/antispoof"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/bandwidth"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/drops"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/policy"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/xdpguard"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/ptp"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/rdmafiles"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaport"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
)

// gatesDir is the subdirectory of the journal directory that holds the files that the gate hook reads.
const gatesDir = "gates"

// rdmaFilesDir is the subdirectory of the journal directory that records the RDMA device files of running pods.
const rdmaFilesDir = "rdma"

// nicOwners records which program on the node owns each NIC.
var nicOwners = ownership.NICs{Dir: nicowner.Default}

// session holds the components that depend on the driver's name. It lasts until the agent stops.
type session struct {
	controller.Session
	usage.State
	agent *agent
	log   *slog.Logger

	manager   *allocation.Manager
	hooks     *nri.Hooks
	mover     *links.Mover
	announcer *links.Announcer
	writer    *claimstatus.Writer
	rules     []podtraffic.Rule
	live      *podtraffic.LiveNetworks
	enforcer  *policy.Enforcer
	spoofing  *antispoof.Filter
	xdp       *xdpguard.Guard
	footprint *footprint.Owner
	drops     *drops.Monitor
	health    *devicehealth.Monitor
	clocks    ptp.Clocks
	numa      *numa.Checker
	rdmaFiles *rdmafiles.Holders

	// Two components share each of the fields below, so that neither needs the other when it is built.

	// changes has the namespaces whose rules may be outdated.
	changes allocation.Changes
	// hookBlocks is true if a container that waits in the gate hook delays other pods.
	hookBlocks atomic.Bool
	// checked lists the devices that are out of service for a check.
	checked concurrency.Watchable[[]string]
}

// newSession builds a session without starting it. The session publishes no devices before the controller configures
// it. Each step uses the components of the steps before it.
func (a *agent) newSession(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec, fromLast bool) *controller.Session {
	s := &session{
		Session: controller.Session{
			Spec: *spec, Journal: a.newJournal(spec.DriverName),
			Inventory: discovery.New(a.Logger, a.DB, a.Devices, a.Reports, a.Allocations),
		},
		State: a.State, agent: a, log: a.Logger.With("driver", spec.DriverName), changes: allocation.NewChanges(),
	}
	managers := s.buildManagers()
	s.Consumers = &consumers.Checker{
		Driver: spec.DriverName, Node: s.NodeName, Client: a.Clientset.CoreV1(), PriorityClient: a.PriorityClient.CoreV1(),
		DB: a.DB, Devices: a.Devices, Allocations: a.Allocations, ClaimsToReprepare: s.Journal.ClaimsToReprepare,
		Events: a.Events, Pool: s.Pools.Named, Governing: s.Governing, HostNetNS: a.hostNetNS,
	}
	s.Consumers.OnPodChange(s.changes.Add)
	s.Reservations = &pools.Reservations{IsListed: s.Consumers.Lists}
	s.clocks = ptp.New(s.log, a.Config.GateHookPath != "", a.Config.RenewInterfaces != renewNever)
	s.buildContainerFiles()
	addresses := s.buildAddresses()
	s.buildRules()
	s.buildAllocation(managers, addresses, fromLast)
	s.buildPlugins(managers)
	s.buildFootprint(managers)
	a.session = s
	return &s.Session
}

// buildManagers builds a runner for each kind of device, and returns an unconfigured manager for each. Those discover
// no devices. They only restore prepared devices and check their drift and health.
func (s *session) buildManagers() (managers []device.Manager) {
	a := s.agent
	for _, kind := range a.kinds {
		runner := &discovery.Runner{
			Kind: kind, Logger: s.log, Inventory: s.Inventory, Supervisor: a.Supervisor, Configs: &s.Configs,
			Quarantine: s.Quarantine, Checked: &s.checked,
			NewManager: kind.Start(types.Node{
				Logger: s.log, SysfsPath: a.Config.SysfsPath, NetSysctls: a.Config.NetSysctlPath,
				Addresses: a.Node.Addresses, Prepared: s.Prepared, InUse: s.InUse, Shared: s.Shared, Pools: s.Pools.Get,
				PreparedShares: s.PreparedShares, ReserveGUIDs: a.guids.Reserve,
				Cordoned: a.Node.Cordoned.Get, Pods: s.Pods, JournalDir: a.Config.JournalDir, Leftovers: &s.Leftovers,
				SRIOV:      s.sriovConfig,
				LastChange: a.survey.LastChange, TalosLeasesVFs: netmanager.RunsTalos() && !a.Config.TalosDefaultDHCPOff,
			}),
		}
		s.Managers = append(s.Managers, runner)
		managers = append(managers, runner.NewManager(nil))
	}
	return managers
}

// buildContainerFiles builds the writers of the CDI specs and of the device metadata.
func (s *session) buildContainerFiles() {
	a := s.agent
	driver := s.Spec.DriverName
	s.Gate = cdi.NewFiles(cdi.Params{
		Logger: s.log, Dir: a.Config.CDISpecDir, Driver: driver,
		Hook: a.Config.GateHookPath, GateDir: filepath.Join(a.Config.JournalDir, gatesDir),
		HookBlocks: s.hookBlocks.Load,
	})
	s.rdmaFiles = &rdmafiles.Holders{
		Logger: s.log, Dir: filepath.Join(a.Config.JournalDir, rdmaFilesDir), DB: a.DB, Allocations: a.Allocations,
		Mode: rdma.Mode,
	}
	s.Metadata = metadata.New(metadata.Params{
		Logger: s.log, Driver: driver, Node: s.NodeName, Governing: s.Governing,
		PluginDir: dra.PluginDir(a.Config.KubeletRootDir, driver), CDIDir: a.Config.CDISpecDir,
		Client: a.Clientset, DB: a.DB, Devices: a.Devices, Allocations: a.Allocations,
		ClaimsToReprepare: s.Journal.ClaimsToReprepare, Attributes: s.Pools.Attributes, GateOpened: s.Gate.WasOpened,
		RDMADevices: rdmaport.In,
		VMOf:        consumers.VMs{Checker: s.Consumers}.Of, FindClock: s.clocks.Find,
	})
}

// addressing holds the components for IP addresses that only the claim's life cycle uses.
type addressing struct {
	resolver  *ipam.Resolver
	leases    dhcp.Step
	preventer *dad.Preventer
	reporter  dad.Reporter
}

// buildAddresses builds IPAM, the DHCP client and the detection of duplicate addresses.
func (s *session) buildAddresses() addressing {
	a := s.agent
	s.IPAM = ipam.NewBackgroundAllocator(ipam.Params{
		Logger: s.log, Objects: a.networks, Node: s.NodeName, Held: s.Held, Metrics: a.metrics.ipam,
		NodeAddresses: hostnet.OwnAddresses(s.log),
		Cluster:       a.Clientset.CoreV1(),
		VMOf:          consumers.VMs{Checker: s.Consumers}.Of,
	})
	resolver := ipam.NewResolver(a.networks, a.Node.Labels, s.SharedSegment)
	resolver.ClusterRanges = a.Cluster.List
	resolver.Prefixes = &ipam.Prefixes{Sets: a.networks, Node: s.NodeName, AddressesOf: hostnet.InterfaceAddresses(s.log)}
	clusterCIDRs, _ := a.Config.clusterPrefixes() // Config.complete has checked the flag
	servers := dhcp.NewClient(s.log, clusterCIDRs)
	prober := dad.Prober{Logger: s.log}
	servers.Hostnames = s.Consumers.Hostnames()
	servers.Siblings = s.Siblings
	return addressing{
		resolver: resolver, leases: dhcp.Step{Servers: servers},
		reporter: dad.Reporter{Logger: s.log, Probes: prober, Events: a.Events},
		preventer: &dad.Preventer{
			Probes: prober, Leased: dhcp.Step{Servers: servers}, Events: a.Events,
			Allocated: ipam.Replacer{Allocator: s.IPAM.Allocator, Resolver: resolver, Governing: s.Governing},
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
	clusterCIDRs, _ := a.Config.clusterIPSet() // Config.complete has checked the flag
	s.mover = links.New(a.Logger, links.Config{
		Sysfs: a.Config.SysfsPath, NetSysctls: a.Config.NetSysctlPath, Renames: s.Journal, ClusterCIDRs: clusterCIDRs,
		FoundRanges: a.Cluster.List,
	})
	s.announcer = links.NewAnnouncer(a.Logger)
	return executor.NewHost(executor.HostParams{
		Mover: s.mover, Announcer: s.announcer, Survey: &a.survey,
		Checkers: checkers, Owners: nicOwners,
		HostNetNS: a.hostNetNS, RebindReason: a.Config.rebindReason(s.whyRebind),
		LeaveVLAN: sriov.LeaveVLAN, MayStack: s.Consumers.MayStack(),
	})
}

// buildRules builds the components that filter and limit the traffic of pods, and the monitor of what they drop.
func (s *session) buildRules() {
	a := s.agent
	kernel := s.agent.rules()
	rows := func() []*tables.DRAAllocation { return statedb.Collect(a.Allocations.All(a.DB.ReadTxn())) }
	s.live = &podtraffic.LiveNetworks{API: a.networks, Changed: s.changes.Add}
	s.Bandwidth = bandwidth.New(bandwidth.Params{
		Logger: s.log, Networks: s.live, Rows: rows, Changed: s.changes.Add,
		Remark: func(ctx context.Context, row *tables.DRAAllocation, reason, message string) error {
			return s.manager.Executor.Remark(ctx, row, reason, message) // The executor is built later, from the rules.
		},
	})
	s.drops = &drops.Monitor{
		Logger: s.log, Rules: kernel, Limits: bandwidth.Counters{Logger: s.log}, Metric: a.metrics.drops,
		Events: a.Events, Rows: rows,
	}
	s.enforcer = &policy.Enforcer{
		Logger: s.log, API: a.policyAPI, Firewall: kernel, Pod: s.Consumers.PolicyPod,
		Audits: a.Config.ReportUnenforcedPolicies, Changed: s.changes.Add,
	}
	s.xdp = xdpguard.New(s.log, a.Config.bpffsPaths()...)
	s.spoofing = &antispoof.Filter{Logger: s.log, Rules: kernel, XDP: s.xdp, Pods: s.Consumers}
	// The policy must know a new address before the pod may send from it.
	s.rules = []podtraffic.Rule{s.enforcer, s.spoofing, s.Bandwidth}
}

func (s *session) missedEviction(row *tables.DRAAllocation, health *tables.DeviceHealth) string {
	if health == nil || !s.Consumers.IsClaimOfLimits(row.PodUID, row.ClaimName) {
		return ""
	}
	for _, pool := range s.Pools.Get() {
		if pool.PoolName == row.Pool {
			return devicehealth.MissedEviction(health, pool, s.agent.Kubernetes())
		}
	}
	return ""
}

func (s *session) sriovConfig() *v2alpha1.SRIOVDeviceManagerConfig {
	if config, _ := s.Configs.Get(); config != nil {
		return config.SRIOV
	}
	return nil
}

// buildExecutor builds the executor, which makes all changes to devices and pods.
func (s *session) buildExecutor(managers []device.Manager, addresses addressing, choicesOf admission.ChoicesOf,
) *executor.Executor {
	a := s.agent
	host := s.buildHost(managers)
	vms := consumers.VMs{Checker: s.Consumers}
	mayChangeMAC := func(ctx context.Context, row *tables.DRAAllocation) bool {
		_, err := choicesOf(ctx, row) // It fetches a pod that the watch has not delivered yet.
		cause, _ := s.Consumers.MaySpoof(row.PodUID)
		return err == nil && cause != ""
	}
	routers := slaac.Step{Logger: s.log, Links: s.mover}
	return executor.New(s.log, a.DB, a.Allocations, executor.Dependencies{
		Links: host, Devices: host, Interfaces: host, Journal: s.Journal, Status: s.writer, Claims: s.writer,
		Addresses: s.IPAM, Leases: addresses.leases, Prober: addresses.reporter, Drops: s.drops,
		AddressSteps: []executor.AddressStep{addresses.leases, addresses.preventer, routers},
		Gate:         s.Gate, EarlyGate: s.Gate, Metadata: s.Metadata,
		HookGivesUp: func() bool { return a.Config.GateHookPath == "" || s.hookBlocks.Load() },
		Rules:       s.rules, Restarts: s.Consumers.Restarts, VM: vms.Of,
		MayChangeMAC: mayChangeMAC, RefusedHandlers: executor.Handlers(a.Config.RefusedRuntimeHandlers),
		Events: a.Events, Clock: executor.SystemClock{}, Tune: s.tune, FindPTPClock: s.clocks.Find,
		RDMAFiles: s.rdmaFiles, Administers: s.Consumers.Administers, WasUnprivileged: s.Consumers.WasUnprivileged,
	}, a.metrics.moves)
}

// buildAllocation builds the components that take a claim from the restore or from Prepare to its release.
func (s *session) buildAllocation(managers []device.Manager, addresses addressing, fromLast bool) {
	a := s.agent
	driver := s.Spec.DriverName
	cache := claimstatus.NewCache()
	claims := cache.Client(a.PriorityClient.ResourceV1())
	classes := admission.NewClasses(a.PriorityClient.ResourceV1())
	s.writer = claimstatus.NewWriter(claimstatus.WriterParams{
		Logger: s.log, DB: a.DB, Allocations: a.Allocations, Faults: a.Faults,
		Client: claims, Background: cache.Client(a.Clientset.ResourceV1()), Cache: cache,
		DriverName: driver, NodeName: s.NodeName, BootID: a.bootID, JournalID: s.Journal.ID, Drops: s.drops.Describe,
		Overlap: a.Cluster.Overlap, MissedEviction: s.missedEviction,
	})
	annotations := s.Consumers.WatchAnnotations()
	exec := s.buildExecutor(managers, addresses, annotations.Read)
	s.numa = &numa.Checker{
		Sysfs: a.Config.SysfsPath, Remark: exec.Remark,
		DevicesOf: func(pod kubetypes.UID) []numa.PodDevice { return s.NUMADevices(driver, pod) },
	}
	s.hooks = nri.New(nri.Params{
		Logger: s.log, Events: a.Events, Devices: exec, PreparedPods: exec.PreparedPods,
		AdmitBySpec: s.Consumers.CheckContainer, Created: s.numa.Note, MergedVariables: s.Gate.MergedVariables,
		Environment: s.Metadata.Environment, PCIAddresses: s.PCIAddresses,
	})
	s.Returning = allocation.ReturningClaims{
		Claims: claims, Networks: a.networks, Reservations: s.Reservations, Pools: s.Pools,
		DriverName: driver, NodeName: s.NodeName,
	}
	restorer := allocation.NewRestorer(allocation.RestorerParams{
		Logger: s.log, Executor: exec, Claims: s.Returning, Managers: managers, Observer: s.writer,
		Journal: s.Journal, DriverName: driver, NodeName: s.NodeName, BootID: a.bootID, Reservations: s.Reservations,
		Networks: addresses.resolver, Pools: s.Pools, Classes: classes, Addresses: s.IPAM, Restored: s.noteRestored,
		NICs: func(names []string) (wishes.NodeFacts, error) { return usage.ReadNICs(s.log, names, nil) },
	})
	s.Startup = &allocation.Startup{
		Restorer: restorer, Journal: s.Journal, Mover: s.mover, Pods: s.listPods, FromLast: fromLast,
		Phases: a.Phases,
	}
	checker := admission.New(admission.Params{
		Logger: s.log, DB: a.DB, Devices: a.Devices, Allocations: a.Allocations, Faults: a.Faults,
		DriverName: driver, NodeName: s.NodeName, BootID: a.bootID, Node: exec, Sandboxes: s.hooks,
		Networks: addresses.resolver, Pools: s.Pools, Pool: s.Pools.Named, Wishes: s.Pools.Merged.Load,
		Classes: classes, Reservations: s.Reservations, Permit: s.permit, Events: a.Events,
		Unhooked: a.Config.GateHookPath == "", RDMAMode: rdma.Mode, SharedRDMA: a.Config.AllowSharedRDMA,
		KnowsCluster: a.Cluster.IsComplete, VirtualMachineOf: consumers.VMs{Checker: s.Consumers}.Read,
		ChoicesOf: annotations.Read,
	})
	s.manager = allocation.New(allocation.Params{
		Logger: s.log, Executor: exec, Admission: checker, Restorer: restorer, Claims: claims, Status: s.writer,
		Sandboxes: s.hooks, SandboxesOf: s.hooks.KnownSandboxesOf, MayUse: s.Consumers.MayUse,
		Events: a.Events, Metrics: a.metrics.claims,
	})
}

// buildPlugins builds the plugins for the container runtime and for kubelet, and the health monitor that reports to
// kubelet.
func (s *session) buildPlugins(managers []device.Manager) {
	a := s.agent
	s.health = devicehealth.New(devicehealth.Params{
		Logger: s.log, DB: a.DB, Table: a.Faults, Devices: a.Devices, Allocations: a.Allocations, Reports: a.Reports,
		Examiners: s.rdmaFiles.Examining(device.Examiners(managers)),
		Pods:      devicehealth.Kernel{Logger: s.log}, Quarantine: s.Quarantine,
		Events: a.Events, Metrics: a.metrics.health, ExamineShare: subinterface.CiliumVLANFilter(),
		FailedMembers: s.manager.SetFailedMembers,
	})
	a.metrics.pods.Follow(podhealth.Sources{
		DB: a.DB, Allocations: a.Allocations, Faults: a.Faults, Causes: s.writer.Causes,
		SilentGateway: s.drops.SilentGateway, Administers: s.Consumers.Administers,
	})
	s.NRI = nri.NewPlugin(a.Config.NRISocketPath, a.Config.NRIPluginIndex, s.hooks, &s.hookBlocks, a.metrics.nri, a.Logger)
	s.Kubelet = dra.New(dra.Params{
		Logger: s.log, DB: a.DB, Devices: a.Devices, Allocations: a.Allocations, Faults: a.Faults, Pools: a.Pools,
		Client: a.Clientset, PriorityClient: a.PriorityClient, Claims: s.manager, Metadata: s.Metadata,
		Runtime: comparedRuntime{s.NRI, a.Phases}, Metrics: a.metrics.dra, Health: s.health,
		Config: dra.Config{
			DriverName: s.Spec.DriverName, NodeName: s.NodeName, KubeletRootDir: a.Config.KubeletRootDir,
			RetryInterval: time.Duration(s.Spec.DraRegistrationRetryInterval) * time.Second,
			Timeout:       time.Duration(s.Spec.DraRegistrationTimeout) * time.Second,
			MaxAttempts:   int(s.Spec.DraRegistrationMaxAttempts),
		},
		NodeUID: a.Node.UID.Get, Reconnected: a.Node.Reconnected.Changed, Reservations: s.Reservations,
		Wishes: s.Pools.Merged.Load,
	})
}

// buildFootprint builds the owner of what the agent keeps on the node for its pods.
func (s *session) buildFootprint(managers []device.Manager) {
	a := s.agent
	a.metrics.vlanDrops.Follow(managers)
	s.footprint = footprint.New(footprint.Params{
		Logger: s.log, DB: a.DB, Allocations: a.Allocations, Complete: a.Phases.Reached(phase.Compared),
		Remarks: s.manager.Executor, Sysctls: a.Config.NetSysctlPath, Managers: managers,
		XDP: s.xdp, FilteredPods: s.spoofing.FilteredPods, GapsChanged: s.manager.RulesChanged,
	})
}

// permit returns the reason why a device's pod may not have it.
func (s *session) permit(ctx context.Context, row *tables.DRAAllocation) error {
	if err := s.agent.CRDs.Check(ctx); err != nil {
		return err
	}
	if err := subinterface.Permit(row.PreparedDevice, row.Config, s.Consumers.PoolOf(row)); err != nil {
		return err
	}
	if err := s.Consumers.Permit(ctx, row); err != nil {
		return err
	}
	if err := s.clocks.Permit(row); err != nil {
		return err
	}
	if err := s.Bandwidth.Permit(row); err != nil {
		return err
	}
	return s.enforcer.Permit(ctx, row)
}

// listPods lists the node's pods for the restore, and shows them to the components that must know them by then.
func (s *session) listPods(ctx context.Context) ([]*corev1.Pod, error) {
	pods, err := s.agent.Node.ListPods(ctx)
	if err == nil {
		s.Consumers.Assume(pods)
		s.agent.Cilium.NotePods(pods)
	}
	return pods, err
}

// noteRestored gets all restored devices before they appear in the table.
func (s *session) noteRestored(rows []*tables.DRAAllocation) {
	s.ReclaimNICs(s.log, nicOwners, rows)
	for _, row := range rows {
		s.Reservations.EndWait(row.ClaimUID)
	}
}

// tune applies a device's settings for low latency.
func (s *session) tune(row *tables.DRAAllocation) ([]tuning.Deviation, error) {
	return s.mover.Tune(row.PreparedDevice, row.Config)
}

// whyRebind also has a device rebound after a pod that could change its clock. The agent may not open the clock, so
// only the driver can reset it.
func (s *session) whyRebind(ctx context.Context, row *tables.DRAAllocation) string {
	if s.clocks.MayChange(row.Config) {
		return "its pod could change its PTP clock"
	}
	return s.Consumers.Administered(ctx, row)
}
