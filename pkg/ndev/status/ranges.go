// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package status

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Ranges are those that the operator has found, and that stay on eth0. A kind that is unknown has none.
type Ranges struct {
	Pods     []netip.Prefix `json:"pods,omitempty"`
	Services []netip.Prefix `json:"services,omitempty"`
	Nodes    []netip.Prefix `json:"nodes,omitempty"`
	// HasClusterCIDRs is true if the Helm value clusterCIDRs adds to them.
	HasClusterCIDRs bool `json:"hasClusterCIDRs,omitempty"`
	// Gap says why the operator may have missed ranges.
	Gap clusterranges.Gap `json:"gap,omitempty"`
}

// rangesIn reads the list of one node, because all have the same ranges. It returns nil if none has a list.
func rangesIn(configs nodeConfigs) *Ranges {
	for _, node := range slices.Sorted(maps.Keys(configs)) {
		if list := clusterranges.Parse(configs[node].Annotations); list != nil {
			routing := configs[node].Status.Routing
			return &Ranges{list.Pods, list.Services, list.Nodes, routing != nil && routing.HasClusterCIDRs, list.Gap}
		}
	}
	return nil
}

// String returns the first ranges of each kind. r may be nil.
func (r *Ranges) String() string {
	if r == nil {
		return "no node has a list from the operator yet"
	}
	parts := []string{"pods " + someOf(r.Pods), "Services " + someOf(r.Services), "nodes " + someOf(r.Nodes)}
	if r.HasClusterCIDRs {
		parts = append(parts, "and clusterCIDRs")
	} else if r.Gap != "" && len(r.Pods) > 0 {
		parts = append(parts, "incomplete, because "+r.Gap.Cause())
	}
	return strings.Join(parts, "; ")
}

func someOf(ranges []netip.Prefix) string {
	if len(ranges) == 0 {
		return "unknown"
	}
	var texts []string
	for _, r := range ranges {
		texts = append(texts, r.String())
	}
	return advice.Some(texts)
}
