// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cdi

import (
	"slices"
	"strings"

	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
)

// MergedVariables returns the address variables that several of a container's CDI devices set, each with all addresses.
// The scheduler can serve one limit with several requests, as it does for an init container that reuses the devices of
// two other containers. The runtime keeps only the value of the last CDI device.
func (f *Files) MergedVariables(cdiDevices []string) map[string]string {
	if len(cdiDevices) < 2 {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	addresses := map[string][]string{}
	devices := map[string]int{}
	ids := slices.Clone(cdiDevices)
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		_, name, _ := strings.Cut(id, "=")
		claim, request, _ := strings.Cut(name, "_")
		gate := f.open[kubetypes.UID(claim)]
		variable := ""
		if gate == nil || id != ID(f.Driver, kubetypes.UID(claim), request) {
			continue
		}
		for _, e := range gate.exposed {
			if resourceclaim.BaseRequestRef(e.Request) == request {
				variable = addressVariable(e.PodClaim, request)
				addresses[variable] = append(addresses[variable], e.Address)
			}
		}
		devices[variable]++
	}
	merged := map[string]string{}
	for variable, all := range addresses {
		if devices[variable] > 1 {
			merged[variable] = strings.Join(all, ",")
		}
	}
	return merged
}
