// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Change has the flags of set. A field with its zero value leaves the network as it is.
type Change struct {
	Settings
	// Subnets replace the network's. One that overlaps a present subnet keeps that subnet's other settings.
	Subnets   []string
	VLAN, MTU *int32
}

func (c Change) applyTo(spec *networkSpec) error {
	spec.Vlan = ptr.Deref(c.VLAN, spec.Vlan)
	spec.MTU = ptr.Deref(c.MTU, spec.MTU)
	if c.Subnets == nil {
		return c.Settings.applyTo(spec)
	}
	hadIPv4, hadIPv6 := hasGateways(spec)
	if isEmptyList(c.Gateways) { // The routes go with the gateways of the present subnets.
		if err := removeGateways(spec); err != nil {
			return fmt.Errorf("--gateway: %w", err)
		}
		hadIPv4 = false
		hadIPv6 = false
	}
	if err := c.replaceSubnets(spec); err != nil {
		return fmt.Errorf("--subnet: %w", err)
	}
	if err := c.Settings.applyTo(spec); err != nil {
		return err
	}
	if hasIPv4, hasIPv6 := hasGateways(spec); (hadIPv4 && !hasIPv4) || (hadIPv6 && !hasIPv6) {
		return errors.New(`--subnet: the network would lose its gateway; name the new one with --gateway, ` +
			`or remove it with --gateway=""`)
	}
	return nil
}

// hasGateways reports for each IP family whether one of its subnets has a gateway.
func hasGateways(spec *networkSpec) (ipv4, ipv6 bool) {
	for _, s := range spec.Subnets {
		if s.Gateway == "" {
			continue
		}
		if s.Prefix().Addr().Is6() {
			ipv6 = true
		} else {
			ipv4 = true
		}
	}
	return ipv4, ipv6
}

func (c Change) replaceSubnets(spec *networkSpec) error {
	present := spec.Subnets
	spec.Subnets = nil
	for _, text := range c.Subnets {
		cidr, err := netip.ParsePrefix(text)
		if err != nil {
			return fmt.Errorf("%q is not a subnet such as 192.0.2.0/24", text)
		}
		var subnet v2alpha1.NetworkSubnet
		if i := slices.IndexFunc(present, func(s v2alpha1.NetworkSubnet) bool { return s.Prefix().Overlaps(cidr) }); i >= 0 {
			subnet = present[i]
			present = slices.Concat(present[:i], present[i+1:])
		}
		subnet.CIDR = cidr.Masked().String()
		spec.Subnets = append(spec.Subnets, subnet)
	}
	for _, s := range present {
		switch {
		case s.Pool != "" || s.NodeSelector != nil || s.PerNode != nil:
			return fmt.Errorf(`%s is only for some nodes or rails, which no flag can say; use "kubectl edit ndnet"`, s.CIDR)
		case len(s.Exclude) > 0:
			return fmt.Errorf(`the exclusions of %s would be lost; use "kubectl edit ndnet"`, s.CIDR)
		case len(s.Ranges) > 0 && c.Ranges == nil:
			return fmt.Errorf(`the ranges of %s would be lost; name the new ones with --range, or none with --range=""`, s.CIDR)
		case len(s.StaticRanges) > 0 && c.StaticRanges == nil:
			return fmt.Errorf(`the static ranges of %s would be lost; name the new ones with --static-range, or none `+
				`with --static-range=""`, s.CIDR)
		}
	}
	return nil
}

// checkMTU refuses an MTU that no device of the network can give, and warns of the nodes on which some cannot.
func (c *Cluster) checkMTU(ctx context.Context, spec *networkSpec) (warnings []string, _ error) {
	wish := spec.Wish()
	pools := spec.AllowedPools()
	if wish != nil && wish.SRIOV != nil {
		return []string{"If " + wish.SRIOV.IfName + " has a lower MTU, a node raises it only once no pod uses that PF. " +
			"Until then, new pods may not start there."}, nil
	}
	nodes := sets.New[string]()
	cause := ""
	fits := false
	err := c.read.Slices(ctx, "", "", func(s *resourceapi.ResourceSlice) {
		for _, d := range s.Spec.Devices {
			switch limit := serving.NICOf(supply.Attribute(&d, "deviceManager"), d.Attributes).MaxMTU; {
			case wish != nil && !supply.IsFor(&d, wish), wish == nil && !slices.Contains(pools, supply.Attribute(&d, "pool")):
			case limit == 0 || limit >= spec.MTU:
				fits = true
			default:
				nodes.Insert(ptr.Deref(s.Spec.NodeName, ""))
				cause = fmt.Sprintf("%s has the MTU %d", supply.NICOf(&d), limit)
			}
		}
	})
	switch {
	case err != nil:
		return []string{fmt.Sprintf("The MTU of the network's NICs is unknown: %v.", err)}, nil
	case len(nodes) == 0:
		return nil, nil
	case !fits:
		return nil, fmt.Errorf("--mtu: no new pod could start, because %s; first raise it on the nodes", cause)
	}
	return []string{fmt.Sprintf("New pods may not start on %s, where %s.", advice.Some(sets.List(nodes)), cause)}, nil
}

// warnOfSplit names the running pods that will differ from new ones in their VLAN or MTU.
func (c Change) warnOfSplit(before *network, pods []string) []string {
	moves := ptr.Deref(c.VLAN, before.Spec.Vlan) != before.Spec.Vlan
	resizes := ptr.Deref(c.MTU, before.Spec.MTU) != before.Spec.MTU
	var effect string
	switch {
	case len(pods) == 0, !moves && !resizes:
		return nil
	case moves && resizes:
		effect = "keep the former VLAN and the former MTU, and cannot reach new pods"
	case moves:
		effect = "stay in the former VLAN, and cannot reach new pods"
	default:
		effect = "keep the former MTU, so large packets between them and new pods can get lost"
	}
	return []string{"These pods " + effect + " until you recreate them: " + advice.Some(pods) + "."}
}

// subnetAround returns the network's subnet that has the address, or the zero value.
func subnetAround(spec *networkSpec, address netip.Addr) netip.Prefix {
	for _, s := range spec.Subnets {
		if s.Prefix().Contains(address) {
			return s.Prefix()
		}
	}
	return netip.Prefix{}
}
