// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

// This file has what is special about ipvlan: it excludes macvlan on its NIC, and on the node's own NIC a pod with
// NET_RAW can pose as the node. Only the agents know which NIC that is.

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// netRaw is what a new pool does about the capability NET_RAW.
type netRaw int

const (
	netRawAllowed netRaw = iota
	netRawRefused
	// netRawOnTrial is refused until the agents have shown that the NIC is not their node's own. It then becomes
	// netRawGranted, which also changes the pool that exists by then.
	netRawOnTrial
	netRawGranted
)

func (n netRaw) isRefused() bool { return n == netRawRefused || n == netRawOnTrial }

const posesAsNode = "a pod with NET_RAW can pose as its node"

// chooseNetRaw decides for each new ipvlan pool.
func (p *plan) chooseNetRaw(s *state) {
	if p.Manager != devicekind.IPvlan {
		return
	}
	isNodesLAN := p.VLAN == 0 && slices.ContainsFunc(p.spec.Subnets, func(subnet v2alpha1.NetworkSubnet) bool {
		return slices.ContainsFunc(slices.Collect(maps.Keys(s.addresses)), subnet.Prefix().Contains)
	})
	var isUnknown bool
	for _, t := range p.targets {
		switch {
		case findPool(t.seen, t.addition.pool) != nil:
		case p.readsParents && t.owner() == "" && p.NIC != v2alpha1.DefaultParent:
			t.addition.netRaw = netRawOnTrial
		case p.NIC == v2alpha1.DefaultParent || isNodesLAN:
			t.addition.netRaw = netRawRefused
		default:
			isUnknown = true
		}
	}
	if isUnknown {
		p.warnf("If %s has a node's address or default route, %s. Set podCapabilities: None in the new pool then.",
			p.NIC, posesAsNode)
	}
}

// publishedParent is a macvlan or ipvlan parent in a ResourceSlice.
type publishedParent struct {
	node, manager, device, pool string
	// nic is the kernel's name of the interface.
	nic       string
	isNodeNIC bool
}

func (d publishedParent) isDefault() bool {
	return d.device == poolfilter.Port{Manager: d.manager, NIC: v2alpha1.DefaultParent}.ParentDevice()
}

// otherKind returns the kind of subinterface that excludes the request's, or "".
func (r *request) otherKind() string {
	return map[string]string{devicekind.Macvlan: devicekind.IPvlan, devicekind.IPvlan: devicekind.Macvlan}[r.Manager]
}

// readParents returns the parents of the plan's nodes, if they matter. known is false if the user may not list them.
func (c *Cluster) readParents(ctx context.Context, p *plan) (parents []publishedParent, known bool, _ error) {
	hasIPvlan := func(t *target) bool { return sectionOf(t.seen, devicekind.IPvlan) != nil }
	if p.Manager != devicekind.IPvlan &&
		(p.Manager != devicekind.Macvlan || !slices.ContainsFunc(p.targets, hasIPvlan)) {
		return nil, false, nil
	}
	selector := resourceapi.ResourceSliceSelectorDriver + "=" + p.Driver
	err := eachAs(ctx, c, sliceKind, selector, func(s *resourceapi.ResourceSlice) {
		node := ptr.Deref(s.Spec.NodeName, "")
		if !slices.ContainsFunc(p.targets, func(t *target) bool { return slices.Contains(t.nodes, node) }) {
			return
		}
		for _, d := range s.Spec.Devices {
			if manager := supply.Attribute(&d, "deviceManager"); manager == p.Manager || manager == p.otherKind() {
				parents = append(parents, publishedParent{
					node: node, manager: manager, device: supply.Attribute(&d, "ifName"), pool: supply.Attribute(&d, "pool"),
					nic: supply.NICOf(&d), isNodeNIC: ptr.Deref(d.Attributes["nodeNIC"].BoolValue, false),
				})
			}
		}
	})
	if apierrors.IsForbidden(err) {
		return nil, false, nil
	}
	return parents, err == nil, err
}

// uses reports whether a parent is the request's NIC.
func (r *request) uses(d publishedParent) bool {
	return d.manager == r.Manager && (d.device == r.port().ParentDevice() || d.nic == r.NIC && !d.isDefault())
}

// checkOneKind refuses a NIC that is a parent of the other kind, under the same name or as that of the default route.
func (p *plan) checkOneKind(parents []publishedParent) error {
	other := poolfilter.Port{Manager: p.otherKind(), NIC: p.NIC}
	for _, t := range p.targets {
		if section := sectionOf(t.seen, other.Manager); section != nil && slices.Contains(section.nics, p.NIC) {
			var pools []string
			for _, pool := range t.seen.Pools {
				if other.In(pool.Filter) >= poolfilter.Includes {
					pools = append(pools, pool.PoolName)
				}
			}
			return p.errOtherKind(fmt.Sprintf("%s in %s", p.port().label(), t), pools)
		}
	}
	own := map[string]string{}
	for _, d := range parents {
		if p.uses(d) {
			own[d.node] = d.nic
		}
	}
	for _, d := range parents {
		isSame := d.isDefault() && d.nic == p.NIC || p.NIC == v2alpha1.DefaultParent && d.nic == own[d.node]
		if d.manager == other.Manager && isSame && p.configures(d) {
			return p.errOtherKind(fmt.Sprintf("%s, the NIC of the default route on %s,", d.nic, d.node), []string{d.pool})
		}
	}
	return nil
}

