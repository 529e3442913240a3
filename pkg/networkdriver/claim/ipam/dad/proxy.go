// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dad

import (
	"context"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// answersEveryProbe reports whether the host of a conflict answers for addresses that it cannot all have, as a router
// with proxy ARP does. It probes again, so call it only after a conflict.
func answersEveryProbe(ctx context.Context, probes Probes, row *tables.DRAAllocation, c Conflict) bool {
	addresses := row.Config.InPod().Addresses
	i := slices.IndexFunc(addresses, func(own netip.Prefix) bool { return own.Addr() == c.Address })
	if i < 0 || c.Address.BitLen()-addresses[i].Bits() < 2 {
		return false
	}
	own := addresses[i]
	samples := otherQuarters(own)
	subnet := own.Masked()
	quarters := len(samples)
	if c.Address.Is4() && !slices.Contains(samples, subnet) {
		samples = append(samples, subnet)
	}
	answers, _ := probes.Probe(ctx, row.Attachment, samples, brief) // Without answers, the conflict stands.
	var byHost int
	for _, answer := range answers {
		if !slices.Equal(answer.MAC, c.MAC) {
			continue
		}
		if answer.Address.Is4() && answer.Address == subnet.Addr() {
			return true // No host has the address of the subnet itself.
		}
		byHost++
	}
	// The real owner of one sample may have answered first.
	return len(answers) >= quarters && byHost >= quarters-1
}

// otherQuarters returns the address at the same offset in each other quarter of its subnet.
func otherQuarters(own netip.Prefix) (others []netip.Prefix) {
	flip := func(addr netip.Addr, bit int) netip.Addr {
		bytes := addr.AsSlice()
		bytes[bit/8] ^= 0x80 >> (bit % 8)
		addr, _ = netip.AddrFromSlice(bytes)
		return addr
	}
	bits := own.Bits()
	opposite := flip(own.Addr(), bits)
	for _, addr := range []netip.Addr{flip(own.Addr(), bits+1), opposite, flip(opposite, bits+1)} {
		others = append(others, netip.PrefixFrom(addr, bits))
	}
	return others
}

// proxyError is the advice for such a host, behind which neither another address nor an exclusion helps.
func proxyError(network string, c Conflict) error {
	return problem.Errorf("network %s: %s, but seems to answer every probe, as a router with proxy ARP does", network, c).
		Fix("ask an administrator to set the network's duplicateAddressDetection to Off, or to Report, which starts " +
			"pods and only warns; then recreate the pod")
}
