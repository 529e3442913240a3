// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
)

// noteRestriction says what the pools let claims choose, or else what their restriction stops.
func (c *converter) noteRestriction(objects []runtime.Object, checker PodChecker) {
	switch {
	case len(c.pools) == 0:
		return
	case !c.RestrictClaims:
		c.general["Any pod can choose any VLAN and any address in these pools, with a claim template of its own. "+
			"To allow only the networks, and to see what would then stop working, pass --restrict-claims."] = true
		return
	}
	c.general["Despite --restrict-claims, a pod can tag its own frames on a network without a VLAN, and on a macvlan or "+
		"ipvlan parent unless you set that pool's podCapabilities to None."] = true

	c.general["With --restrict-claims, interfaces ignore router advertisements unless their network sets "+
		"interface.acceptRA, a pod's own address must be in its network's ranges, and a live NAD needs a network."] = true
	for _, p := range c.pools {
		if p.class.rdma {
			p.source.notef("changed: with --restrict-claims, its nodes need the exclusive RDMA namespace mode")
		}
		if r := c.resources[p.resourceKey]; r.extendedName != "" {
			p.source.remarkf("stops working: --restrict-claims refuses a pod that has the limit %s and no network",
				r.extendedName)
		}
	}
	if checker == nil {
		c.general["To see which definitions --restrict-claims stops, run this command on Linux."] = true
		return
	}
	for _, object := range objects {
		template, isTemplate := object.(*resourceapi.ResourceClaimTemplate)
		if !isTemplate {
			continue
		}
		if err := checker.CheckRestriction(template); err != nil {
			c.attachments[types.NamespacedName{Namespace: template.Namespace, Name: template.Name}].source.remarkf(
				"stops working: --restrict-claims refuses its pods: %v", err)
		}
	}
}
