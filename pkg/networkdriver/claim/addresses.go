// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claim

import (
	"log/slog"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dad"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dhcp"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/slaac"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/services"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/neighbor"
)

func ipamParams(s shared, pods *consumers.Checker, metrics *ipam.Metrics) ipam.Params {
	return ipam.Params{
		Logger: s.Logger, Objects: s.API.Addresses, Cluster: s.API.Core, Node: s.Config.NodeName, Held: s.Usage.Held,
		NodeAddresses: hostnet.OwnAddresses(s.Logger), VMOf: consumers.VMs{Checker: pods}.Of, Metrics: metrics,
	}
}

func newResolver(s shared) *ipam.Resolver {
	resolver := ipam.NewResolver(s.API.Networks, s.Watched.NodeLabels, s.Usage.SharedSegment)
	resolver.ClusterRanges = s.Cluster.List
	resolver.Prefixes = &ipam.Prefixes{
		Sets: s.API.PrefixSets, Node: s.Config.NodeName, AddressesOf: hostnet.InterfaceAddresses(s.Logger),
	}
	return resolver
}

func newDHCPClient(s shared, pods *consumers.Checker) (dhcp.Servers, error) {
	clusterCIDRs, err := s.Config.ClusterPrefixes()
	if err != nil {
		return nil, err
	}
	client := dhcp.NewClient(s.Logger, clusterCIDRs)
	client.Hostnames = pods.Hostnames()
	client.Siblings = s.Usage.Siblings
	return client, nil
}

func newProber(log *slog.Logger) dad.Probes { return dad.Prober{Logger: log} }

// newAddressSteps returns the steps that need the network, in the order in which they run.
func newAddressSteps(s shared, servers dhcp.Servers, probes dad.Probes, resolver *ipam.Resolver,
	allocator *ipam.BackgroundAllocator, mover *links.Mover,
) []executor.AddressStep {
	leases := dhcp.Step{Servers: servers}
	preventer := &dad.Preventer{
		Probes: probes, Leased: leases, Events: s.Events,
		Allocated: ipam.Replacer{Allocator: allocator.Allocator, Resolver: resolver, Governing: s.Usage.Governing},
	}
	return []executor.AddressStep{leases, preventer, slaac.Step{Logger: s.Logger, Links: mover}}
}

func servicesParams(s shared, exec *executor.Executor, mover *links.Mover, probes dad.Probes,
	reservations *pools.Reservations,
) services.Params {
	return services.Params{
		Logger: s.Logger, Node: s.Config.NodeName, DB: s.Tables.DB, Allocations: s.Tables.Allocations,
		Annotations: s.Watched.Annotations, NodeAddresses: hostnet.OwnAddresses(s.Logger), Reserved: reservations.Get,
		Objects: s.API.ServiceAddresses, Executor: exec, Links: mover, Neighbors: neighbor.Asker{Logger: s.Logger},
		Prober: dad.ServiceProber{Probes: probes, Events: s.Events},
	}
}
