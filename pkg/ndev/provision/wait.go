// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// This file waits until a network that the command has created works. The network asks each of its nodes for devices
// with a "wish" in the node's NodeConfig, and the node's agent reports there what has become of the wish.
//
// For example, the network asks three nodes for VFs of eth1. Each poll reads the NodeConfigs, and judge gives each
// node a phase. node-1 has published the VFs, and is ready. node-2 reports that it cannot create them, and has failed,
// which the command prints at once. node-3 is still creating them, and is waiting, which the command prints only after
// 20 seconds. When node-3 is ready too and the operator has accepted the network, the command waits 3 seconds and
// polls once more, in case the new VFs are unhealthy. It then reports that the network is ready on 2 of 3 nodes, and
// succeeds.

// pollInterval returns the time between two reads of all NodeConfigs.
func pollInterval(nodes int) time.Duration { return time.Duration(200+5*nodes) * time.Millisecond }

// quietTime is how long a node may take before the command says what it waits for.
const quietTime = 20 * time.Second

// healthDelay gives the agents time to report a faulty VF or NIC, which takes them 1.5 seconds. They report a faulty
// parent at once.
const healthDelay = 3 * time.Second

// phase is how far a node has come.
type phase string

const (
	waiting phase = "waiting"
	ready   phase = "ready"
	failed  phase = "failed"
	// unavailable means that the settings are right, but the devices are unhealthy or in use.
	unavailable phase = "unavailable"
	// blocked means that the settings are right, but the network's VLAN cannot work beside the node's Cilium.
	blocked phase = "blocked"
)

// result is the state of the network on one node.
type result struct {
	phase   phase
	message string
}

// wait returns when all nodes have a result. It returns an error unless the network works on at least
// one node, because its nodes may have different NICs.
func (c *Cluster) wait(ctx context.Context, p *plan, timeout time.Duration) error {
	start := time.Now()
	results := map[string]result{}
	shown := map[string]result{}
	var whole result
	for confirmed := false; ; {
		next, err := c.poll(ctx, p, results)
		// At the command's deadline, the last complete poll decides.
		isLate := errors.Is(ctx.Err(), context.DeadlineExceeded)
		if err == nil {
			whole = next
		} else if !isLate || whole == (result{}) {
			return err
		}
		isLate = isLate || time.Since(start) >= timeout
		c.reportNodes(results, shown, failed)
		if isLate || time.Since(start) >= quietTime {
			c.reportNodes(results, shown, waiting)
		}
		nodes := map[phase][]string{}
		for _, node := range slices.Sorted(maps.Keys(results)) {
			nodes[results[node].phase] = append(nodes[results[node].phase], node)
		}
		switch {
		case len(nodes[failed]) == len(results):
			return fmt.Errorf("no node can provide the network %s: see each node's cause above", p.Name)
		case whole.phase == failed:
			return fmt.Errorf("the network %s is not ready: %s", p.Name, whole.message)
		case (len(nodes[waiting]) > 0 || whole.phase == waiting) && !isLate:
			concurrency.Sleep(ctx, pollInterval(len(results))) // The next poll notices the end of the context.
			continue
		case whole.phase == waiting:
			return fmt.Errorf("after %s, %s", timeout, whole.message)
		case len(nodes[ready])+len(nodes[unavailable])+len(nodes[blocked]) == 0:
			return fmt.Errorf("no node was ready after %s: see above what each node waits for", timeout)
		}
		if !confirmed && p.hasNewHardware && concurrency.Sleep(ctx, healthDelay) {
			confirmed = true
			continue
		}
		c.reportNodes(results, shown, ready, unavailable, blocked)
		c.summarize(p, nodes, len(results))
		return nil
	}
}

// reportNodes prints the results in these phases that it has not shown yet, with one line for nodes that are alike.
func (c *Cluster) reportNodes(results, shown map[string]result, phases ...phase) {
	var order []result
	groups := map[result][]string{}
	for _, node := range slices.Sorted(maps.Keys(results)) {
		if r := results[node]; r != shown[node] && slices.Contains(phases, r.phase) {
			shown[node] = r
			groups[r] = append(groups[r], node)
			if len(groups[r]) == 1 {
				order = append(order, r)
			}
		}
	}
	for _, r := range order {
		c.report("%s: %s: %s", advice.Some(groups[r]), r.phase, r.message)
	}
}

