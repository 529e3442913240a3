// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package serving

import (
	"cmp"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/objects/poolfilter"
	"github.com/cilium/networkdriver/internal/objects/problem"
)

// VLANProblems are the problems of a node that concern only some VLANs.
type VLANProblems []v2alpha1.Problem

// VLANsOf returns what the agent reports about the VLANs on the parents that matter.
func VLANsOf(config *nodeConfig, matters func(poolfilter.Port) bool) (found VLANProblems) {
	for _, p := range config.Status.Problems {
		if len(p.VLANs) > 0 && matters(poolfilter.Port{Manager: p.Manager, NIC: p.Interface}) {
			found = append(found, p)
		}
	}
	return found
}

// Judge judges a VLAN, which is 0 for untagged frames. A node still serves if its agent only guesses or warns, and the
// verdict then has a Warning.
func (problems VLANProblems) Judge(vlan int32) (v Verdict) {
	for _, p := range problems {
		switch {
		case !slices.ContainsFunc(p.VLANs, func(r v2alpha1.VLANRange) bool { return r.From <= vlan && vlan <= r.To }):
		case p.Reason == problem.ReasonVLANFiltered, p.Reason == problem.ReasonVLANLimit:
			return Verdict{State: Failed, Cause: VLANBlocked, Detail: p.Message}
		default:
			v.Warning = cmp.Or(v.Warning, p.Message)
		}
	}
	return v
}
