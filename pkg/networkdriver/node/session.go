// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package node

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/usage"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicecell"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/controller"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/devicecheck"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodeconfig"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/clusterview"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
)

// Parts are the cells of a session.
type Parts []cell.Cell

// session is what the agent uses of the parts. It lasts until the agent stops.
type session struct {
	cell.In

	Controlled controller.Session
	Jobs       *wiring.Jobs
	Hooks      *nri.Hooks
	Manager    *allocation.Manager
	Mover      *links.Mover
	Owners     ownership.NICs
	Tester     devicecheck.Params
}

// given is what the parts get from the agent.
type given struct {
	cell.Out

	Config     wiring.Config
	Driver     wiring.Driver
	Jobs       *wiring.Jobs
	Phases     *phase.Tracker
	Supervisor *health.Supervisor
	Events     wiring.Events

	Tables     wiring.Tables
	Reports    statedb.RWTable[*discovery.Report]
	Entries    statedb.RWTable[*journal.Entry]
	Usage      usage.State
	Quarantine devicecell.Quarantine

	Kinds       devicecell.Kinds
	NetManagers *netmanager.Host
	Owners      ownership.NICs
	Survey      *drift.Survey
	HostNetNS   claim.HostNetNS

	ClaimAPI claim.API
	PodAPI   pod.API
	GUIDs    ipam.GUIDBlocks
	Watched  claim.Watched
	Node     *nodeconfig.NodeWatcher
	Cluster  *clusterview.View
}

// newSession builds the parts without starting them. They publish no devices before the controller configures them.
func (a *Agent) newSession(
	spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec, fromSavedConfig bool,
) *controller.Session {
	driver := wiring.Driver{Spec: *spec, FromSavedConfig: fromSavedConfig, BootID: a.bootID}
	options := hive.DefaultOptions()
	options.LogThreshold = time.Second
	parts := hive.NewWithOptions(options, cell.Module("network-driver", "The parts that need the name of the driver",
		cell.Provide(
			func() given { return a.give(driver) },
			func() pod.Firewall { return a.firewall() },
			a.metrics.provide,
		),
		cell.Group(a.params.Parts...),
		cell.Invoke(func(s session) { a.session = &s }),
	))
	// Populate runs the Invoke above, which sets a.session.
	if err := parts.Populate((*slog.Logger)(a.params.RootLogger).With("driver", driver.Name())); err != nil {
		panic(fmt.Sprintf("build the agent's parts: %v", err)) // Only a mistake in the program causes this.
	}
	return &a.session.Controlled
}

func (a *Agent) give(driver wiring.Driver) given {
	p := a.params
	cache := claimstatus.NewCache()
	return given{
		Config: p.Config, Driver: driver, Phases: a.Phases, Supervisor: a.Supervisor, Events: a.Events,
		Jobs: &wiring.Jobs{Supervisor: a.Supervisor, Phases: a.Phases, StopLimit: p.StopLimit},

		Tables:  wiring.Tables{DB: p.DB, Devices: p.Devices, Allocations: p.Allocations, Pools: p.Pools, Faults: p.Faults},
		Reports: p.Reports, Entries: p.Journal, Usage: a.State, Quarantine: a.Quarantine,

		Kinds: p.Kinds, NetManagers: p.NetManagers, Owners: ownership.NICs{Dir: nicowner.Default},
		Survey: &drift.Survey{}, HostNetNS: a.hostNetNS,

		ClaimAPI: claim.API{
			Client: p.Clientset, Core: p.Clientset.CoreV1(), Claims: cache.Client(p.Clientset.ResourceV1()),
			PriorityClient: p.PriorityClient, PriorityCore: p.PriorityClient.CoreV1(),
			PriorityClaims: cache.Client(p.PriorityClient.ResourceV1()), ClaimCache: cache,
			Classes:  admission.NewClasses(p.PriorityClient.ResourceV1()),
			Networks: a.networks, Addresses: a.networks, PrefixSets: a.networks, ServiceAddresses: a.services,
			ListPods: a.Node.ListPods, CheckCRDs: a.CRDs.Check,
		},
		PodAPI: pod.API{Networks: a.networks, Policies: a.policyAPI},
		GUIDs:  a.guids, Node: a.Node, Cluster: a.Cluster,
		Watched: claim.Watched{
			NodeLabels: a.Node.Labels, NodeUID: a.Node.UID.Get, Reconnected: &a.Node.Reconnected,
			Annotations: a.annotations.Get, Kubernetes: a.Kubernetes,
		},
	}
}

// startedSession returns the session, or nil if there is none yet. Any goroutine may call it.
func (a *Agent) startedSession() *session {
	if !a.Phases.Has(phase.Started) {
		return nil
	}
	return a.session
}

// sessionJournal returns the journal that has the driver's name, or nil if there is no session yet.
func (a *Agent) sessionJournal() *journal.Journal {
	if s := a.startedSession(); s != nil {
		return s.Controlled.Journal
	}
	return nil
}
