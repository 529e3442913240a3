// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
)

// This file compares a network's device with the configs of its nodes.

// nodesOf selects no node for a network that names no device, or has an invalid selector.
func nodesOf(n *network) labels.Selector {
	if d := n.Spec.Device; d != nil {
		selector, err := metav1.LabelSelectorAsSelector(cmp.Or(d.NodeSelector, &v2alpha1.LabelSelector{}).AsLabelSelector())
		if err == nil {
			return selector
		}
	}
	return labels.Nothing()
}

// copyFrom takes the pool's name and the number of VFs from the configs and the networks that have the NIC on all of the
// plan's nodes, so that the new network does not depend on them.
func (p *plan) copyFrom(networks []network, nodes map[string]labels.Set, configs map[string]*nodeConfig) {
	d := p.Spec.Device
	hasCount := d.SRIOV == nil || d.SRIOV.VfCount != 0
	if pool, vfs := p.writtenEverywhere(configs); pool != "" {
		d.Pool = cmp.Or(d.Pool, pool)
		if !hasCount {
			d.SRIOV.VfCount = vfs
		}
	}
	for _, n := range networks {
		wish := n.Spec.Wish()
		selector := nodesOf(&n)
		if wish == nil || wishes.PortOf(wish) != p.port ||
			slices.ContainsFunc(p.nodes, func(node string) bool { return !selector.Matches(nodes[node]) }) {
			continue
		}
		d.Pool = cmp.Or(d.Pool, n.Spec.Device.Pool)
		if !hasCount && !p.staysBelow(wish.SRIOV.VfCount, configs) {
			d.SRIOV.VfCount = max(d.SRIOV.VfCount, wish.SRIOV.VfCount)
		}
	}
	p.wish = p.Spec.Wish()
}

// staysBelow reports whether the PF has VFs on one of the plan's nodes, but has failed to get this many.
func (p *plan) staysBelow(count int32, configs map[string]*nodeConfig) bool {
	for _, node := range p.nodes {
		if pf := pfStatus(configs[node], p.port.NIC); pf.State == v2alpha1.PFFailed && pf.VFs > 0 && pf.VFs < count {
			return true
		}
	}
	return false
}

// writtenEverywhere returns the written pool that has only the NIC's devices on each of the plan's nodes, or "". It also
// returns the smallest number of VFs that their configs give the NIC.
func (p *plan) writtenEverywhere(configs map[string]*nodeConfig) (pool string, vfs int32) {
	for i, node := range p.nodes {
		config := cmp.Or(configs[node], &nodeConfig{})
		at := slices.IndexFunc(config.Spec.Pools, func(written v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
			return p.port.In(written.Filter) == poolfilter.Equals
		})
		if at < 0 || (i > 0 && config.Spec.Pools[at].PoolName != pool) {
			return "", 0
		}
		if count := writtenVFs(config, p.port.NIC); i == 0 || count < vfs {
			vfs = count
		}
		pool = config.Spec.Pools[at].PoolName
	}
	return pool, vfs
}

func writtenVFs(config *nodeConfig, nic string) int32 {
	if managers := config.Spec.DeviceManagerConfigs; managers != nil && managers.SRIOV != nil {
		for _, pf := range managers.SRIOV.Ifaces {
			if pf.IfName == nic {
				return pf.VfCount
			}
		}
	}
	return 0
}

// checkNodes refuses a network for nodes with different drivers, and a new one that would share devices unintentionally.
func (p *plan) checkNodes(configs map[string]*nodeConfig, isNew bool) error {
	for _, node := range p.nodes {
		config := cmp.Or(configs[node], &nodeConfig{})
		driver := cmp.Or(config.Spec.DriverName, v2alpha1.DefaultDriverName)
		if p.driver == "" {
			p.driver = driver
		}
		if p.driver != driver {
			return fmt.Errorf("%s has the driver %s, not %s; choose the nodes of one driver with --selector, or set "+
				"driverName in their config", node, driver, p.driver)
		}
		if err := p.checkWritten(config, isNew); err != nil {
			return err
		}
	}
	return nil
}

// checkWritten looks at the pool of the network's devices, if someone has written it in the node's config.
func (p *plan) checkWritten(config *nodeConfig, isNew bool) error {
	var all []string
	var pool *v2alpha1.CiliumNetworkDriverDevicePoolConfig
	for i, written := range config.Spec.Pools {
		if p.port.In(written.Filter) >= poolfilter.Includes {
			all = append(all, written.PoolName)
			pool = &config.Spec.Pools[i]
		}
	}
	if pool == nil {
		return nil
	}
	name := pool.PoolName
	p.refusesNetRaw = p.refusesNetRaw || p.port.RefusesNetRaw(pool)
	addsDevices := (p.port.IsParent() || (p.wish.SRIOV != nil && p.wish.SRIOV.VfCount > 0)) &&
		!slices.Contains(serving.PoolStatus(config, name).PFs, resolve(p.port, defaultNIC(config)))
	switch {
	case !isNew:
	case len(all) > 1:
		return fmt.Errorf("%s has the devices of %s in these pools: %s; to use only one, write a network with that pool "+
			"and deviceClass: {}", config.Name, p.label(), strings.Join(all, ", "))
	case len(*p.port.Names(pool.Filter)) == 0 && name != p.wish.Pool: // The agents refuse to widen such a pool.
	case addsDevices && pool.Claims != v2alpha1.ClaimsNetworkOnly:
		p.warnf("The pool %s offers %s to the claims of every namespace.", name, p.label())
	}
	return nil
}

// defaultNIC returns the NIC of a node's default route if a pool shows it, and otherwise its placeholder.
func defaultNIC(config *nodeConfig) string {
	for _, pool := range wishes.Pools(config) {
		if pfs := serving.PoolStatus(config, pool.PoolName).PFs; len(pfs) == 1 && pool.Filter != nil &&
			slices.Equal(pool.Filter.ParentIfNames, []string{v2alpha1.DefaultParent}) {
			return pfs[0]
		}
	}
	return v2alpha1.DefaultParent
}

func resolve(port poolfilter.Port, defaultNIC string) string {
	if port.NIC == v2alpha1.DefaultParent {
		return defaultNIC
	}
	return port.NIC
}

// label names the NIC in a sentence.
func (p *plan) label() string { return resolve(p.port, "the NIC of the default route") }
