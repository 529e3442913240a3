// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dryrun

import (
	"cmp"
	"context"
	"iter"
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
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

// restrictedPool returns a pool of the class that restricts claims, or "".
func (c *Cluster) restrictedPool(class string) string {
	names := multus.SplitList(c.classes[class].Annotations[multus.ClassPoolsAnnotation])
	if n := c.network(strings.TrimSuffix(class, blueprint.ClassName(""))); n != nil && n.Spec.Device != nil {
		names = n.Spec.AllowedPools()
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
	claim := template.Spec.Spec.Devices
	for _, request := range claim.Requests { // A bond has none until a pod has chosen its members.
		if err := c.checkRequest(request.Exactly.DeviceClassName, claim.Config[0].Opaque); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) checkRequest(class string, opaque *resourceapi.OpaqueDeviceConfiguration) error {
	pool := c.restrictedPool(class)
	config, err := types.ParseDeviceConfig(opaque.Parameters.Raw)
	if err != nil {
		return err
	}
	joined := &types.Network{}
	if n := c.network(config.Network); n != nil {
		joined.AllowsChosenMAC = n.Spec.AllowChosenMAC
	}
	asked := admission.Asked{DeviceConfig: config, ByClaim: config, Class: class}
	for _, entry := range c.classes[class].Spec.Config {
		asked.FromClass = append(asked.FromClass, entry.Opaque.Parameters.Raw)
	}
	ctx := context.Background()
	hasParent := devicekind.OfPlugin(config.CNISettings().Plugin).HasParent
	if err := admission.CheckPermission(ctx, c.pools, c, opaque.Driver, pool, asked); err != nil {
		return err
	}
	if err := admission.CheckGrant(ctx, c.pools, c, opaque.Driver, pool, asked, hasParent); err != nil {
		return err
	}
	return admission.CheckChosen(c.pools, pool, config, config, joined)
}

// GetClass implements [admission.Classes].
func (c *Cluster) GetClass(_ context.Context, name string) (*resourceapi.DeviceClass, error) {
	return c.classes[name], nil
}
