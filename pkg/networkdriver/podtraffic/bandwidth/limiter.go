// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package bandwidth limits what a pod sends and receives through an interface. The queues and the policer are in the
// pod's network namespace, so they work while the agent is down. The kernel removes them from a link that leaves it.
package bandwidth

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/networks/limits"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// Networks reads from the API server.
type Networks interface {
	// ListNetwork returns the network with the name, or an empty list.
	ListNetwork(ctx context.Context, name string) ([]v2alpha1.CiliumNetworkDriverNetwork, error)
}

// Limiter applies the limits of networks to the node's pods.
type Limiter struct {
	log      *slog.Logger
	networks Networks
	// try applies a limit to a link of no pod.
	try func(types.Bandwidth) error
	// announced is nil before [Limiter.FollowOperator].
	announced concurrency.Watchable[map[string]limits.Rates]
	probed    concurrency.Signal

	mu sync.Mutex // guards failures
	// failures has the result for each direction that was probed, by the reason of its problem.
	failures map[string]error
}

// New returns a Limiter for the running kernel.
func New(log *slog.Logger, networks Networks) *Limiter {
	try := func(limit types.Bandwidth) error {
		const loopback = 1
		return netnamespace.WithTemporary(func(netns string) error {
			return target{netns: netns, id: "probe", index: loopback, members: []int{loopback}}.set(log, limit)
		})
	}
	return &Limiter{log: log, networks: networks, try: try, failures: map[string]error{}}
}

// obstacle returns why the device's traffic would pass the limit.
func obstacle(row *tables.DRAAllocation) error {
	switch {
	case row.Config.RDMA:
		return problem.Errorf("RDMA bypasses the kernel, which enforces the network's bandwidth limit").
			Fix("remove rdma from the claim or its class, or use a network without spec.bandwidth")
	case row.Config.AllocateOnly || row.Config.Driver != "" || row.PreparedDevice.Link().IsZero():
		return problem.Errorf("the agent gives the pod no kernel interface that could have the network's bandwidth limit").
			Fix("use a network without spec.bandwidth")
	}
	return nil
}

// Permit returns why a device that is about to be prepared cannot have its limit.
func (l *Limiter) Permit(row *tables.DRAAllocation) error {
	if row.Config.Bandwidth() == (types.Bandwidth{}) {
		return nil
	}
	if err := obstacle(row); err != nil {
		return err
	}
	return l.probe(row.Config.Bandwidth())
}

// probe tries each direction of the limit until it has worked once. That loads the modules, for which the runtime would
// otherwise wait. A node without limits thus loads none, and never gets the links that the module ifb creates.
func (l *Limiter) probe(limit types.Bandwidth) error {
	return cmp.Or(
		l.probeOne(problem.ReasonNoEgressLimit, "outgoing", types.Bandwidth{Egress: limit.Egress}),
		l.probeOne(problem.ReasonNoIngressLimit, "incoming", types.Bandwidth{Ingress: limit.Ingress}))
}

func (l *Limiter) probeOne(reason, direction string, limit types.Bandwidth) error {
	l.mu.Lock()
	err, wasTried := l.failures[reason]
	l.mu.Unlock()
	if limit == (types.Bandwidth{}) || wasTried && err == nil {
		return nil
	}
	if err = l.try(limit); err != nil {
		err = problem.Errorf("the node cannot limit %s traffic: %w", direction, err).
			Fix("install the missing module on the node, or remove the network's spec.bandwidth")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures[reason] = err
	l.probed.Notify()
	return err
}

// Problems returns what the kernel lacks for the limits of the node's networks, and a channel for its next change.
func (l *Limiter) Problems() (problems []v2alpha1.Problem, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, reason := range slices.Sorted(maps.Keys(l.failures)) {
		if err := l.failures[reason]; err != nil {
			problems = append(problems, v2alpha1.Problem{Reason: reason, Message: err.Error()})
		}
	}
	return problems, l.probed.Changed()
}

// FollowOperator takes the annotations of the NodeConfig, and reports whether their limits have changed.
func (l *Limiter) FollowOperator(annotations map[string]string) (hasChanged bool) {
	now := limits.Parse(annotations[limits.Annotation])
	if before, _ := l.announced.Get(); before != nil && maps.Equal(before, now) {
		return false
	}
	l.announced.Set(now)
	l.Recheck()
	return true
}

// Recheck tries the announced limits that have not worked yet, and forgets the failures of a direction that no network
// limits. The node's status then has the result before a pod needs it, and follows a module that is installed later.
func (l *Limiter) Recheck() {
	announced, _ := l.announced.Get()
	var highest types.Bandwidth
	for _, r := range announced {
		highest = types.Bandwidth{Egress: max(highest.Egress, r.Egress), Ingress: max(highest.Ingress, r.Ingress)}
	}
	_ = l.probe(highest)
	l.mu.Lock()
	defer l.mu.Unlock()
	for reason, rate := range map[string]uint64{
		problem.ReasonNoEgressLimit: highest.Egress, problem.ReasonNoIngressLimit: highest.Ingress,
	} {
		if rate == 0 && l.failures[reason] != nil {
			delete(l.failures, reason)
			l.probed.Notify()
		}
	}
}

// Outdated reports from memory whether the device's network may have another limit by now.
func (l *Limiter) Outdated(row *tables.DRAAllocation) bool {
	announced, _ := l.announced.Get()
	return announced != nil && row.Config.Joined != nil && obstacle(row) == nil &&
		row.Config.Bandwidth() != types.Bandwidth(announced[row.Config.Network])
}

// Present reads the limit of the device's network. A device keeps its limit if the network is gone.
func (l *Limiter) Present(ctx context.Context, row *tables.DRAAllocation) (limit types.Bandwidth, _ error) {
	found, err := l.networks.ListNetwork(ctx, row.Config.Network)
	if err != nil || len(found) == 0 {
		return row.Config.Bandwidth(), err
	}
	if err := found[0].Validate(); err != nil {
		return limit, fmt.Errorf("network %s is not valid: %w", row.Config.Network, err)
	}
	limit.Egress, limit.Ingress = found[0].Spec.Bandwidth.Rates()
	return limit, l.probe(limit)
}

func targetOf(i podinterface.Interface) target {
	present := i.Present()
	t := target{netns: present[0].Attachment.NetNS, id: i.ID(), index: present[0].Attachment.IfIndex}
	t.isBond = i.Config().Bond != nil
	for _, member := range present {
		t.members = append(t.members, member.Attachment.DeviceIndex())
	}
	return t
}

// Apply gives an interface that is in its pod the limit of its rows, or removes a former one.
func (l *Limiter) Apply(i podinterface.Interface) error {
	if err := targetOf(i).set(l.log, i.Config().Bandwidth()); err != nil {
		return fmt.Errorf("set the bandwidth limit of interface %s: %w", i.Name(), err)
	}
	return nil
}

// Drops returns what the limit of an interface in its pod has dropped. counts are those of that pod.
func (l *Limiter) Drops(i podinterface.Interface, counts firewall.Counts) (map[traffic.Cause]uint64, error) {
	egress, ingress, err := targetOf(i).drops(l.log)
	return map[traffic.Cause]uint64{
		traffic.BandwidthEgress: egress + counts.Policed(i.ID()), traffic.BandwidthIngress: ingress,
	}, err
}
