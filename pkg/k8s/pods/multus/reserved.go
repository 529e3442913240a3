// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package multus

import (
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Static is an address that a claim brings to a network, as the IPAM plugin static does.
type Static struct {
	Addr netip.Addr
	// Namespace is the claim's, and Network is the name of the network that the claim joins.
	Namespace, Network string
	// MayRoute is true if only the administrator has decided that network's settings.
	MayRoute bool
}

// Reserved has the addresses that a network keeps from the static addresses on its L2 segment.
type Reserved struct {
	Managed, Routers *netipx.IPSet

	network string
	// tenant is the namespace of all NADs for which one of the operator's networks stands, or "".
	tenant string
}

// ReservedBy returns the addresses that a network reserves.
func ReservedBy(n *v2alpha1.CiliumNetworkDriverNetwork) Reserved {
	r := Reserved{Managed: n.Spec.ManagedAddresses(), Routers: n.Spec.Routers(), network: n.Name}
	if nads := SplitList(n.Annotations[DefinitionsAnnotation]); IsLiveNetworkName(n.Name) && len(nads) > 0 {
		first, _, _ := strings.Cut(nads[0], "/")
		if !slices.ContainsFunc(nads, func(nad string) bool { return !strings.HasPrefix(nad, first+"/") }) {
			r.tenant = first
		}
	}
	return r
}

// Allocates reports whether the network hands out the address. No Address object would record it as taken.
func (r Reserved) Allocates(s Static) bool { return r.Managed.Contains(s.Addr) }

// IsForeignGateway reports whether a tenant would make its own pod the gateway of others.
func (r Reserved) IsForeignGateway(s Static) bool {
	return !s.MayRoute && r.network != s.Network && r.tenant != s.Namespace && r.Routers.Contains(s.Addr)
}
