// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package bandwidth limits what a pod sends and receives through an interface. The queues and the policer are in the
// pod's network namespace, so they work while the agent is down. The kernel removes them from a link that leaves it.
package bandwidth

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// This file decides whether a node and a device can have a limit, and rule.go applies it. To probe a direction is to
// set a limit on the loopback interface of a temporary network namespace. For example, a network limits egress to 100
// Mbit/s, and does not limit ingress:
//
//  1. The operator announces the limit in an annotation, and the limiter probes egress before any pod needs it. It does
//     not probe ingress.
//  2. The kernel lacks a module, so the probe fails. [Limiter.Problems] reports that for the node's status, and
//     [Limiter.Permit] refuses the network's devices.
//  3. An administrator installs the module. The probe of the next minute or of the next pod succeeds, and the limiter
//     does not probe egress again.
//  4. Permit still refuses a VF that is bound to vfio-pci, because its traffic bypasses the kernel's queues. Such a
//     cause in the device itself is an obstacle.

// recheckInterval is how often the limiter looks for drift, and tries a missing module again.
const recheckInterval = time.Minute

// Params are the dependencies of a [Limiter].
type Params struct {
	Logger   *slog.Logger
	Networks *podtraffic.LiveNetworks
	Queues   Queues
	// Rows returns all prepared devices.
	Rows func() []*tables.DRAAllocation
	// Changed reports that interfaces in a namespace may be [Limiter.Outdated].
	Changed func(namespace string)
}

// Remark sets a remark on a device's claim, or ends it if the message is empty.
type Remark func(ctx context.Context, row *tables.DRAAllocation, reason, message string) error

// Limiter applies the limits of networks to the node's pods.
type Limiter struct {
	Params
	// try applies a limit to a link of no pod.
	try    func(types.Bandwidth) error
	probed concurrency.Signal

	mu sync.Mutex // guards the fields below
	// failures has the result for each direction that was probed, by the reason of its problem.
	failures map[string]error
	// drifted has the IDs of the interfaces in which the last scan has found another limit than their rows have.
	drifted sets.Set[string]
}

// New returns a Limiter for the running kernel.
func New(p Params) *Limiter {
	try := func(limit types.Bandwidth) error {
		const loopback = 1
		return netnamespace.WithTemporary(func(netns string) error {
			return target{netns: netns, id: "probe", index: loopback, members: []int{loopback}}.set(p.Logger, limit)
		})
	}
	return &Limiter{Params: p, try: try, failures: map[string]error{}}
}

// Run tries the limits that the operator announces, and looks for pods whose limit has drifted, until the context ends.
func (l *Limiter) Run(ctx context.Context, remark Remark) {
	periodic := time.Tick(recheckInterval)
	for {
		announced, changed := l.Networks.Announced(annotation)
		l.probeAnnounced(announced)
		if l.Networks.IsKnown() && !concurrency.IsClosed(changed) {
			l.reportBypasses(ctx, announced, remark)
		}
		select {
		case <-changed:
		case <-periodic:
			l.scan()
		case <-ctx.Done():
			return
		}
	}
}

// obstacle returns why the device's traffic would bypass a limit, or nil. It checks the device with an arbitrary limit,
// so that the answer does not depend on whether the network has one now.
func obstacle(row *tables.DRAAllocation) *devicefit.Refusal {
	limited := row.Config
	limited.Joined = &types.Network{Bandwidth: types.Bandwidth{Egress: 1}}
	d := devicefit.Facts{IsBoundToUserspace: row.PreparedDevice.Link().IsZero()}
	if refusals := devicefit.Check(limited, d).About(devicefit.Bandwidth); len(refusals) > 0 {
		return &refusals[0]
	}
	return nil
}

// reportBypasses says on the claim of each device that cannot have a limit whether its network has got one. Only
// [Limiter.Permit] keeps such devices out of a network that has one already.
func (l *Limiter) reportBypasses(ctx context.Context, byNetwork map[string]string, remark Remark) {
	for _, row := range l.Rows() {
		refusal := obstacle(row)
		if row.Config.Joined == nil || refusal == nil {
			continue
		}
		var message string
		if byNetwork[row.Config.Network] != "" {
			message = problem.Sprintf("%s, so the pod has no limit, and cannot start again", refusal.Cause).
				Fix("%s", refusal.Fix)
		}
		if err := remark(ctx, row, claimdevices.ReasonLimitNotApplied, message); err != nil {
			l.Logger.Warn("Cannot report on a bandwidth limit, trying again later", "pod", row.Pod(), "error", err)
		}
	}
}

// Permit returns why a device that is about to be prepared cannot have its limit.
func (l *Limiter) Permit(row *tables.DRAAllocation) error {
	if row.Config.Bandwidth() == (types.Bandwidth{}) {
		return nil
	}
	if refusal := obstacle(row); refusal != nil {
		return refusal.Err
	}
	return l.probe(row.Config.Bandwidth())
}

// probe tries each direction of the limit until it has worked once. That loads the modules, for which the runtime would
// otherwise wait. A node without limits thus loads none, and never gets the links that the module ifb creates.
func (l *Limiter) probe(limit types.Bandwidth) error {
	// The second probe also runs after a failure, because the node's status reports each direction.
	egressErr := l.probeOne(problem.ReasonNoEgressLimit, "outgoing", types.Bandwidth{Egress: limit.Egress})
	ingressErr := l.probeOne(problem.ReasonNoIngressLimit, "incoming", types.Bandwidth{Ingress: limit.Ingress})
	if egressErr != nil {
		return egressErr
	}
	return ingressErr
}

// probeOne tries a limit in one direction, and records the result under the reason of its problem.
func (l *Limiter) probeOne(reason, direction string, limit types.Bandwidth) error {
	l.mu.Lock()
	err, wasTried := l.failures[reason]
	l.mu.Unlock()
	hasWorked := wasTried && err == nil
	if limit == (types.Bandwidth{}) || hasWorked {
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

// probeAnnounced tries the limits that have not worked yet, and forgets the failures of a direction that no network
// limits. The node's status then has the result before a pod needs it, and follows a module that is installed later.
func (l *Limiter) probeAnnounced(byNetwork map[string]string) {
	var highest types.Bandwidth
	for _, value := range byNetwork {
		egress, ingress := v2alpha1.ParseRates(value)
		highest = types.Bandwidth{Egress: max(highest.Egress, egress), Ingress: max(highest.Ingress, ingress)}
	}
	_ = l.probe(highest) // Problems reports the result.
	l.mu.Lock()
	defer l.mu.Unlock()
	if highest.Egress == 0 {
		l.forgetFailure(problem.ReasonNoEgressLimit)
	}
	if highest.Ingress == 0 {
		l.forgetFailure(problem.ReasonNoIngressLimit)
	}
}

// forgetFailure removes the result of a failed probe. The caller holds l.mu.
func (l *Limiter) forgetFailure(reason string) {
	if l.failures[reason] != nil {
		delete(l.failures, reason)
		l.probed.Notify()
	}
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

// Counters reads the kernel's counters of limits.
type Counters struct{ Logger *slog.Logger }

// Drops returns what the limit of an interface in its pod has dropped. counts are those of that pod.
func (c Counters) Drops(i podinterface.Interface, counts firewall.Counts) (map[traffic.Cause]uint64, error) {
	egress, ingress, err := targetOf(i).drops(c.Logger)
	return map[traffic.Cause]uint64{
		traffic.BandwidthEgress: egress + counts.Policed(i.ID()), traffic.BandwidthIngress: ingress,
	}, err
}
