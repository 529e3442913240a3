// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import "fmt"

// Addressing holds a NIC's addresses and routes on the host. The kernel drops them when the NIC moves.
type Addressing struct {
	Addresses []Address `json:"addresses,omitempty"`
	Routes    []Route   `json:"routes,omitempty"`
	// Read is the value of [SinceBoot] when the addresses and routes were read.
	Read int64 `json:"read,omitempty"`
}

// Validate rejects addresses and routes that the kernel could not have reported.
func (a Addressing) Validate() error {
	for _, addr := range a.Addresses {
		if err := addr.Validate(); err != nil {
			return err
		}
	}
	for _, r := range a.Routes {
		if !r.To.IsValid() || r.To != r.To.Masked() || (r.Via.IsValid() && r.Via.Is4() != r.To.Addr().Is4()) {
			return fmt.Errorf("route %s", r)
		}
	}
	return nil
}

// Addressing reads a link's addresses and routes.
func (p *Place) Addressing(index int) (Addressing, error) {
	addrs, err := p.Addresses(index)
	if err != nil {
		return Addressing{}, err
	}
	routes, err := p.OwnRoutes(index)
	return Addressing{Addresses: addrs, Routes: routes, Read: SinceBoot()}, err
}
