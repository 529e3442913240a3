// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cilium/hive/cell"
	resourceapi "k8s.io/api/resource/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	agentclaim "github.com/cilium/networkdriver/pkg/networkdriver/claim"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dad"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dhcp"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	agentdevice "github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicecell"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	agentpod "github.com/cilium/networkdriver/pkg/networkdriver/pod"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/metadata"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
	"github.com/cilium/networkdriver/test/agenttest"
)

// The agent is the product's, with all its parts, jobs and phases. This file replaces what is outside it. The agent's
// own jobs do not run, because they only watch the API server and hold the node's lock: startAgent hands the controller
// the NodeConfig, and completes the lock's phases.

// components are those of the agent that the simulation calls or checks.
type components struct {
	cell.In

	Jobs         *wiring.Jobs
	Tables       wiring.Tables
	Manager      *allocation.Manager
	Hooks        *nri.Hooks
	Reservations *pools.Reservations
	Journal      *journal.Journal
	Gate         *cdi.Files
	Metadata     *metadata.Files
	Allocator    *ipam.BackgroundAllocator
	ForKubelet   dra.Params
	ForExecutor  executor.Dependencies
}

// startAgent starts a new run of the agent.
func (s *sim) startAgent() {
	a := &agentRun{process: newProcess("agent"), sim: s, changed: make(chan struct{}), away: map[string]bool{}}
	s.agent = a
	a.kill = s.killAgent
	a.client = client{sim: s, process: a.process, node: nodeName}
	nowhere := &rest.Config{Host: "simulation.invalid"} // replaceAPIServer leaves these clients nothing to do.
	unused := kubernetes.NewForConfigOrDie(nowhere)
	agent, _, err := agenttest.New(agenttest.Options{
		Logger: slog.New(&logHandler{sim: s, process: a.process}), Configure: s.setFlags,
		RESTConfig: nowhere, Client: unused, PriorityClient: unused,
		Kinds: a.kinds(),
		Cells: slices.Concat(a.replaceAPIServer(), a.replaceKernel(), a.replaceCallers(), s.mutant.cells(a),
			[]cell.Cell{cell.Invoke(func(c components) { a.components = c })}),
	})
	if err != nil {
		panic(err)
	}
	agent.Follow(a.ctx, nodeConfig())

	health, _ := cell.NewSimpleHealth()
	go func() { _ = agent.Events.Run(a.ctx, health) }()
	// A process that is killed stops all jobs at once.
	for _, job := range a.Jobs.List {
		go a.Jobs.Supervise(withActor(a.ctx, job.Name), health, job)
	}
	go func() {
		agent.Phases.Complete(phase.Alone)
		s.do(&call{process: a.process, key: "lock the journal", takes: span{100 * time.Millisecond, 2 * time.Second}})
		agent.Phases.Complete(phase.Locked)
		if agent.Phases.Wait(a.ctx, phase.Restored) {
			a.watchMembers()
		}
	}()
}

func (s *sim) setFlags(c *wiring.Config) {
	c.NodeName = nodeName
	c.JournalDir = s.journalDir()
	c.CDISpecDir = s.cdiDir()
	c.KubeletRootDir = s.kubeletDir()
	c.SysfsPath = filepath.Join(s.dir, "sys")
	c.GateHookPath = must(os.Executable())
}

func nodeConfig() *v2alpha1.CiliumNetworkDriverNodeConfig {
	config := &v2alpha1.CiliumNetworkDriverNodeConfig{ObjectMeta: metav1.ObjectMeta{Name: nodeName}}
	config.Spec.Pools = []v2alpha1.CiliumNetworkDriverDevicePoolConfig{
		{PoolName: poolName, Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{}},
		{
			PoolName: takenNIC, Mode: v2alpha1.ModeAllocateOnly,
			Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{
				DeviceManagers: []string{"netdev"}, IfNames: []string{takenNIC},
			},
		},
	}
	return config
}

func (a *agentRun) kinds() []agentdevice.Kind {
	kind := func(m agentdevice.Manager) agentdevice.Kind {
		return agentdevice.Kind{
			Type:   m.Type(),
			Config: func(*v2alpha1.CiliumNetworkDriverDeviceManagerConfig) any { return "enabled" },
			Start: func(types.Node) func(any) agentdevice.Manager {
				return func(any) agentdevice.Manager { return m }
			},
		}
	}
	return []agentdevice.Kind{kind(manager{agent: a}), kind(virtualManager{manager{agent: a}})}
}

