// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"fmt"
	"log/slog"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/networkdriver/debug"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodeconfig/ciliumnode"
	"github.com/cilium/networkdriver/pkg/networkdriver/subinterface/ciliumvlan"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tap"
)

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
	Cilium      *ciliumvlan.Node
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
	if p.Config, err = p.Config.complete(); err != nil {
		return err
	}
	if p.PriorityClient.Interface == nil {
		p.PriorityClient.Interface = p.Clientset
	}
	a, err := newAgent(p)
	if err != nil {
		return err
	}
	p.Health.AddReadiness("network-driver", a.ready)
	p.Health.AddLiveness("network-driver", a.alive)
	p.Jobs.Add(a.jobs()...)
	if p.LocalAPI != nil {
		routes := debug.NewHandler(p.DB, a)
		routes.ServeTaps(&tap.Taps{DB: p.DB, Allocations: p.Allocations, Rules: a.rules})
		p.LocalAPI.Handler = routes
	}
	if p.Config.AutoCreateCiliumNodeResource {
		publisher, err := ciliumnode.NewPublisher(p.Logger, p.RESTConfig, p.Config.NodeName)
		if err != nil {
			return err
		}
		p.Jobs.Add(a.job("cilium-node", publisher.Run))
	}
	return nil
}
