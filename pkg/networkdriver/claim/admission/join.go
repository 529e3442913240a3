// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Join returns the configuration with the settings of its network, adapted to the claim's addresses and routes.
func Join(config types.DeviceConfig, network *types.Network) (_ types.DeviceConfig, err error) {
	config.Joined, err = adaptNetwork(config, network)
	if err != nil {
		return config, problem.InvalidClaim.Wrap(fmt.Errorf("network %s: parameters: %w", config.Network, err))
	}
	if err := config.CheckKept(); err != nil {
		return config, problem.InvalidClaim.Wrap(fmt.Errorf("parameters: %w", err))
	}
	return config, nil
}

func adaptNetwork(config types.DeviceConfig, network *types.Network) (*types.Network, error) {
	if config.BringsAddresses() {
		if network.Offer != nil || network.DHCP != nil || network.SLAAC != nil {
			return nil, problem.Errorf(
				"addresses: %s has its own prefix length, but the network assigns the addresses", config.Addresses[0]).
				Fix("choose an address of its subnets")
		}
		return network, nil
	}
	network, err := ipam.WithStaticIPs(network, config.Addresses)
	if err != nil {
		return nil, err
	}
	if config.CNI != nil {
		network = withSubnetsOfRouters(network, config.Routes)
	}
	return withPreferredRoutes(network, config.Routes)
}
