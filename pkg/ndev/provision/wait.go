// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/concurrency/pause"
	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/ownership"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// pollInterval returns the time between two reads of all NodeConfigs.
func pollInterval(nodes int) time.Duration { return time.Duration(200+5*nodes) * time.Millisecond }

// quietTime is how long a node may take before the command says what it waits for.
const quietTime = 20 * time.Second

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
	// conflicting means that the new pool competes with another for devices.
	conflicting phase = "conflicting"
)

// result is the state of the network on one node.
type result struct {
	phase   phase
	message string
}

// wait returns when all nodes have a result. It returns an error unless the network works on at least
// one node, because the nodes of one config may have different NICs.
func (c *Cluster) wait(ctx context.Context, p *plan, timeout time.Duration) error {
	start, results, shown := time.Now(), map[string]result{}, map[string]result{}
	for confirmed := false; ; {
		problem, err := c.poll(ctx, p, results)
		if err != nil {
			return err
		}
		waited := time.Since(start)
		c.reportNodes(results, shown, failed, conflicting)
		if waited >= min(quietTime, timeout) {
			c.reportNodes(results, shown, waiting)
		}
		nodes := map[phase][]string{}
		for _, node := range slices.Sorted(maps.Keys(results)) {
			nodes[results[node].phase] = append(nodes[results[node].phase], node)
		}
		switch {
		case len(nodes[conflicting]) > 0:
			return errors.New("an existing pool selects the same devices; add the NIC's name to that pool's filter")
		case len(nodes[failed]) == len(results):
			return fmt.Errorf("no node can provide the network %s: see each node's cause above", p.Name)
		case problem.phase == failed:
			return fmt.Errorf("the network %s is not ready: %s", p.Name, problem.message)
		case (len(nodes[waiting]) > 0 || problem.phase == waiting) && waited < timeout:
			if !pause.For(ctx, pollInterval(len(results))) {
				return context.Cause(ctx)
			}
			continue
		case problem.phase == waiting:
			return fmt.Errorf("after %s, %s", timeout, problem.message)
		case len(nodes[ready])+len(nodes[unavailable])+len(nodes[blocked]) == 0:
			return fmt.Errorf("no node was ready after %s; check the agents, or raise --timeout", timeout)
		}
		if !confirmed && c.awaitTaints(ctx, p) {
			confirmed = true
			clear(results)
			continue
		}
		if changed, err := c.learnFromParents(ctx, p); err != nil {
			return err
		} else if changed {
			clear(results)
			continue
		}
		c.reportNodes(results, shown, ready, unavailable, blocked)
		c.summarize(p, nodes, len(results))
		return nil
	}
}

// awaitTaints gives the agents time to taint new VFs and NICs, and reports whether it has waited. An agent reports a
// faulty parent at once.
func (c *Cluster) awaitTaints(ctx context.Context, p *plan) bool {
	const healthDelay = 3 * time.Second // A health condition takes effect after 1.5 seconds.
	if p.port().IsParent() {
		return false
	}
	published, err := c.judgeDevices(ctx, p)
	return err == nil && len(published) > 0 && pause.For(ctx, healthDelay)
}

