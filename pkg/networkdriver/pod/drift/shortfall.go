// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drift

import (
	"strings"

	"github.com/vishvananda/netlink"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// shortfall is what an interface in a pod lacks of its configuration.
type shortfall struct {
	routing.Shortfall
	name string
	down bool
}

// loss describes the most severe part of the shortfall. An address takes its routes along.
func (s shortfall) loss() types.Loss {
	var addresses []string
	for _, a := range s.Addresses {
		addresses = append(addresses, a.String())
	}
	routes := s.Destinations()
	lost := func(reason, what string, items []string) types.Loss {
		return types.Loss{Reason: reason, Message: problem.Sprintf("interface %s has lost its %s %s in the pod",
			s.name, what, strings.Join(items, ", ")).Fix("restore that in the pod, or recreate the pod")}
	}
	switch {
	case s.down:
		return types.Loss{Reason: claimdevices.ReasonInterfaceDown,
			Message: problem.Sprintf("interface %s is down in the pod", s.name).
				Fix("set it up there, or recreate the pod")}
	case len(addresses) > 0:
		return lost(claimdevices.ReasonAddressLost, "address", addresses)
	case s.LacksSLAAC:
		return types.Loss{Reason: claimdevices.ReasonAddressLost,
			Message: problem.Sprintf("interface %s has lost its IPv6 address, because no router renews it", s.name).
				Fix("check that a router sends advertisements on this network")}
	case len(routes) > 0:
		return lost(claimdevices.ReasonRouteLost, "route to", routes)
	}
	return types.Loss{}
}

// restoreDropped adds what a link lacks after it was down, except for what the pod had removed before.
func restoreDropped(m *links.Mover, p types.Prepared, s shortfall, removed sets.Set[string]) error {
	if !s.KeepsIPv4 {
		return nil
	}
	return m.WithLink(p.Attachment, func(host, pod *nic.Place, link netlink.Link) error {
		return m.Router().RestoreShortfall(host, pod, link, p, s.Shortfall, removed)
	})
}
