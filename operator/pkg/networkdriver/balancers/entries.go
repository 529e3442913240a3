// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package balancers

import (
	"log/slog"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/summaries"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
)

// entry is an address, with the namespace of the Service or the network of the device that has it.
type entry struct {
	addr  netip.Addr
	group string
}

// store keeps the addresses of one kind of object.
type store = summaries.Optional[entry]

func ofService(service *corev1.Service) (entries []entry) {
	for _, ingress := range service.Status.LoadBalancer.Ingress {
		if addr, err := netip.ParseAddr(ingress.IP); err == nil { // An entry may have only a host name.
			entries = append(entries, entry{addr.Unmap(), service.Namespace})
		}
	}
	return entries
}

func ofClaim(claim *resourceapi.ResourceClaim) (entries []entry) {
	for _, device := range claimdevices.Of(claim) {
		for _, addr := range device.Addresses {
			entries = append(entries, entry{addr, device.Network})
		}
	}
	return entries
}

// sourceOf returns the source of one kind's entries.
func sourceOf[T any](log *slog.Logger, api *cache.ListWatch, entries func(*T) []entry) summaries.Source[T, entry] {
	return summaries.Source[T, entry]{
		API: api, Entries: entries, Logger: log,
		Problem: "Cannot compare networks with LoadBalancer addresses", Grant: grant,
	}
}

// entriesOf returns all entries in any order.
func entriesOf(s *store) (all []entry, _ summaries.Access) {
	byObject, access := s.Read()
	switch access {
	case summaries.Forbidden: // That may be for good, and pods would never get the listed addresses again.
		return nil, access
	case summaries.Missing: // Every API server has these kinds, so a proxy has answered.
		access = summaries.Failing
	}
	for _, entries := range byObject {
		all = append(all, entries...)
	}
	return all, access
}