// configures reports whether a config still has a parent. Its ResourceSlice outlasts the deletion of its network.
func (p *plan) configures(d publishedParent) bool {
	lists := func(spec *configSpec) bool {
		return slices.ContainsFunc(cmp.Or(sectionOf(spec, d.manager), &section{}).nics, func(nic string) bool {
			return poolfilter.Port{Manager: d.manager, NIC: nic}.ParentDevice() == d.device
		})
	}
	return slices.ContainsFunc(p.targets, func(t *target) bool {
		return slices.Contains(t.nodes, d.node) &&
			(lists(&t.spec) || slices.ContainsFunc(t.groups, func(g *group) bool { return lists(&g.spec) }))
	})
}

func (p *plan) errOtherKind(nic string, pools []string) error {
	var names []string
	for _, n := range p.networks {
		allowed := n.Spec.AllowedPools()
		if slices.ContainsFunc(pools, func(pool string) bool { return slices.Contains(allowed, pool) }) {
			names = append(names, n.Name)
		}
	}
	user, fix := "", "remove that parent from the config"
	if len(names) > 0 {
		user = " for the network " + advice.Some(names)
		fix = "delete that network first (kubectl ndev delete " + names[0] + ")"
	}
	return fmt.Errorf("an interface cannot be both a macvlan parent and an ipvlan parent, and %s has %s%s; %s, or use --%s",
		nic, p.otherKind(), user, fix, p.otherKind())
}

// learnFromParents acts on what the agents have published for the network. It reports whether it has changed a config.
func (c *Cluster) learnFromParents(ctx context.Context, p *plan) (changed bool, _ error) {
	parents, known, err := c.readParents(ctx, p)
	if !known {
		return false, err
	}
	if err := p.checkOneKind(parents); err != nil && p.isNew {
		return false, err
	}
	p.isOnNodeNIC = slices.ContainsFunc(parents, func(d publishedParent) bool { return p.uses(d) && d.isNodeNIC })
	if p.isOnNodeNIC || !slices.ContainsFunc(p.targets, func(t *target) bool { return t.addition.netRaw == netRawOnTrial }) {
		return false, nil
	}
	if p.silentNodes, err = c.silentNodes(ctx, p, parents); err != nil || len(p.silentNodes) > 0 {
		return false, err
	}
	for i, t := range p.targets {
		if t.addition.netRaw == netRawOnTrial {
			t.addition.netRaw, changed = netRawGranted, true
			made, err := (&Cluster{c.api, io.Discard}).applyConfig(ctx, t, false)
			if err != nil {
				return false, err
			}
			if made.before != nil && p.changes[i].isLatest(made.before) {
				p.changes[i].after = made.after
			}
		}
	}
	return changed, nil
}

// silentNodes returns the nodes whose agents have neither published the parent nor reported that they cannot use it.
func (c *Cluster) silentNodes(ctx context.Context, p *plan, parents []publishedParent) ([]string, error) {
	silent := sets.New[string]()
	for _, t := range p.targets {
		silent.Insert(t.nodes...)
	}
	for _, d := range parents {
		if p.uses(d) {
			silent.Delete(d.node)
		}
	}
	err := eachAs(ctx, c, nodeConfigKind, "", func(n *nodeConfig) {
		if serving.NICs(n, func(port poolfilter.Port) bool { return port == p.port().Port }).State == serving.Failed {
			silent.Delete(n.Name)
		}
	})
	return sets.List(silent), err
}

// adviseOnIPvlan says what ipvlan needs outside the cluster, and what an existing pool gives up.
func (c *Cluster) adviseOnIPvlan(p *plan) {
	if p.Manager != devicekind.IPvlan {
		return
	}
	c.report("If a cloud or a hypervisor filters IP addresses, each node's port must allow the pods' range.")
	if len(p.silentNodes) > 0 {
		c.report("It is unknown whether %s is the own NIC of %s, where %s.", p.NIC, advice.Some(p.silentNodes), posesAsNode)
	}
	if p.isOnNodeNIC && slices.ContainsFunc(p.targets, func(t *target) bool { return !t.refusesNetRaw() }) {
		c.report("This is the node's own NIC, where %s. To prevent that, set podCapabilities: None in the pool.", posesAsNode)
	}
}