// reportNodes prints the results in these phases that it has not shown yet, with one line for nodes that are alike.
func (c *Cluster) reportNodes(results, shown map[string]result, phases ...phase) {
	var order []result
	groups := map[result][]string{}
	for _, node := range slices.Sorted(maps.Keys(results)) {
		if r := results[node]; r != shown[node] && slices.Contains(phases, r.phase) {
			if shown[node], groups[r] = r, append(groups[r], node); len(groups[r]) == 1 {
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
	if p.DHCP { // Only a pod's device can ask the server.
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
	reported := map[string]*nodeConfig{}
	if err := eachAs(ctx, c, nodeConfigKind, "", func(n *nodeConfig) { reported[n.Name] = n }); err != nil {
		return result{}, err
	}
	devices := sync.OnceValues(func() (map[string]result, error) { return c.judgeDevices(ctx, p) })
	for _, t := range p.targets {
		for _, node := range t.nodes {
			if config := reported[node]; config != nil {
				ownership.NoteSource(&config.ObjectMeta, t.object)
			}
			r := t.addition.judge(reported[node])
			if r.phase == ready && results[node].phase != ready { // The slices are large, so read them only for news.
				published, err := devices()
				switch device, found := published[node]; {
				case err != nil:
					return result{}, err
				case found && device.phase != ready:
					r = device
				case !found && p.needsDevices():
					r = result{waiting, "its agent has not published a device of " + p.NIC}
				}
			}
			if r.phase == ready {
				r = t.addition.withVLAN(r, reported[node], p.VLAN)
			}
			results[node] = r
		}
	}
	network := result{failed, "it was deleted"}
	selector := fields.OneTermEqualSelector(metav1.ObjectNameField, p.Name).String()
	err := eachAs(ctx, c, networkKind, selector, func(n *v2alpha1.CiliumNetworkDriverNetwork) {
		switch condition := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionReady); {
		case condition == nil || n.Status.ObservedGeneration != n.Generation:
			network = result{waiting, "the operator has not checked the network; make sure that it runs"}
		case condition.Status == metav1.ConditionTrue:
			network = result{phase: ready}
		default:
			network = result{failed, condition.Message}
		}
	})
	return network, err
}

// judge derives a node's result from its NodeConfig, which may be nil.
//
// An agent publishes a pool shortly after it has applied the config. An empty pool is therefore a failure only if the
// status has a cause that concerns this NIC.
func (a addition) judge(n *nodeConfig) result {
	n = cmp.Or(n, &nodeConfig{})
	if parts, err := a.missing(&n.Spec); err != nil || len(parts) > 0 {
		return result{waiting, "the config has not reached the node yet"}
	}
	switch agent := serving.Agent(n); {
	case agent.State == serving.Gone:
		return result{failed, agent.Detail}
	case agent.Cause == serving.Unreported || serving.Applied(n).State != serving.Serves:
		return result{waiting, "its agent has not applied the config yet"}
	case agent.State != serving.Serves:
		return result{waiting, agent.Detail}
	}
	for _, p := range n.Status.Problems {
		if p.Reason == problem.ReasonPoolConflict && slices.Contains(p.Pools, a.pool) && a.pool == a.newPoolName() {
			return result{conflicting, p.Message}
		}
	}
	pool, pf := serving.PoolStatus(n, a.pool), pfStatus(n, a.NIC)
	nic := serving.NICs(n, func(p poolfilter.Port) bool { return p == a.port().Port })
	managed := serving.Managed(n, a.pool)
	switch cause := a.whyNoDevices(n); {
	// A skipped PF keeps the VFs that it has, and a parent that exists is published despite its other settings.
	case nic.State == serving.Failed && (pf.State == v2alpha1.PFFailed || strings.HasSuffix(nic.Field, ".ifName")):
		return result{failed, nic.Detail}
	case cause != "":
		return result{failed, cause}
	case nic.State == serving.Waiting:
		return result{waiting, nic.Detail}
	case managed.State == serving.Waiting:
		return result{waiting, managed.Detail}
	case managed.State == serving.Failed && pool.Devices == 0: // The network stays, so that the fix can be applied.
		return result{unavailable, managed.Detail}
	case pool.Devices == 0, a.VFs != 0 && pf.Name != "" && pf.VFs != a.VFs:
		return result{waiting, "its agent has not published the devices yet"}
	case a.RDMA && serving.RDMA(n, a.pool).State != serving.Serves:
		return result{unavailable, fmt.Sprintf("%s. Before you create the network with that flag, run kubectl ndev delete %s",
			serving.RDMA(n, a.pool).Detail, a.Name)}
	case supply.IsFull(pool):
		return result{unavailable, "other pods have all devices of " + a.NIC + "; delete one of them, or add devices"}
	case managed.State == serving.Failed:
		return result{ready, fmt.Sprintf("%s is in the pool %s, but %s", a.NIC, a.pool, managed.Detail)}
	case a.NIC == v2alpha1.DefaultParent && a.pool == a.port().poolName() && len(pool.PFs) == 1:
		return result{ready, fmt.Sprintf("%s has the default route, and is in the pool %s", pool.PFs[0], a.pool)}
	case a.Manager == devicekind.SRIOV && pf.VFs > 0:
		return result{ready, fmt.Sprintf("%s has %d VFs, which all its networks share", a.NIC, pf.VFs)}
	}
	return result{ready, fmt.Sprintf("%s is in the pool %s", a.port().label(), a.pool)}
}

// withVLAN adds what the agent reports about the network's VLAN to the result of a node that is otherwise ready.
func (a addition) withVLAN(r result, n *nodeConfig, vlan int32) result {
	switch v := serving.VLANsOf(n, func(p poolfilter.Port) bool { return p == a.port().Port }).Judge(vlan); {
	case v.State != serving.Serves:
		return result{blocked, v.Detail}
	case v.Warning != "":
		r.message += ", but " + v.Warning
	}
	return r
}

// whyNoDevices returns why a NIC whose settings are applied has no devices, or "".
func (a addition) whyNoDevices(n *nodeConfig) string {
	pool := serving.PoolStatus(n, a.pool)
	switch a.Manager {
	case devicekind.SRIOV:
		pf, entry := pfStatus(n, a.NIC), findPF(&n.Spec, a.NIC)
		if pf.State == v2alpha1.PFConfigured && pf.VFs == 0 && entry != nil && entry.VfCount == 0 {
			return a.NIC + " has no VFs; create some with --vfs"
		}
	case devicekind.Netdev:
		// This manager finds all NICs, whatever its configuration is.
		hasScanned := slices.ContainsFunc(n.Status.Managers, func(m v2alpha1.DeviceManagerStatus) bool {
			return m.Manager == a.Manager
		})
		if hasScanned && pool.Devices == 0 {
			return pool.Message
		}
	default:
		for _, skipped := range n.Status.SkippedDevices {
			if skipped.Device == a.port().ParentDevice() {
				return skipped.Device + ": " + skipped.Reason
			}
		}
	}
	return ""
}

// pfStatus returns the zero value if n is nil or the agent does not report the PF.
func pfStatus(n *nodeConfig, name string) v2alpha1.PFStatus {
	for _, pf := range cmp.Or(n, &nodeConfig{}).Status.PFs {
		if pf.Name == name {
			return pf
		}
	}
	return v2alpha1.PFStatus{}
}

// needsDevices reports whether only a published device can show that the network works, and a NodeConfig cannot.
func (p *plan) needsDevices() bool {
	return p.readsParents || p.selectsNIC || p.RDMA ||
		p.MTU != 0 && p.port().IsParent() || p.VLAN != 0 && p.Manager == devicekind.Bridge
}

// judgeDevices returns the result of the NIC's best device, for each node that publishes one.
func (c *Cluster) judgeDevices(ctx context.Context, p *plan) (map[string]result, error) {
	results := map[string]result{}
	var rules []resourceapi.DeviceTaintRule // Kubernetes before 1.37 does not serve them, so an error is no failure.
	_ = eachAs(ctx, c, resourceapi.SchemeGroupVersion.WithKind("DeviceTaintRule"), "",
		func(rule *resourceapi.DeviceTaintRule) { rules = append(rules, *rule) })
	attribute, value := p.port().Attribute()
	selector := fields.OneTermEqualSelector(resourceapi.ResourceSliceSelectorDriver, p.Driver).String()
	err := eachAs(ctx, c, sliceKind, selector, func(slice *resourceapi.ResourceSlice) {
		scheduling.ApplyTaints(&slice.Spec, rules)
		node := ptr.Deref(slice.Spec.NodeName, "")
		for _, d := range slice.Spec.Devices {
			if results[node].phase != ready && slices.Contains(p.pools, supply.Attribute(&d, "pool")) &&
				(!p.selectsNIC || supply.Attribute(&d, resourceapi.QualifiedName(attribute)) == value) {
				results[node] = p.judgeDevice(&d)
			}
		}
	})
	if apierrors.IsForbidden(err) && !p.needsDevices() {
		return results, nil
	}
	return results, err
}

func (p *plan) judgeDevice(d *resourceapi.Device) result {
	if trouble, found := supply.Misfit(d, p.VLAN, &p.spec); found {
		return result{failed, trouble.String()}
	}
	if p.RDMA && !ptr.Deref(d.Attributes["rdma"].BoolValue, false) {
		return result{failed, p.NIC + " has no RDMA device; load the RDMA module of its driver, or leave out --rdma"}
	}
	if taint, found := supply.TaintTrouble(d, nil); found {
		return result{unavailable, taint.String()}
	}
	return result{phase: ready}
}
