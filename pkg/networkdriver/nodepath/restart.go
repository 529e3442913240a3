// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodepath

// This file keeps the routes of an earlier agent until this one knows their pods.

import (
	"net/netip"
	"slices"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// undecided returns the destinations of the present routes that may be for a device that is not found in its pod yet,
// or for one that an incomplete table lacks.
func (r *Reconciler) undecided(pods []*pod, present routes, isComplete bool) (addrs []netip.Addr) {
	if isComplete || r.accounted == nil {
		r.accounted = map[netip.Addr]bool{}
	}
	for to := range present {
		isUnlocated := false
		for _, p := range pods {
			if p.mayHave(to) {
				r.accounted[to] = true
				isUnlocated = isUnlocated || p.State.Unlocated()
			}
		}
		if isUnlocated || !isComplete && !r.accounted[to] {
			addrs = append(addrs, to)
		}
	}
	return addrs
}

// mayHave reports from the device's records whether its pod may have the address.
func (p *pod) mayHave(addr netip.Addr) bool {
	if slaac := p.Config.SLAAC(); slaac != nil && addr.Is6() && slaac.Gives(netip.PrefixFrom(addr, 64)) {
		return true
	}
	prefixes := slices.Clone(ptr.Deref(p.Config.InPod(), types.Network{}).Addresses)
	for _, text := range p.FormerIPs { // Without the journal, only the claim's status has the address of a lease.
		if prefix, err := netip.ParsePrefix(text); err == nil {
			prefixes = append(prefixes, prefix)
		}
	}
	return slices.ContainsFunc(prefixes, func(prefix netip.Prefix) bool { return prefix.Addr() == addr })
}
