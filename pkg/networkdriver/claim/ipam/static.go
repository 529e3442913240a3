// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ErrOnlyStatic means that a network needs a requested address, because it allocates none in an IP family.
var ErrOnlyStatic = errors.New("the network has only staticRanges")

// StaticIPError is the reason why a network cannot assign one of the requested addresses.
type StaticIPError struct {
	// Index is the position of the address in the request.
	Index int
	Cause error
}

func (e StaticIPError) Error() string { return fmt.Sprintf("addresses[%d]: %v", e.Index, e.Cause) }

// WithStaticIPs returns a copy of the network that provides only the requested address for each IP family in which the
// claim requests an address. An error begins with the parameter's name and states what is allowed.
func WithStaticIPs(n *types.Network, asked []types.Address) (*types.Network, error) {
	if len(asked) == 0 {
		return n, checkDynamic(n.Offer)
	}
	if n.Offer == nil {
		return nil, problem.Errorf("addresses: the network has no subnets, so it cannot assign addresses").
			Fix("remove the parameter")
	}
	chosen := *n
	offer := *n.Offer
	for i, a := range asked {
		var inFamily []string
		var subnet *types.Subnet
		var others []types.Subnet
		for _, s := range offer.Subnets {
			if s.Prefix.Addr().Is4() != a.Addr.Is4() {
				others = append(others, s)
				continue
			}
			inFamily = append(inFamily, s.Prefix.String())
			if s.Prefix.Contains(a.Addr) {
				subnet = &s
			}
		}
		switch {
		case len(inFamily) == 0:
			return nil, StaticIPError{i, fmt.Errorf("cannot assign %s: the network has no subnet of that IP family "+
				"for this node", a)}
		case subnet == nil:
			return nil, StaticIPError{i, problem.Errorf("%s is in none of the network's subnets for this node", a).
				Fix("choose an address in %s", strings.Join(inFamily, ", "))}
		case subnet.Addresses.Contains(a.Addr):
		case contains(offer.Static, a.Addr):
			chosen.OutsideRanges = true
		case !contains(offer.Spare, a.Addr):
			return nil, StaticIPError{i, problem.Errorf("%s is not assignable in subnet %s: it is excluded, a "+
				"gateway, the network or broadcast address, or belongs to another network", a, subnet.Prefix).
				Fix("choose another address")}
		case !offer.AllowSpare:
			return nil, StaticIPError{i, problem.Errorf("%s is not assignable in subnet %s: it is outside the ranges",
				a, subnet.Prefix).
				Fix("ask an administrator to list it in the subnet's staticRanges (kubectl ndev set --static-range)")}
		default:
			// When the operator looks for addresses that pods still have from another network, it checks only the
			// ranges.
			chosen.OutsideRanges = true
			offer.NeedsOverlapCheck = true
		}
		var only netipx.IPSetBuilder
		only.Add(a.Addr)
		set, err := only.IPSet()
		if err != nil {
			return nil, StaticIPError{i, err}
		}
		subnet.Addresses = set
		subnet.Certain = true
		offer.Subnets = append(others, *subnet)
	}
	chosen.Offer = &offer
	return &chosen, checkDynamic(&offer)
}

func contains(set *netipx.IPSet, addr netip.Addr) bool { return set != nil && set.Contains(addr) }

// checkDynamic refuses an offer that has only static ranges in an IP family, because waiting would not help.
func checkDynamic(offer *types.Offer) error {
	if offer == nil {
		return nil
	}
	for _, s := range offer.Subnets {
		family := types.FamilyOf(s.Prefix.Addr())
		if !slices.ContainsFunc(offer.Subnets, func(other types.Subnet) bool {
			return types.FamilyOf(other.Prefix.Addr()) == family && !isEmpty(other.Addresses)
		}) {
			return problem.Errorf("addresses: %w for %s", ErrOnlyStatic, family).
				Fix("request an address of %s", s.Prefix)
		}
	}
	return nil
}
