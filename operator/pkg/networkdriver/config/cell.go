// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package config creates CiliumNetworkDriverNodeConfigs from CiliumNetworkDriverClusterConfigs and the labels of
// CiliumNodes. It also gives each node config the wishes of the networks that name their device.
//
// Data flows one way. Informers put the latest state of each object into an inbox. Events that arrive while one batch
// is being processed form the next batch, so a burst of events causes little work. The tracker applies each batch: it
// decides which cluster config manages which node, and compares the result with the existing node configs. Every
// replica does this, and keeps the outcome in two tables. On the leader, a controller for each table reconciles the
// rows that change: one writes node configs, and the other the status of cluster configs. Each change is a single API
// request, and the response goes back into the tracker, so no read is needed before or after a write.
//
// A replica that loses its lease, for example during an API server outage, discards this state and starts again.
package config

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/health"
)

// Cell creates node configs from cluster configs. It declares the flags that the operator's cells share, with these
// defaults. [Params] lists its dependencies.
func Cell(defaults Config) cell.Cell { return cell.Group(cell.Config(defaults), module) }

var module = cell.Module(
	"network-driver-config",
	"Makes node configs from cluster configs",

	cell.Provide(Config.ManagerSettings, runner.NewManager),
	cell.ProvidePrivate(newTables),
	cell.Invoke(register),
)

// Config holds the operator's flags.
type Config struct {
	EnableNetworkDriver       bool
	EnableCiliumNetworkDriver bool

	K8sNamespace                string
	LeaderElectionLeaseDuration time.Duration
	LeaderElectionRenewDeadline time.Duration
	LeaderElectionRetryPeriod   time.Duration

	NetworkDriverRefreshInterval time.Duration
	NetworkDriverWriteQPS        float64
	NetworkDriverWriteBurst      int

	NetworkDriverAddressGracePeriod time.Duration
	NetworkDriverAgentSelector      string
	NetworkDriverNamesInMetrics     bool
}

var defaultConfig = Config{
	K8sNamespace:                 "kube-system",
	LeaderElectionLeaseDuration:  15 * time.Second,
	LeaderElectionRenewDeadline:  10 * time.Second,
	LeaderElectionRetryPeriod:    2 * time.Second,
	NetworkDriverRefreshInterval: 5 * time.Minute,
	NetworkDriverWriteQPS:        50,
	NetworkDriverWriteBurst:      100,

	NetworkDriverAddressGracePeriod: 5 * time.Minute,
	NetworkDriverAgentSelector:      "app.kubernetes.io/name=cilium-network-driver,app.kubernetes.io/component=agent",
}

// DefaultConfig returns the defaults of the flags.
func DefaultConfig() Config { return defaultConfig }

// Flags implements [cell.Flagger].
func (c Config) Flags(flags *pflag.FlagSet) {
	flags.Bool("enable-network-driver", c.EnableNetworkDriver, "Create node configs from cluster configs")
	flags.Bool("enable-cilium-network-driver", c.EnableCiliumNetworkDriver, "Alias of --enable-network-driver")
	flags.String("k8s-namespace", c.K8sNamespace, "Namespace of the operator's lease")
	flags.Duration("leader-election-lease-duration", c.LeaderElectionLeaseDuration,
		"Time after which another replica takes over from a leader that has stopped renewing its lease")
	flags.Duration("leader-election-renew-deadline", c.LeaderElectionRenewDeadline,
		"Time for which the leader tries to renew its lease before it stops writing")
	flags.Duration("leader-election-retry-period", c.LeaderElectionRetryPeriod,
		"Time between attempts to acquire or renew the lease")
	flags.Bool("network-driver-names-in-metrics", c.NetworkDriverNamesInMetrics,
		"Label the metrics of networks with their names instead of their UIDs")
	flags.Duration("network-driver-refresh-interval", c.NetworkDriverRefreshInterval,
		"Interval at which all node configs are listed, to find changes that the watch missed")
	flags.Float64("network-driver-write-qps", c.NetworkDriverWriteQPS,
		"Average rate limit for writes of node configs and statuses, per second")
	flags.Int("network-driver-write-burst", c.NetworkDriverWriteBurst,
		"Burst limit for writes of node configs and statuses")
	flags.Duration("network-driver-address-grace-period", c.NetworkDriverAddressGracePeriod,
		"Time for which a Node must be deleted or out of service before its addresses are released")
	flags.String("network-driver-agent-selector", c.NetworkDriverAgentSelector,
		"Label selector of the agent pods in --k8s-namespace, used to mark a NodeConfig as not ready when its node "+
			"has no ready agent; empty disables the check")
}

