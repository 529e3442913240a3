// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dryrun

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/networkdriver/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// pools has the field claims of each pool. It implements [admission.Pools] for a node without devices.
type pools map[string]string

func (pools) Of(*tables.DRADevice, iter.Seq[*tables.DRAAllocation]) string { return "" }
func (pools) AllocateOnly(string) bool                                     { return false }
func (p pools) ClaimParameters(pool string) (string, bool) {
	return cmp.Or(p[pool], v2alpha1.ClaimsAny), true
}

// restrictedPool returns a pool of the class that restricts claims, or "". Without a class, any pool counts.
func (c *Cluster) restrictedPool(class string) string {
	names := slices.Sorted(maps.Keys(c.pools))
	if class != "" {
		names = multus.SplitList(c.classes[class].Annotations[multus.ClassPoolsAnnotation])
	}
	for _, name := range names {
		if c.pools[name] == v2alpha1.ClaimsNetworkOnly {
			return name
		}
	}
	return ""
}

// CheckRestriction returns the agent's error if the template's pool does not allow the template's parameters.
func (c *Cluster) CheckRestriction(template *resourceapi.ResourceClaimTemplate) error {
	claim, class := template.Spec.Spec.Devices, ""
	if len(claim.Requests) > 0 { // A pod chooses the members of a bond.
		class = claim.Requests[0].Exactly.DeviceClassName
	}
	pool := c.restrictedPool(class)
	if pool == "" {
		return nil
	}
	config, err := types.ParseDeviceConfig(claim.Config[0].Opaque.Parameters.Raw)
	if err != nil {
		return err
	}
	joined := &types.Network{}
	if n := c.network(config.Network); n != nil {
		joined.AllowsChosenMAC = n.Spec.AllowChosenMAC
	}
	asked := admission.Asked{DeviceConfig: config, ByClaim: config}
	return cmp.Or(admission.CheckPermission(context.Background(), c.pools, nil, "", pool, asked),
		admission.CheckChosen(c.pools, pool, config, config, joined))
}