func (c *Cluster) summarize(p *plan, nodes map[phase][]string, all int) {
	if len(nodes[ready]) == 0 && len(nodes[blocked]) > 0 {
		c.report("The network %s exists, but passes no traffic until you change Cilium as shown above.", p.Name)
		return
	}
	if len(nodes[ready]) == 0 {
		c.report("The network %s exists, but no pod can start on it until a device is available.", p.Name)
		return
	}
	condition := ""
	if p.Spec.DHCP != nil { // Only a pod's device can ask the server.
		condition = ", provided that a DHCP server answers there"
	}
	c.report("The network %s is ready on %d of %d nodes%s.", p.Name, len(nodes[ready]), all, condition)
	if others := slices.Concat(nodes[failed], nodes[waiting], nodes[unavailable]); len(others) > 0 {
		c.report("Its pods do not run on %s. \"kubectl ndev describe %s\" shows each node.", advice.Some(others), p.Name)
	}
	if len(nodes[blocked]) > 0 {
		c.report("It passes no traffic on %s until you change Cilium as shown above.", advice.Some(nodes[blocked]))
	}
}

// poll updates the result of each node, and returns the result of the network itself.
func (c *Cluster) poll(ctx context.Context, p *plan, results map[string]result) (result, error) {
	configs, err := c.readConfigs(ctx)
	if err != nil {
		return result{}, err
	}
	for _, node := range p.nodes {
		results[node] = p.judge(cmp.Or(configs[node], &nodeConfig{}))
	}
	n, err := c.read.Network(ctx, p.Name)
	if err != nil || n == nil {
		return result{failed, "it was deleted"}, err
	}
	for _, kind := range []string{v2alpha1.ConditionReady, v2alpha1.ConditionNetworkClassReady} {
		switch condition := meta.FindStatusCondition(n.Status.Conditions, kind); {
		case condition == nil || condition.ObservedGeneration != n.Generation:
			return result{waiting, "the operator has not checked the network; make sure that it runs"}, nil
		case condition.Status == metav1.ConditionFalse:
			return result{failed, condition.Message}, nil
		case condition.Status != metav1.ConditionTrue:
			return result{waiting, condition.Message}, nil
		}
	}
	return result{phase: ready}, nil
}

