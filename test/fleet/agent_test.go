// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/connrotation"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/client/relist"
	"github.com/cilium/networkdriver/pkg/k8s/networks/addresscheck"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodeconfig"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/test/hostnode"
)

// devices is how many VFs each node has.
const devices = 16

// agent is the part of an agent that talks to the API server, on a fake node.
type agent struct {
	name        string
	node        *claimtest.Node
	kubelet     *kubelet
	exec        *executor.Executor
	manager     *allocation.Manager
	driver      *dra.Driver
	networks    *ipam.Client
	allocator   *ipam.Allocator
	connections *connrotation.Dialer
	configs     *nodeconfig.Watcher
	statuses    *nodeconfig.StatusWriter
	jobs        []func(context.Context) error
	// stored is the NodeConfig as the API server has it.
	stored atomic.Pointer[v2alpha1.CiliumNetworkDriverNodeConfig]
}

// newAgents creates the nodes and returns their agents, which are not started.
func (c *cluster) newAgents(n int, requests *requests) []*agent {
	return c.newAgentsWith(backgroundAllocator, "node-", n, requests)
}

// newAllocator returns an agent's IPAM, and the Allocator in it.
type newAllocator func(ipam.Params) (addressAllocator, *ipam.Allocator)

type addressAllocator interface {
	executor.Addresses
	Run(context.Context) error
}

// backgroundAllocator is that of a real agent.
func backgroundAllocator(p ipam.Params) (addressAllocator, *ipam.Allocator) {
	k := ipam.NewBackgroundAllocator(p)
	return k, k.Allocator
}

func (c *cluster) newAgentsWith(allocator newAllocator, prefix string, n int, requests *requests) []*agent {
	agents := make([]*agent, n)
	for i := range agents {
		agents[i] = c.newAgent(fmt.Sprint(prefix, i), allocator, requests)
	}
	each(c.tb, agents, 8, func(a *agent) error { return c.addNode(a.name) })
	return agents
}

