// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/connrotation"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/addresscheck"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dad"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
	"github.com/cilium/networkdriver/test/agenttest"
	"github.com/cilium/networkdriver/test/hostnode"
)

// agent is the product's agent on a fake node.
type agent struct {
	tb          testing.TB
	name        string
	application *hive.Hive
	host        *claimtest.Host
	kubelet     *kubelet
	connections *connrotation.Dialer
	// parts is set once the agent has its NodeConfig.
	parts atomic.Pointer[parts]
}

// parts are the components that a benchmark calls.
type parts struct {
	cell.In

	Tables  wiring.Tables
	API     claim.API
	Manager *allocation.Manager
}

func (a *agent) row(device string) *tables.DRAAllocation {
	t := a.parts.Load().Tables
	row, _, found := t.Allocations.Get(t.DB.ReadTxn(), tables.AllocationsByDevice(device))
	require.True(a.tb, found, "device %s of %s is not prepared", device, a.name)
	return row
}

// newAgents creates the nodes and returns their agents, which are not started.
func (c *cluster) newAgents(n int, requests *requests) []*agent {
	return c.newAgentsWith("node-", n, requests, withSearch)
}

func (c *cluster) newAgentsWith(prefix string, n int, requests *requests, change change) []*agent {
	agents := make([]*agent, n)
	for i := range agents {
		agents[i] = c.newAgent(fmt.Sprint(prefix, i), requests, change)
	}
	each(c.tb, agents, 8, func(a *agent) error { return c.addNode(a.name) })
	return agents
}

// newAgent replaces the devices, the kernel and the container runtime.
func (c *cluster) newAgent(name string, requests *requests, change change) *agent {
	config, connections := c.connect(requests)
	dir := hostnode.SocketDir(c.tb)
	a := &agent{
		tb: c.tb, name: name, host: claimtest.NewNode(c.tb).Host, kubelet: &kubelet{root: dir}, connections: connections,
	}
	var err error
	_, a.application, err = agenttest.New(agenttest.Options{
		Logger: slog.New(slog.DiscardHandler), RESTConfig: config,
		// These are the agent's default rate limits.
		Client: newClientset(c.tb, config, 10, 20), PriorityClient: newClientset(c.tb, config, 50, 100),
		Configure: func(flags *wiring.Config) {
			flags.NodeName = name
			flags.KubeletRootDir = dir
			flags.JournalDir = filepath.Join(dir, "journal")
			flags.CDISpecDir = filepath.Join(dir, "cdi")
			flags.SysfsPath = filepath.Join(dir, "sys")
		},
		Kinds: []device.Kind{vfKind(a.host)},
		Cells: []cell.Cell{
			cell.DecorateAll(func(d executor.Dependencies, allocator *ipam.BackgroundAllocator) executor.Dependencies {
				d.Links = a.host
				d.Devices = a.host
				d.Prober = silentNetwork{}
				change(&d, allocator)
				return d
			}),
			cell.DecorateAll(func() dad.Probes { return silentNetwork{} }),
			cell.DecorateAll(func(hooks *nri.Hooks) claim.Runtime { return emptyRuntime{hooks} }),
			cell.Invoke(func(p parts) { a.parts.Store(&p) }),
		},
	})
	require.NoError(c.tb, err)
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

// start starts all agents at once, and waits until each has published its devices.
func (c *cluster) start(agents []*agent, requests *requests) {
	c.launch(agents)
	c.awaitAllocated(agents, 0)
	require.Eventually(c.tb, func() bool { return requests.count("create resourceslices") >= 2*len(agents) }, patience, tick,
		"each agent creates one slice in a dry run and one for its devices")
}

// launch starts all agents at once, and registers them with kubelet.
func (c *cluster) launch(agents []*agent) {
	ctx := c.tb.Context()
	log := slog.New(slog.DiscardHandler)
	c.tb.Cleanup(func() {
		each(c.tb, agents, len(agents), func(a *agent) error { return a.application.Stop(log, context.WithoutCancel(ctx)) })
	})
	each(c.tb, agents, len(agents), func(a *agent) error {
		if err := a.application.Start(log, ctx); err != nil {
			return err
		}
		return a.kubelet.register(ctx)
	})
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

// nodeConfigs returns the agents' NodeConfigs. The administrator's requests are not counted.
func (c *cluster) nodeConfigs(agents []*agent) (configs []v2alpha1.CiliumNetworkDriverNodeConfig) {
	body, err := c.admin.RESTClient().Get().AbsPath(customAPI, "v2alpha1", v2alpha1.NodeConfigResource).
		Param("resourceVersion", "0").DoRaw(c.tb.Context())
	require.NoError(c.tb, err)
	var list v2alpha1.CiliumNetworkDriverNodeConfigList
	require.NoError(c.tb, json.Unmarshal(body, &list))
	names := sets.New[string]()
	for _, a := range agents {
		names.Insert(a.name)
	}
	for _, config := range list.Items {
		if names.Has(config.Name) {
			configs = append(configs, config)
		}
	}
	return configs
}

// countAsked returns how many agents the operator has asked to check their addresses.
func (c *cluster) countAsked(agents []*agent) (asked float64) {
	for _, config := range c.nodeConfigs(agents) {
		if config.Annotations[addresscheck.RequestAnnotation] != "" {
			asked++
		}
	}
	return asked
}

// awaitAllocated is [cluster.awaitStatus] for nodes that publish all their devices.
func (c *cluster) awaitAllocated(agents []*agent, allocated int32) {
	c.tb.Helper()
	c.awaitStatus(agents, devices, allocated)
}

// awaitStatus waits until every NodeConfig is ready and reports those numbers of devices. It asks rarely, because each
// list adds to the CPU time of the API server.
func (c *cluster) awaitStatus(agents []*agent, published, allocated int32) {
	c.tb.Helper()
	require.EventuallyWithT(c.tb, func(t *assert.CollectT) {
		configs := c.nodeConfigs(agents)
		require.Len(t, configs, len(agents))
		for _, config := range configs {
			status := config.Status
			require.True(t, meta.IsStatusConditionTrue(status.Conditions, v2alpha1.ConditionReady), "%v", status.Conditions)
			require.Equal(t, []int32{published, allocated}, []int32{status.Devices, status.AllocatedDevices}, config.Name)
		}
	}, patience, 2*time.Second)
}
