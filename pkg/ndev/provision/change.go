// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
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
	spec.Vlan, spec.MTU = ptr.Deref(c.VLAN, spec.Vlan), ptr.Deref(c.MTU, spec.MTU)
	if c.Subnets == nil {
		return c.Settings.applyTo(spec)
	}
	hadGateway := hasGateways(spec)
	if isEmptyList(c.Gateways) { // The routes go with the gateways of the present subnets.
		if err := removeGateways(spec); err != nil {
			return fmt.Errorf("--gateway: %w", err)
		}
		hadGateway = nil
	}
	if err := replaceSubnets(spec, c.Subnets); err != nil {
		return fmt.Errorf("--subnet: %w", err)
	}
	if err := c.Settings.applyTo(spec); err != nil {
		return err
	}
	for isIPv6 := range hadGateway {
		if !hasGateways(spec)[isIPv6] {
			return errors.New(`--subnet: the network would lose its gateway; name the new one with --gateway, ` +
				`or remove it with --gateway=""`)
		}
	}
	return nil
}

// hasGateways has the key true if an IPv6 subnet has a gateway, and the key false if an IPv4 subnet has one.
func hasGateways(spec *networkSpec) map[bool]bool {
	families := map[bool]bool{}
	for _, s := range spec.Subnets {
		if s.Gateway != "" {
			families[s.Prefix().Addr().Is6()] = true
		}
	}
	return families
}

func replaceSubnets(spec *networkSpec, texts []string) error {
	present := spec.Subnets
	spec.Subnets = nil
	for _, text := range texts {
		cidr, err := netip.ParsePrefix(text)
		if err != nil {
			return fmt.Errorf("%q is not a subnet such as 192.0.2.0/24", text)
		}
		var subnet v2alpha1.NetworkSubnet
		if i := slices.IndexFunc(present, func(s v2alpha1.NetworkSubnet) bool { return s.Prefix().Overlaps(cidr) }); i >= 0 {
			subnet, present = present[i], slices.Concat(present[:i], present[i+1:])
		}
		subnet.CIDR = cidr.Masked().String()
		spec.Subnets = append(spec.Subnets, subnet)
	}
	for _, s := range present {
		if s.Pool != "" || s.NodeSelector != nil || s.PerNode != nil {
			return fmt.Errorf(`%s is only for some nodes or rails, which no flag can say; use "kubectl edit ndnet"`, s.CIDR)
		}
	}
	return nil
}

// warnOfSplit names the running pods that will differ from new ones in their VLAN or MTU.
func (c Change) warnOfSplit(before *network, pods []string) (warnings []string) {
	if len(pods) == 0 {
		return nil
	}
	if ptr.Deref(c.VLAN, before.Spec.Vlan) != before.Spec.Vlan {
		warnings = append(warnings, "These pods stay in the former VLAN, and cannot reach new pods until you recreate "+
			"them: "+advice.Some(pods)+".")
	}
	if ptr.Deref(c.MTU, before.Spec.MTU) != before.Spec.MTU {
		warnings = append(warnings, "These pods keep the former MTU, so large packets between them and new pods can get "+
			"lost until you recreate them: "+advice.Some(pods)+".")
	}
	return warnings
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
