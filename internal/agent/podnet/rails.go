// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// addRailRoutes copies the routes to the other nodes of a rail to the main table. A socket without a source address
// matches no rule, and would otherwise reach the rail through eth0.
func addRailRoutes(pod *nic.Place, index int, routes []types.Route) error {
	for _, r := range routes {
		if !r.AlsoInMain {
			continue
		}
		r.Metric = firstTable + index // two devices can be on one rail
		if err := addRoute(pod, kernelRoute(r, index, 0)); err != nil && !errors.Is(err, unix.EEXIST) {
			return routeError(r, err)
		}
	}
	return nil
}
