// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"fmt"
	"strings"
)

// This file tells the administrator what a network lets one tenant do to another, at the moment when that begins.

// tenantsOf describes the namespaces that may join a network, and reports whether they can be several.
func tenantsOf(spec *networkSpec) (text string, several bool) {
	switch names, all := namespacesOf(spec); {
	case all:
		return "all namespaces", true
	case len(names) == 0:
		return "the namespaces that the network selects", true
	case len(names) == 1:
		return "the namespace " + names[0], false
	default:
		return "the namespaces " + strings.Join(names, ", "), true
	}
}

func macWarning(network string, spec *networkSpec) []string {
	if !spec.AllowChosenMAC {
		return nil
	}
	tenants, _ := tenantsOf(spec)
	return []string{fmt.Sprintf("Pods in %s may choose any MAC address, and so take the frames of the router or of "+
		"another host. To turn that off, run: kubectl ndev set %s --allow-mac=false", tenants, network)}
}

func staticRanges(spec *networkSpec) (texts []string) {
	for _, subnet := range spec.Subnets {
		for _, r := range subnet.StaticRanges {
			texts = append(texts, r.From+"-"+r.To)
		}
	}
	return texts
}

func staticWarning(network string, spec *networkSpec) []string {
	tenants, several := tenantsOf(spec)
	ranges := staticRanges(spec)
	if !several || len(ranges) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("Any pod in %s can take a fixed address of %s while the pod that should have it is "+
		"absent. To prevent that, give each namespace its own network, or run: kubectl ndev set %s --static-range=",
		tenants, strings.Join(ranges, ", "), network)}
}

// allWarnings adds what a new network allows.
func (p *plan) allWarnings() []string {
	if !p.isNew {
		return p.warnings
	}
	warnings := append(macWarning(p.Name, &p.spec), staticWarning(p.Name, &p.spec)...)
	if tenants, _ := tenantsOf(&p.spec); !p.selector.Empty() {
		warnings = append(warnings, fmt.Sprintf("--selector limits only the network's class. With another class, pods in "+
			"%s can also join on any other node that has the pool %s. To prevent that, choose a --pool that only the "+
			"selected nodes have.", tenants, strings.Join(p.pools, " or ")))
	}
	if p.DPDK || p.RDMA {
		warnings = append(warnings, fmt.Sprintf("The class serves every tenant of the pool %s: pods on any of its networks "+
			"can use it for direct access to a device. To prevent that, choose a --pool that only this network has.",
			strings.Join(p.pools, " or ")))
	}
	return append(warnings, p.warnings...)
}
