// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// Numbered tells apart the devices of a claim that would otherwise be the same interface, as after a limit of 2. The
// first one keeps its name and its routes. Each further one answers from a routing table of its own.
type Numbered struct {
	// Index counts those devices from 0, in the order of the allocation.
	Index int `json:"index,omitempty"`
	// IfName is the name of a further device in the pod. It is empty if the device keeps its host name.
	IfName string `json:"ifName,omitempty"`
}

func (n *Numbered) isFurther() bool { return n != nil && n.Index > 0 }

func (n *Numbered) check() error {
	switch {
	case n == nil:
	case n.Index < 0:
		return fmt.Errorf("index: %d is negative", n.Index)
	case n.IfName != "":
		if err := ValidatePodIfName(n.IfName); err != nil {
			return fmt.Errorf("ifName: %w", err)
		}
	}
	return nil
}

// adapt returns the IP configuration of the numbered device. n and network may be nil.
func (n *Numbered) adapt(network *Network) *Network {
	if n == nil || network == nil {
		return network
	}
	own := *network
	// By default, Linux answers ARP for every address on every interface, so one device could get the frames of all.
	own.Interface.ARPIgnore = cmp.Or(own.Interface.ARPIgnore, new(1))
	own.Interface.ARPAnnounce = cmp.Or(own.Interface.ARPAnnounce, new(2))
	if !n.isFurther() {
		return &own
	}
	own.Routes = nil
	own.KeepOnEth0 = nil
	if own.Link != nil && own.Link.VRF.Name != "" { // the devices share the VRF's table
		return &own
	}
	own.PolicyRouting = true
	for _, r := range network.Routes {
		r.Preferred = false
		r.AlsoInMain = false
		isListed := slices.ContainsFunc(own.Routes, func(listed Route) bool { return listed.Key() == r.Key() })
		if !isListed && r.Table == 0 && !ipspec.IsMulticastOrBroadcast(r.To) {
			own.Routes = append(own.Routes, r)
		}
	}
	return &own
}