func (a *agentRun) replaceAPIServer() []cell.Cell {
	return []cell.Cell{
		cell.DecorateAll(func(api agentclaim.API) agentclaim.API {
			return agentclaim.API{
				Client: api.Client, PriorityClient: api.PriorityClient, ClaimCache: api.ClaimCache,
				Core: core{a.client}, PriorityCore: core{a.client}, Claims: a.client, PriorityClaims: a.client,
				Classes: &claimtest.Networks{}, Networks: objects{a.client}, Addresses: objects{a.client},
				ServiceAddresses: api.ServiceAddresses, // No NodeConfig of the simulation names one.
				ListPods:         a.client.listPods, CheckCRDs: func(context.Context) error { return nil },
			}
		}),
		cell.DecorateAll(func() agentpod.API {
			crds := apiextensionsv1.SchemeGroupVersion.WithResource("customresourcedefinitions")
			empty := dynamicfake.NewSimpleDynamicClientWithCustomListKinds(kruntime.NewScheme(),
				map[schema.GroupVersionResource]string{crds: "CustomResourceDefinitionList"})
			return agentpod.API{Networks: objects{a.client}, Policies: empty}
		}),
		cell.DecorateAll(func() wiring.Events { return events{a.sim} }),
	}
}

// replaceKernel also turns each write to the disk into a step, which can fail.
func (a *agentRun) replaceKernel() []cell.Cell {
	w := &simNode{a}
	return []cell.Cell{
		cell.DecorateAll(func(d wiring.Driver) wiring.Driver {
			d.BootID = a.sim.bootID
			return d
		}),
		cell.DecorateAll(func(d executor.Dependencies) executor.Dependencies {
			d.Links = w
			d.Devices = w
			d.Interfaces = w
			d.Prober = w
			d.Journal = w
			d.Gate = w
			d.EarlyGate = w
			d.Metadata = simMetadata{w}
			d.Addresses = w
			d.Rules = append(d.Rules, w.rules()...)
			return d
		}),
		cell.DecorateAll(func(p allocation.RestorerParams, records *journal.Journal) allocation.RestorerParams {
			p.Journal = restoredJournal{records, w}
			return p
		}),
		cell.DecorateAll(func() dhcp.Servers { return dhcpClient{w} }),
		cell.DecorateAll(func() dad.Probes { return w }),
		// The hook would need real network namespaces, so the simulated runtime does its work.
		cell.DecorateAll(func(p cdi.Params) cdi.Params {
			p.Hook = ""
			return p
		}),
		// The simulated managers report no health. watchMembers reports the cables.
		cell.DecorateAll(func() devicecell.FailedMembers { return func(sets.Set[string]) {} }),
	}
}

// replaceCallers replaces the sockets of kubelet and the runtime, and lets the seed order the agent's own workers.
func (a *agentRun) replaceCallers() []cell.Cell {
	return []cell.Cell{
		cell.DecorateAll(func() agentclaim.Runtime { return connection{a} }),
		agenttest.ReplaceJob("kubelet", a.serveKubelet),
		cell.DecorateAll(func(p allocation.Params) allocation.Params {
			p.PrepareSlots = slots{a, allocation.NewSlots()}
			p.UnprepareSlots = slots{a, allocation.NewSlots()}
			p.BeforeWork = func(ctx context.Context, key allocation.Key) context.Context {
				actor := "queue, " + key.String()
				a.sim.do(&call{process: a.process, key: actor + ": begin", poll: true})
				return withActor(ctx, actor)
			}
			return p
		}),
	}
}

// serveKubelet registers, and keeps the slices up to date.
func (a *agentRun) serveKubelet(context.Context) {
	s := a.sim
	s.do(&call{
		process: a.process, key: "register with kubelet", takes: span{100 * time.Millisecond, 2 * time.Second},
		effect: func() { a.serving = true },
	})
	publish := func() {
		if !s.api.away {
			s.api.published = a.offers()
		}
	}
	for {
		s.do(&call{
			process: a.process, key: "publish", poll: true, takes: span{50 * time.Millisecond, 4 * time.Second},
			effect: publish,
		})
	}
}

// events adds the warnings for pods to the trace.
type events struct{ sim *sim }

func (e events) Warn(sb types.Sandbox, reason, message string) {
	e.sim.log("event for %s: %s: %s", sb.PodName, reason, message)
}

func (e events) DuplicateAddress(row *tables.DRAAllocation, message string) {
	e.sim.log("event for %s: %s", row.PodName, message)
}

func (events) WarnClaim(tables.ClaimRef, resourceapi.ResourceClaimConsumerReference, string, string) {
}
func (events) WarnNode(string, string)                 {}
func (events) Unhealthy(*tables.DRAAllocation, string) {}
func (events) Healthy(*tables.DRAAllocation, string)   {}