// Enabled reports whether either spelling of the flag is set.
func (c Config) Enabled() bool { return c.EnableNetworkDriver || c.EnableCiliumNetworkDriver }

// ManagerSettings returns the flags of the controller manager that the operator's cells share.
func (c Config) ManagerSettings() runner.Settings {
	return runner.Settings{
		Namespace: c.K8sNamespace, LeaseDuration: c.LeaderElectionLeaseDuration,
		RenewDeadline: c.LeaderElectionRenewDeadline, RetryPeriod: c.LeaderElectionRetryPeriod,
		QPS: c.NetworkDriverWriteQPS, Burst: c.NetworkDriverWriteBurst,
	}
}

func isSelector(s string) bool {
	_, err := labels.Parse(s)
	return err == nil
}

func (c Config) validate() error {
	switch {
	case c.NetworkDriverWriteQPS <= 0:
		return fmt.Errorf("--network-driver-write-qps: %v is not above 0", c.NetworkDriverWriteQPS)
	case c.NetworkDriverWriteBurst < 1:
		return fmt.Errorf("--network-driver-write-burst: %d is not at least 1", c.NetworkDriverWriteBurst)
	case c.NetworkDriverRefreshInterval < time.Second:
		return fmt.Errorf("--network-driver-refresh-interval: %v is not at least 1s", c.NetworkDriverRefreshInterval)
	case c.NetworkDriverAddressGracePeriod < time.Second:
		return fmt.Errorf("--network-driver-address-grace-period: %v is not at least 1s", c.NetworkDriverAddressGracePeriod)
	case !isSelector(c.NetworkDriverAgentSelector):
		return fmt.Errorf("--network-driver-agent-selector: %q is not a label selector", c.NetworkDriverAgentSelector)
	case c.LeaderElectionRetryPeriod <= 0:
		return fmt.Errorf("--leader-election-retry-period: %v is not above 0", c.LeaderElectionRetryPeriod)
	case c.LeaderElectionRenewDeadline <= c.LeaderElectionRetryPeriod*6/5:
		return fmt.Errorf("--leader-election-renew-deadline: %v is not above 1.2 times the retry period of %v", c.LeaderElectionRenewDeadline, c.LeaderElectionRetryPeriod)
	case c.LeaderElectionLeaseDuration <= c.LeaderElectionRenewDeadline:
		return fmt.Errorf("--leader-election-lease-duration: %v is not above the renew deadline of %v", c.LeaderElectionLeaseDuration, c.LeaderElectionRenewDeadline)
	case c.K8sNamespace == "":
		return fmt.Errorf("--k8s-namespace: a namespace is needed")
	}
	return nil
}

// Params are the cell's dependencies. Another Hive application can provide them and add [Cell].
type Params struct {
	cell.In

	Config     Config
	Logger     *slog.Logger
	RESTConfig *rest.Config
	Metrics    prometheus.Registerer
	Health     *health.Checks
	Tables     *tables
	// Controllers comes from [Cell] itself.
	Controllers *runner.Manager
}

func register(p Params) error {
	if !p.Config.Enabled() {
		return nil
	}
	if err := p.Config.validate(); err != nil {
		return fmt.Errorf("network driver: %w", err)
	}
	o, err := newOperator(p)
	if err != nil {
		return fmt.Errorf("network driver: %w", err)
	}
	p.Controllers.Add(o.component())
	return nil
}
