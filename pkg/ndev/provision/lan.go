// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// This file chooses between eth0 and the network for multicast and for LoadBalancer addresses.

func isDiscoveryRoute(r v2alpha1.NetworkRoute) bool {
	to, _ := ipspec.ParseDestination(r.To)
	return ipspec.IsDiscovery(to)
}

// setMulticast makes the VLAN the metric in IPv4, so that the same network wins in each pod that joins several.
func setMulticast(spec *networkSpec, wanted *bool) error {
	if wanted == nil {
		return nil
	}
	spec.Routes = slices.DeleteFunc(spec.Routes, isDiscoveryRoute)
	if !*wanted {
		return nil
	}
	if !spec.HasAddresses() {
		return errors.New("pods need an address to send from; add --dhcp, --slaac or --subnet")
	}
	hasSubnet := func(inFamily func(netip.Addr) bool) bool {
		return slices.ContainsFunc(spec.Subnets, func(s v2alpha1.NetworkSubnet) bool { return inFamily(s.Prefix().Addr()) })
	}
	if spec.DHCP != nil || hasSubnet(netip.Addr.Is4) {
		spec.Routes = append(spec.Routes, v2alpha1.NetworkRoute{To: ipspec.MulticastIPv4, Metric: spec.Vlan},
			v2alpha1.NetworkRoute{To: ipspec.BroadcastIPv4, Metric: spec.Vlan})
	}
	if spec.SLAAC != nil || hasSubnet(netip.Addr.Is6) {
		spec.Routes = append(spec.Routes, v2alpha1.NetworkRoute{To: ipspec.MulticastIPv6})
	}
	return nil
}

// setSLAAC also keeps the routes of --multicast in line with the network's IP families.
func setSLAAC(spec *networkSpec, wanted *bool) {
	if wanted == nil || *wanted == (spec.SLAAC != nil) {
		return
	}
	spec.SLAAC = nil
	if *wanted {
		spec.SLAAC = &v2alpha1.NetworkSLAAC{}
	}
	if slices.ContainsFunc(spec.Routes, isDiscoveryRoute) {
		_ = setMulticast(spec, new(spec.HasAddresses())) // It fails only without addresses.
	}
}

func setKeepOnEth0(spec *networkSpec, texts []string) error {
	if texts == nil {
		return nil
	}
	var kept netipx.IPSetBuilder
	for _, text := range texts {
		addresses, err := ipspec.ParseRange(strings.TrimSpace(text))
		if err != nil {
			return fmt.Errorf("%q %w", text, err)
		}
		kept.AddRange(addresses)
	}
	spec.KeepOnEth0 = rangeTexts(&kept)
	return nil
}

func rangeTexts(addresses *netipx.IPSetBuilder) (texts []string) {
	set, _ := addresses.IPSet() // the callers add only valid ranges
	for _, r := range set.Ranges() {
		texts = append(texts, strings.TrimSuffix(r.String(), "-"+r.From().String()))
	}
	return texts
}

// checkLoadBalancers warns of the LoadBalancer addresses that are among the pods' addresses. Unlike a node's address,
// they do not turn on duplicateAddressDetection: a probe misses what the pod's own node announces, and the operator
// knows them all. This is only advice, so a caller who may not list Services gets none.
func (c *Cluster) checkLoadBalancers(ctx context.Context, s *state, spec *networkSpec) []string {
	if len(spec.Subnets) == 0 {
		return nil
	}
	managed := spec.ManagedAddresses()
	kept := ipspec.ValidSet(spec.KeepOnEth0)
	var inside []string
	err := c.read.LoadBalancers(ctx, func(service *corev1.Service) {
		for _, ingress := range service.Status.LoadBalancer.Ingress {
			// protectHosts warns of the nodes' own addresses.
			if a, _ := netip.ParseAddr(ingress.IP); managed.Contains(a) && s.addresses()[a] == "" && !kept.Contains(a) {
				inside = append(inside, fmt.Sprintf("%s (%s)", a, keyOf(service)))
			}
		}
	})
	if err != nil || len(inside) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("The pods' range contains LoadBalancer addresses: %s. Automatic allocation skips "+
		"them if the operator may list Services, but a new Service can get a pod's address. Give the network a "+
		"--range outside the load balancer's pool, or name that pool in --keep-on-eth0.", advice.Some(inside))}
}
