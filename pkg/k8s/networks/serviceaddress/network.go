// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serviceaddress

import (
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/pkg/problem"
)

// SubnetFor returns the subnet in which a valid network can give a Service the address, or why it cannot.
func SubnetFor(network *v2alpha1.CiliumNetworkDriverNetworkSpec, a podaddress.Address) (*v2alpha1.NetworkSubnet, error) {
	i := slices.IndexFunc(network.Subnets, func(s v2alpha1.NetworkSubnet) bool { return s.Prefix().Contains(a.Addr) })
	switch {
	case network.ReachableFromNode:
		return nil, problem.Errorf("it has reachableFromNode, whose path would not follow the address").
			Fix("ask an administrator to remove that setting, or use another network")
	case a.Addr.Is4() && network.DHCP != nil:
		return nil, problem.Errorf("a DHCP server assigns its IPv4 addresses, and could give %s to another host", a.Addr).
			Fix("use a network with a subnet whose range is outside the server's")
	case i < 0:
		return nil, problem.Errorf("%s is in none of its subnets", a.Addr).
			Fix("choose an address in the subnet of the pods, or ask an administrator to add a subnet")
	}
	subnet := &network.Subnets[i]
	switch {
	case subnet.PerNode != nil:
		return nil, problem.Errorf("subnet %s has perNode, so its addresses cannot move to another node", subnet.CIDR).
			Fix("use a network with one subnet for all nodes")
	case a.Bits >= 0 && a.Bits != subnet.Prefix().Bits():
		return nil, problem.Errorf("%s/%d does not have the prefix length of subnet %s", a.Addr, a.Bits, subnet.CIDR).
			Fix("write the address alone")
	case !network.ManagedAddresses().Contains(a.Addr):
		return nil, problem.Errorf("%s is outside the ranges of subnet %s, or is excluded or a router's", a.Addr, subnet.CIDR).
			Fix("choose another address, or ask an administrator to list it in the subnet's staticRanges " +
				"(kubectl ndev set --static-range)")
	}
	return subnet, nil
}
