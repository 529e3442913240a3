// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serviceaddress

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// Annotation on a Service requests its addresses.
	Annotation = "networkdriver.cilium.io/address"
	// NodeAnnotation on a NodeConfig names the Address objects that its agent must follow, separated by spaces.
	NodeAnnotation = "networkdriver.cilium.io/service-addresses"

	maxAnnotationLen = 256
)

// Parse reads the [Annotation]. It returns at most one address of each family, with IPv4 first. An empty value requests
// none, because Helm charts write one for an unset value.
func Parse(value string) ([]podaddress.Address, error) {
	if len(strings.TrimSpace(value)) > maxAnnotationLen {
		return nil, problem.Errorf("is longer than %d characters", maxAnnotationLen).
			Fix("write one address of each IP family")
	}
	addresses, err := podaddress.ParseSingle(value)
	slices.SortFunc(addresses, func(a, b podaddress.Address) int { return a.Addr.Compare(b.Addr) })
	return addresses, err
}

// InSubnets returns the addresses with the prefix lengths of an interface's own. It fails unless the interface has an
// address in the subnet of each. own is that for the first.
func InSubnets(addresses []string, ofInterface []netip.Prefix) (prefixes []netip.Prefix, own netip.Addr, _ error) {
	for _, text := range addresses {
		addr, err := netip.ParseAddr(text)
		if err != nil {
			return nil, own, fmt.Errorf("read the Service's addresses: %w", err)
		}
		i := slices.IndexFunc(ofInterface, func(p netip.Prefix) bool { return p.Contains(addr) })
		if i < 0 {
			return nil, own, problem.Errorf("its interface has no address in the subnet of %s", addr).
				Fix("choose an address in the subnet of the pods, or recreate pods that are older than that subnet")
		}
		if prefixes == nil {
			own = ofInterface[i].Addr()
		}
		prefixes = append(prefixes, netip.PrefixFrom(addr, ofInterface[i].Bits()))
	}
	return prefixes, own, nil
}
