// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package agenttest builds the product's agent for a test that has no node. The test replaces what is outside the
// agent, and gets everything else as the product wires it.
package agenttest

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/networkdriver"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/node"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
)

// Options describe the agent's surroundings.
type Options struct {
	Logger *slog.Logger
	// Configure sets the flags, at least those for the node's name and its directories.
	Configure func(*wiring.Config)
	// RESTConfig and the clients reach the API server.
	RESTConfig             *rest.Config
	Client, PriorityClient kubernetes.Interface
	// Kinds replace the driver's kinds of devices.
	Kinds []device.Kind
	// Cells are added to the agent's parts, so they take effect with the first NodeConfig. They replace dependencies with
	// cell.DecorateAll, and must replace the executor's access to links and devices, and the container runtime.
	Cells []cell.Cell
}

// New returns the agent and its application, which is not started.
func New(o Options) (*node.Agent, *hive.Hive, error) {
	options := hive.DefaultOptions()
	options.LogThreshold = time.Minute
	options.ModulePrivateProviders = cell.ModulePrivateProviders{
		func(jobs job.Registry, health cell.Health, id cell.ModuleID) job.Group {
			return jobs.NewGroup(health.NewScope(string(id)))
		},
	}
	var agent *node.Agent
	application := hive.NewWithOptions(options,
		job.Cell, cell.SimpleHealthCell, networkdriver.Cell,
		cell.Provide(
			func() *statedb.DB { return statedb.New() },
			func() (*rest.Config, kubernetes.Interface, client.PriorityClient) {
				return o.RESTConfig, o.Client, client.PriorityClient{Interface: o.PriorityClient}
			},
			func() (prometheus.Registerer, *health.Checks) { return prometheus.NewRegistry(), &health.Checks{} },
		),
		cell.DecorateAll(func(parts node.Parts) node.Parts {
			return slices.Concat(parts, withoutKernel(o.Kinds), o.Cells)
		}),
		cell.Invoke(func(a *node.Agent) { agent = a }),
	)
	hive.AddConfigOverride(application, func(c *wiring.Config) {
		c.EnableNetworkDriver = true
		c.AutoCreateCiliumNodeResource = false
		o.Configure(c)
	})
	err := application.Populate(o.Logger)
	return agent, application, err
}

// ReplaceJob gives a job of the parts other work. It keeps its phase and its place.
func ReplaceJob(name string, run func(context.Context)) cell.Cell {
	return cell.Invoke(func(jobs *wiring.Jobs) error {
		i := slices.IndexFunc(jobs.List, func(j wiring.Job) bool { return j.Name == name })
		if i < 0 {
			return fmt.Errorf("the agent has no job %s", name)
		}
		jobs.List[i].Run = wiring.Loops(run)
		return nil
	})
}

// Idle is work that does nothing.
func Idle(ctx context.Context) { <-ctx.Done() }
