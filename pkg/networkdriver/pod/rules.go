// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package pod

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/prometheus/client_golang/prometheus"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/antispoof"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/bandwidth"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/drops"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/policy"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/xdpguard"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
	"github.com/cilium/networkdriver/pkg/required"
)

// This is the only file that names the rules. The other parts use them as a whole, through [Rules].

// policyScanInterval is how often the agent looks for changes that others made to the rules of network policies.
const policyScanInterval = 10 * time.Second

var rulesCell = cell.Group(
	cell.ProvidePrivate(newEnforcer, newFilter, newLimiter),
	cell.Provide(newRules, newLiveNetworks, newKernelAccess, newXDPGuard, newDropMonitor),
	cell.Invoke(addRuleJobs),
)

// Rules are all rules that the agent keeps in pods.
type Rules struct {
	enforcer *policy.Enforcer
	filter   *antispoof.Filter
	limiter  *bandwidth.Limiter
}

func newRules(enforcer *policy.Enforcer, filter *antispoof.Filter, limiter *bandwidth.Limiter) Rules {
	return Rules{enforcer: enforcer, filter: filter, limiter: limiter}
}

// InOrder returns the rules in the order in which they are applied. The policy must know a new address before the pod
// may send from it.
func (r Rules) InOrder() []podtraffic.Rule {
	return []podtraffic.Rule{r.enforcer, r.filter, r.limiter}
}

// Permit returns why a rule could not hold for a device that is about to be prepared.
func (r Rules) Permit(ctx context.Context, row *tables.DRAAllocation) error {
	if err := r.limiter.Permit(row); err != nil {
		return err
	}
	return r.enforcer.Permit(ctx, row)
}

// Load makes the kernel ready for the rules of the restored devices. The container runtime would otherwise wait for that
// in its first request.
func (r Rules) Load(rows []*tables.DRAAllocation) { r.filter.Prepare(rows) }

// PodsWithoutXDP returns the pods that must not use AF_XDP, because it would bypass their rules.
func (r Rules) PodsWithoutXDP(rows []*tables.DRAAllocation) []kubetypes.UID {
	return r.filter.FilteredPods(rows)
}

// Problems returns what the node lacks for the rules, and a channel that is closed when that changes.
func (r Rules) Problems() ([]v2alpha1.Problem, <-chan struct{}) { return r.limiter.Problems() }

// Firewall is the kernel's packet filter in the pods' network namespaces.
type Firewall interface {
	policy.Firewall
	antispoof.Rules
	drops.Rules
}

// Specs describes the node's pods from memory. The part "claim" provides it.
type Specs interface {
	antispoof.Pods
	PolicyPod(kubetypes.UID) (pod netpolicy.Pod, bypass netpolicy.Bypass, known bool)
}

// RulesChanged reports that the rules in a namespace may be outdated. "" stands for all namespaces. The part "claim"
// provides it.
type RulesChanged func(namespace string)

// forRules is what the rules need. Hive refuses to build them if anything is missing.
type forRules struct {
	cell.In

	Logger   *slog.Logger
	Config   wiring.Config
	Tables   wiring.Tables
	API      API
	Firewall Firewall
	Specs    Specs
	Changed  RulesChanged
}

func newEnforcer(p forRules) *policy.Enforcer {
	enforcer := &policy.Enforcer{
		Logger: p.Logger, API: p.API.Policies, Firewall: p.Firewall, Pod: p.Specs.PolicyPod,
		Audits: p.Config.ReportUnenforcedPolicies, Changed: p.Changed,
	}
	required.Fields(enforcer)
	return enforcer
}

func newFilter(p forRules, links antispoof.Links, xdp antispoof.XDP) *antispoof.Filter {
	filter := &antispoof.Filter{Links: links, Rules: p.Firewall, XDP: xdp, Pods: p.Specs}
	required.Fields(filter)
	return filter
}

func newLimiter(p forRules, networks *podtraffic.LiveNetworks, queues bandwidth.Queues) *bandwidth.Limiter {
	params := bandwidth.Params{Logger: p.Logger, Networks: networks, Queues: queues, Rows: p.Tables.Rows, Changed: p.Changed}
	required.Fields(params)
	return bandwidth.New(params)
}

func newLiveNetworks(p forRules) *podtraffic.LiveNetworks {
	return &podtraffic.LiveNetworks{API: p.API.Networks, Changed: p.Changed}
}

func newKernelAccess(log *slog.Logger) (antispoof.Links, bandwidth.Queues) {
	return antispoof.KernelLinks{Logger: log}, bandwidth.KernelQueues{Logger: log}
}

func newXDPGuard(log *slog.Logger, config wiring.Config) (*xdpguard.Guard, antispoof.XDP) {
	guard := xdpguard.New(log, BPFFSPaths(config)...)
	return guard, guard
}

// BPFFSPaths returns where the agent may find the node's BPF file system. Cilium's container has it at the usual path.
func BPFFSPaths(config wiring.Config) []string {
	paths := []string{filepath.Join(config.SysfsPath, "fs/bpf")}
	if config.SysfsPath == wiring.HostSysfs {
		paths = append(paths, xdpguard.NodeBPFFS, "/sys/fs/bpf")
	}
	return paths
}

func newDropMonitor(p forRules, metric *prometheus.CounterVec, events wiring.Events) *drops.Monitor {
	monitor := &drops.Monitor{
		Logger: p.Logger, Rules: p.Firewall, Limits: bandwidth.Counters{Logger: p.Logger}, Rows: p.Tables.Rows,
		Metric: metric, Events: events,
	}
	required.Fields(monitor)
	return monitor
}

func addRuleJobs(jobs *wiring.Jobs, r Rules, t wiring.Tables, reports Reports) {
	followPolicies := func(ctx context.Context) {
		r.enforcer.Start()
		defer r.enforcer.Close()
		concurrency.Repeat(ctx, policyScanInterval, func() { r.enforcer.Scan(t.Rows()) })
	}
	followLimits := func(ctx context.Context) { r.limiter.Run(ctx, reports.Remark) }
	jobs.Add(
		wiring.Job{Name: "policies", Needs: phase.Started, Run: wiring.Loops(followPolicies)},
		wiring.Job{Name: "limits", Needs: phase.Started, Run: wiring.Loops(followLimits)},
	)
}
