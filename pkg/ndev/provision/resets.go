// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"context"
	"fmt"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// checkResets warns of the pods for which a change of a PF waits. Many drivers reset a PF when its MTU or its number of
// VFs changes.
func (c *Cluster) checkResets(ctx context.Context, p *plan, configs map[string]*nodeConfig) []string {
	pf := p.wish.SRIOV
	if pf == nil {
		return nil
	}
	nodes := sets.New[string]()
	for _, node := range p.nodes {
		vfs := pfStatus(configs[node], pf.IfName).VFs
		changesVFs := vfs != pf.VfCount && (vfs == 0 || pf.Resize == v2alpha1.ResizeWhenFree)
		if pf.MTU != 0 || changesVFs {
			nodes.Insert(node)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	switch pods, err := c.PodsOnPF(ctx, p.driver, pf.IfName, nodes); {
	case err != nil:
		return []string{fmt.Sprintf("A change of %s waits for the pods that use it, which are unknown: %v.", pf.IfName, err)}
	case len(pods) > 0:
		return []string{fmt.Sprintf("If %s needs a higher MTU or new VFs, the change waits until these pods stop: %s. "+
			"With --wait=false, the command leaves the change pending.", pf.IfName, advice.Some(pods))}
	}
	return nil
}

// PodsOnPF names the pods on the nodes that have a VF or a subinterface of the PF.
func (c *Cluster) PodsOnPF(ctx context.Context, driver, pf string, nodes sets.Set[string]) (pods []string, _ error) {
	devices := sets.New[inventory.Key]()
	err := c.read.Slices(ctx, driver, "", func(s *resourceapi.ResourceSlice) {
		for _, d := range s.Spec.Devices {
			key := inventory.Key{Driver: driver, Pool: s.Spec.Pool.Name, Device: d.Name}
			if supply.NICOf(&d) == pf && nodes.Has(key.Node()) {
				devices.Insert(key)
			}
		}
	})
	if err != nil || len(devices) == 0 {
		return nil, err
	}
	err = c.read.Claims(ctx, "", func(claim *resourceapi.ResourceClaim) {
		for key, use := range inventory.UsesOf(claim) {
			if devices.Has(key.Whole()) && use.Pod != "" {
				pods = append(pods, "pod "+use.Namespace+"/"+use.Pod)
			}
		}
	})
	return sorted(pods), err
}