// judge derives a node's result from its NodeConfig.
//
// An agent publishes a pool shortly after it has applied the config. An empty pool is therefore a failure only if the
// status has a cause that concerns this NIC.
func (p *plan) judge(n *nodeConfig) result {
	status := wishes.StatusOf(n, p.wish.Key)
	switch agent := serving.Agent(n); {
	case !wishes.Has(n, p.wish):
		return result{waiting, "the operator has not given the network to the node yet"}
	case agent.State == serving.Gone:
		return result{failed, agent.Detail}
	case agent.Cause == serving.Unreported || serving.Applied(n).State != serving.Serves:
		return result{waiting, "its agent has not applied the network yet"}
	case agent.State != serving.Serves:
		return result{waiting, agent.Detail}
	case status == nil:
		return result{waiting, "its agent ignores the network's device; upgrade the agent"}
	case status.Skipped != "":
		return result{failed, status.Skipped}
	}
	own := wishes.PortOn(n, p.wish)
	name := own.NIC
	pool := serving.PoolStatus(n, status.Pool)
	pf := pfStatus(n, own.NIC)
	nic := serving.NICs(n, func(port poolfilter.Port) bool { return port == own })
	if p.lacksOnlyVFsOfOthers(n, pf) {
		nic = serving.Verdict{}
	}
	managed := serving.Managed(n, status.Pool)
	wish := serving.WishOf(n, p.wish)
	verdict := wish.Judge(&p.Spec)
	p.refusesNetRaw = p.refusesNetRaw || supply.RefusesNetRaw(p.wish, wish)
	p.hasNewHardware = p.hasNewHardware || (!own.IsParent() && len(wish.NICs) > 0)
	switch cause := p.whyNoDevices(n, status); {
	// A skipped PF keeps the VFs that it has, and a parent that exists is published despite its other settings.
	case nic.State == serving.Failed && (pf.State == v2alpha1.PFFailed || !status.HasDevices):
		return result{failed, nic.Detail}
	case cause != "":
		return result{failed, cause}
	case nic.State == serving.Waiting:
		return result{waiting, nic.Detail}
	case managed.State == serving.Waiting:
		return result{waiting, managed.Detail}
	case managed.State == serving.Failed && !status.HasDevices: // The network stays, so that the fix can be applied.
		return result{unavailable, managed.Detail}
	case !status.HasDevices, p.wish.SRIOV != nil && pf.Entry == wishes.PFEntry && pf.VFs < p.wish.SRIOV.VfCount:
		return result{waiting, "its agent has not published the devices yet"}
	case verdict.Cause == serving.Misfit:
		return result{failed, verdict.String()}
	case p.Spec.DeviceClass.RDMA && wish.WithoutRDMA.State != serving.Serves:
		return result{unavailable, fmt.Sprintf("%s. Before you create the network with that flag, run kubectl ndev delete %s",
			wish.WithoutRDMA.Detail, p.Name)}
	case verdict.Cause == serving.VLANBlocked:
		return result{blocked, verdict.Detail}
	case verdict.State == serving.Waiting:
		return result{waiting, verdict.String()}
	case verdict.State != serving.Serves:
		return result{unavailable, supply.Advise(n, verdict).String()}
	case supply.IsFull(pool):
		return result{unavailable, "other pods have all devices of " + name + "; delete one of them, or add devices"}
	}
	r := result{ready, wish.NIC(own) + " works"}
	if name == v2alpha1.DefaultParent && len(status.PFs) == 1 {
		r.message = status.PFs[0] + " has the default route"
	} else if p.wish.SRIOV != nil && pf.VFs > 0 {
		r.message = fmt.Sprintf("%s has %d VFs, which all its networks share", name, pf.VFs)
	}
	if warning := cmp.Or(managed.Detail, verdict.Warning); warning != "" {
		r.message += ", but " + warning
	}
	return r
}

// lacksOnlyVFsOfOthers reports whether a PF has failed only because another network asks for more VFs than it has.
func (p *plan) lacksOnlyVFsOfOthers(n *nodeConfig, pf v2alpha1.PFStatus) bool {
	if p.wish.SRIOV == nil || pf.State != v2alpha1.PFFailed || pf.VFs < max(1, p.wish.SRIOV.VfCount) {
		return false
	}
	var fields []string
	for _, found := range n.Status.Problems {
		if found.Reason == problem.ReasonConfigNotMet && found.Interface == pf.Name {
			fields = append(fields, found.Field)
		}
	}
	return slices.Equal(fields, []string{wishes.PFEntry + ".vfCount"})
}

// whyNoDevices returns why a NIC whose settings are applied has no devices, or "".
func (p *plan) whyNoDevices(n *nodeConfig, status *v2alpha1.WishStatus) string {
	switch pf := pfStatus(n, p.port.NIC); {
	case status.HasDevices:
	case p.wish.SRIOV != nil:
		if pf.State == v2alpha1.PFConfigured && pf.VFs == 0 && p.wish.SRIOV.VfCount == 0 {
			return p.port.NIC + " has no VFs; create some with --vfs"
		}
	case p.wish.NIC != nil:
		// This manager finds all NICs, whatever its configuration is.
		if slices.ContainsFunc(n.Status.Managers, func(m v2alpha1.DeviceManagerStatus) bool { return m.Manager == p.port.Manager }) {
			return serving.PoolStatus(n, status.Pool).Message
		}
	default:
		for _, skipped := range n.Status.SkippedDevices {
			if skipped.Device == p.port.ParentDevice() {
				return skipped.Device + ": " + skipped.Reason
			}
		}
	}
	return ""
}

// pfStatus returns the zero value if n is nil or the agent does not report the PF.
func pfStatus(n *nodeConfig, name string) v2alpha1.PFStatus {
	if n == nil {
		return v2alpha1.PFStatus{}
	}
	for _, pf := range n.Status.PFs {
		if pf.Name == name {
			return pf
		}
	}
	return v2alpha1.PFStatus{}
}
