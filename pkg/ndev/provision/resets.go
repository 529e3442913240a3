// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"context"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// checkResets warns of the pods that a change of a PF can interrupt, or that it waits for. Many drivers reset a PF when
// its MTU or its number of VFs changes.
func (c *Cluster) checkResets(ctx context.Context, p *plan) (warnings []string) {
	for _, t := range p.targets {
		parts, _ := t.addition.missing(t.seen) // The dry run reports the error.
		raisesMTU, createsVFs := slices.Contains(parts, partMTU), slices.Contains(parts, partVFCount)
		if p.Manager != devicekind.SRIOV || !raisesMTU && !createsVFs {
			continue
		}
		ofVFs, ofSubinterfaces, err := c.podsOnPF(ctx, p.Driver, p.NIC, t.nodes)
		if err != nil {
			return []string{fmt.Sprintf("The change can reset %s, and the pods that use it are unknown: %v.", p.NIC, err)}
		}
		warn := func(applies bool, pods []string, format string) {
			if applies && len(pods) > 0 {
				warnings = append(warnings, fmt.Sprintf(format, p.NIC, advice.Some(pods)))
			}
		}
		fix := fmt.Sprintf(" To delay that until a node is drained, first give the PF an entry with waitForDrain: true in %s.", t)
		const later = " With --wait=false, the command leaves the change pending."
		pf := findPF(t.seen, p.NIC)
		waits := pf != nil && pf.WaitForDrain
		warn(raisesMTU, ofSubinterfaces, "If %s has a lower MTU, the change waits until these pods stop: %s."+later)
		warn(raisesMTU && waits, ofVFs, "If %s has a lower MTU, the change waits for a drain of these pods: %s."+later)
		warn(raisesMTU && !waits, ofVFs, "If %s has a lower MTU, the change can interrupt these pods: %s."+fix)
		warn(createsVFs && waits, ofSubinterfaces, "If %s has no VFs, they wait for a drain of these pods: %s."+later)
		warn(createsVFs && !waits, ofSubinterfaces, "If %s has no VFs, creating them can interrupt these pods: %s."+fix)
	}
	return warnings
}

// podsOnPF names the pods on the nodes that have a VF of the PF, and those that have a subinterface of it.
func (c *Cluster) podsOnPF(ctx context.Context, driver, pf string, nodes []string,
) (ofVFs, ofSubinterfaces []string, _ error) {
	lists := map[inventory.Key]*[]string{}
	err := eachAs(ctx, c, sliceKind, resourceapi.ResourceSliceSelectorDriver+"="+driver, func(s *resourceapi.ResourceSlice) {
		for _, d := range s.Spec.Devices {
			key := inventory.Key{Driver: driver, Pool: s.Spec.Pool.Name, Device: d.Name}
			switch manager := supply.Attribute(&d, "deviceManager"); {
			case supply.NICOf(&d) != pf || !slices.Contains(nodes, key.Node()):
			case manager == devicekind.SRIOV:
				lists[key] = &ofVFs
			case devicekind.Of(manager).IsSubinterface:
				lists[key] = &ofSubinterfaces
			}
		}
	})
	if err != nil || len(lists) == 0 {
		return nil, nil, err
	}
	err = eachAs(ctx, c, claimKind, "", func(claim *resourceapi.ResourceClaim) {
		for key, use := range inventory.UsesOf(claim) {
			if list := lists[key.Whole()]; list != nil && use.Pod != "" {
				*list = append(*list, "pod "+use.Namespace+"/"+use.Pod)
			}
		}
	})
	return sorted(ofVFs), sorted(ofSubinterfaces), err
}
