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
// for one whose lease the agent has lost, or for one that an incomplete table lacks.
func (r *Reconciler) undecided(pods []*pod, present routes, isComplete bool) (addrs []netip.Addr) {
	if isComplete || r.accounted == nil {
		r.accounted = map[netip.Addr]bool{}
	}
	for to := range present {
		isUnknown := false
		for _, p := range pods {
			if p.mayHave(to) {
				r.accounted[to] = true
				isUnknown = isUnknown || p.State.Unlocated() || p.lacksLease()
			}
		}
		if isUnknown || !isComplete && !r.accounted[to] {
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
	// Without its lease file, only the claim's status and the link have the address of a lease.
	texts := p.FormerIPs
	if p.lacksLease() {
		texts = p.Attachment.IPs
	}
	for _, text := range texts {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			prefixes = append(prefixes, prefix)
		}
	}
	return slices.ContainsFunc(prefixes, func(prefix netip.Prefix) bool { return prefix.Addr() == addr })
}

// lacksLease reports whether the device is in its pod, and waits for a lease.
func (p *pod) lacksLease() bool {
	return p.Attachment != nil && !p.State.Releasing() && p.Config.UsesDHCP() && p.Config.Lease() == nil
}