func (c *cluster) newAgent(name string, newAllocator newAllocator, requests *requests) *agent {
	tb := c.tb
	log := slog.New(slog.DiscardHandler)
	config, connections := c.connect(requests)
	// These are the agent's default rate limits.
	background, priority := newClientset(tb, config, 10, 20), newClientset(tb, config, 50, 100)
	a := &agent{name: name, node: claimtest.NewNode(tb), kubelet: &kubelet{root: hostnode.SocketDir(tb)}}
	a.connections = connections
	a.addDevices()

	var err error
	a.networks, err = ipam.NewClient(config, priority.CoreV1())
	require.NoError(tb, err)
	configClient, err := nodeconfig.NewClient(config)
	require.NoError(tb, err)
	events := nodestatus.NewEvents(background, name)
	a.statuses = nodeconfig.NewStatusWriter(log, configClient, name, events.ConditionChanged)
	a.configs = nodeconfig.NewWatcher(log, configClient, name, a.statuses.Observe, a.stored.Store,
		func(config *v2alpha1.CiliumNetworkDriverNodeConfig) {
			if config != nil {
				a.allocator.FollowOperator(config.Annotations)
			}
		})
	guard := &consumers.Checker{Node: name, Client: background.CoreV1()}
	nodes := background.CoreV1().Nodes()
	ownNode := &client.Follower[*corev1.Node]{
		Logger: log, Resource: corev1.Resource("nodes"), Name: name, Changed: func(*corev1.Node) {},
		ListWatcher: client.ListWatcher{
			List:  func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return nodes.List(ctx, o) },
			Watch: nodes.Watch,
		},
	}

	cache := claimstatus.NewCache()
	claims := cache.Client(priority.ResourceV1())
	writer := claimstatus.NewWriter(claimtest.Complete(a.node, claimstatus.WriterParams{
		Logger: log, DB: a.node.DB, Allocations: a.node.Allocations, Cache: cache, Client: claims,
		Background: cache.Client(background.ResourceV1()), DriverName: claimtest.Driver, NodeName: name, BootID: claimtest.BootID,
	}))
	allocator, inner := newAllocator(fakenode.Complete(ipam.Params{
		Logger: log, Objects: a.networks, Node: name, Held: a.node.Rows,
		Metrics: ipam.NewMetrics(),
	}))
	a.node.Dependencies.StatusWriter = writer
	a.node.Dependencies.Addresses = allocator
	a.allocator = inner
	var reconnected concurrency.Signal
	ownNode.List = relist.Notifying(ownNode.List, func() {
		a.allocator.Recheck()
		writer.Recheck()
		reconnected.Notify()
	})
	exec, checker := a.node.NewComponents(log)
	checker.NodeName = name
	resolver := ipam.NewResolver(a.networks, func() labels.Set { return nil }, l2segment.NewTable().Between)
	checker.Networks = resolver
	resolver.Prefixes = &ipam.Prefixes{Sets: a.networks, Node: name}
	manager := allocation.New(allocation.Params{
		Logger: log, Executor: exec, Admission: checker, Claims: claims, Status: writer,
		Sandboxes: a.node.Host, SandboxesOf: a.node.Host.SandboxesOf, Events: a.node.Host,
		Restorer: allocation.NewRestorer(claimtest.Complete(a.node, allocation.RestorerParams{
			Executor: exec, Journal: a.node.EmptyJournal(),
		})),
		Metrics: allocation.NewMetrics(),
		MayUse:  func(s types.Sandbox, claim string) bool { return s.PodName == "pod-"+claim },
	})
	manager.Enable(allocation.StepRelease, allocation.StepReassign, allocation.StepReleaseOrphan, allocation.StepForget)
	a.manager = manager
	a.exec = exec
	published, err := tables.NewPoolTable(a.node.DB)
	require.NoError(tb, err)
	a.driver = dra.New(fakenode.Complete(dra.Params{
		Logger: log, DB: a.node.DB, Devices: a.node.Devices, Allocations: a.node.Allocations,
		Client: background, PriorityClient: priority, Claims: manager, Metadata: noFiles{}, Runtime: connectedRuntime{},
		Config: dra.Config{
			DriverName: claimtest.Driver, NodeName: name, KubeletRootDir: a.kubelet.root,
			RetryInterval: time.Second, Timeout: patience, MaxAttempts: 1,
		},
		Reconnected: reconnected.Changed,
		Faults:      a.node.Faults, Health: healthy{}, Pools: published, Reservations: checker.Reservations,
		Metrics: dra.NewMetrics(),
	}))

	health, _ := cell.NewSimpleHealth()
	a.jobs = []func(context.Context) error{
		writer.Run, allocator.Run, manager.Run, a.driver.Run, a.report,
		func(ctx context.Context) error {
			// An agent lists its node's pods to restore their claims. This node has none yet.
			err := wait.PollUntilContextCancel(ctx, 2*time.Second, true, func(ctx context.Context) (bool, error) {
				_, err := guard.Client.Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + name})
				return err == nil, nil
			})
			if err := errors.Join(err, exec.Restore(nil)); err != nil {
				return err
			}
			return guard.Follow(ctx, health, log)
		},
	}
	for _, run := range []func(context.Context, cell.Health) error{a.configs.Run, a.statuses.Run, events.Run, ownNode.Run} {
		a.jobs = append(a.jobs, func(ctx context.Context) error { return run(ctx, health) })
	}
	return a
}

// connect returns the configuration for an agent's clients, which share one connection.
func (c *cluster) connect(requests *requests) (*rest.Config, *connrotation.Dialer) {
	config := rest.CopyConfig(c.agentConfig)
	dialer := connrotation.NewDialer((&net.Dialer{}).DialContext)
	config.Dial = dialer.DialContext // otherwise, client-go gives all agents the same transport
	transport, err := rest.TransportFor(config)
	require.NoError(c.tb, err)
	return &rest.Config{Host: config.Host, Transport: counted{transport, requests}, QPS: 10, Burst: 20}, dialer
}

// vf is a fake device with the attributes of a VF.
type vf struct {
	*claimtest.FakeDevice
	number int
}

func (v vf) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	return discoverytest.VF(v.number).Attrs()
}

func deviceName(number int) string { return fmt.Sprint("vf", number) }

