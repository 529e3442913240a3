// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package serving

import "github.com/cilium/networkdriver/pkg/problem"

// Limits says for each direction why a node cannot limit bandwidth, or has "".
type Limits struct{ Egress, Ingress string }

// LimitsOf returns what the agent reports against bandwidth limits.
func LimitsOf(config *nodeConfig) (l Limits) {
	for _, p := range config.Status.Problems {
		switch p.Reason {
		case problem.ReasonNoEgressLimit:
			l.Egress = p.Message
		case problem.ReasonNoIngressLimit:
			l.Ingress = p.Message
		}
	}
	return l
}

// Judge returns the verdict for a network.
func (l Limits) Judge(spec *networkSpec) Verdict {
	switch egress, ingress := spec.Bandwidth.Rates(); {
	case egress != 0 && l.Egress != "":
		return Verdict{State: Failed, Cause: Misfit, Detail: l.Egress}
	case ingress != 0 && l.Ingress != "":
		return Verdict{State: Failed, Cause: Misfit, Detail: l.Ingress}
	}
	return Verdict{}
}