func (a *agent) addDevices() {
	txn := a.node.DB.WriteTxn(a.node.Devices)
	defer txn.Commit()
	for i := range devices {
		dev := vf{&claimtest.FakeDevice{Host: a.node.Host, Name: deviceName(i)}, i}
		_, _, err := a.node.Devices.Insert(txn, &tables.DRADevice{Name: dev.Name, Manager: types.DeviceManagerTypeSRIOV, Dev: dev})
		require.NoError(a.node.T, err)
	}
}

// report applies the NodeConfig's pools and keeps its status up to date.
func (a *agent) report(ctx context.Context) error {
	var config *v2alpha1.CiliumNetworkDriverNodeConfig
	for {
		rows, rowsChanged := a.node.Allocations.AllWatch(a.node.DB.ReadTxn())
		state, stateChanged := a.driver.State()
		if config != nil {
			view := nodestatus.View{
				Generation: config.Generation, DriverName: claimtest.Driver, Pools: []string{"pool"},
				Allocations: statedb.Collect(rows),
			}
			view.AddKubelet(state)
			status := view.Status()
			digest, _ := ipam.Duplicates{}.Summarize(view.Allocations)
			status.AddressDigest = digest.String()
			a.statuses.Update(config, status)
		}
		select {
		case event := <-a.configs.Events():
			config = event.Config
			if config != nil {
				a.driver.SetPools(config.Spec.Pools)
			}
		case <-rowsChanged:
		case <-stateChanged:
		case <-ctx.Done():
			return nil
		}
	}
}

// start starts all agents at once, and waits until each has published its devices.
func (c *cluster) start(agents []*agent, requests *requests) {
	ctx := c.tb.Context()
	var jobs sync.WaitGroup
	c.tb.Cleanup(jobs.Wait)
	for _, a := range agents {
		for _, run := range a.jobs {
			jobs.Go(func() {
				if err := run(ctx); ctx.Err() == nil {
					c.tb.Errorf("a job of %s has ended: %v", a.name, err)
				}
			})
		}
	}
	each(c.tb, agents, len(agents), func(a *agent) error { return a.kubelet.register(ctx) })
	c.awaitAllocated(agents, 0)
	require.Eventually(c.tb, func() bool { return requests.count("create resourceslices") >= 2*len(agents) }, patience, tick,
		"each agent creates one slice in a dry run and one for its devices")
}

// reconnect breaks the connections of all agents at once, and waits until they have read their records again.
func (c *cluster) reconnect(agents []*agent, claims int, requests *requests) {
	for _, a := range agents {
		a.connections.CloseAll()
	}
	for kind, want := range map[string]int{
		"get resourceclaims": claims, "get " + v2alpha1.AddressResource: claims, "watch pods": len(agents),
		"watch " + v2alpha1.NodeConfigResource: len(agents), "watch resourceslices": len(agents),
	} {
		require.Eventually(c.tb, func() bool { return requests.count(kind) >= want }, patience, tick, kind)
	}
}

// countAsked returns how many agents the operator has asked to check their addresses.
func countAsked(agents []*agent) (asked float64) {
	for _, a := range agents {
		if a.stored.Load().Annotations[addresscheck.RequestAnnotation] != "" {
			asked++
		}
	}
	return asked
}

// awaitAllocated waits until every NodeConfig is ready and reports that number of allocated devices.
func (c *cluster) awaitAllocated(agents []*agent, allocated int32) {
	c.tb.Helper()
	for _, a := range agents {
		require.EventuallyWithT(c.tb, func(t *assert.CollectT) {
			config := a.stored.Load()
			require.NotNil(t, config)
			status := config.Status
			require.True(t, meta.IsStatusConditionTrue(status.Conditions, v2alpha1.ConditionReady), "%v", status.Conditions)
			require.Equal(t, []int32{devices, allocated}, []int32{status.Devices, status.AllocatedDevices})
		}, patience, tick, a.name)
	}
}

// healthy finds no fault.
type healthy struct{}

func (healthy) Look(context.Context) (map[string]error, error) { return nil, nil }

// noFiles writes no device metadata.
type noFiles struct{}

func (noFiles) Options() []kubeletplugin.Option                { return nil }
func (noFiles) Complete(kubetypes.UID, []kubeletplugin.Device) {}
func (noFiles) Check(tables.ClaimRef, []string) error          { return nil }

type connectedRuntime struct{}

func (connectedRuntime) WaitConnected(context.Context) error { return nil }
