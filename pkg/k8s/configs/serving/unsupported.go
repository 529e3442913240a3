// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

import (
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Unsupported has a verdict for each setting that a node cannot apply, whatever the device is.
type Unsupported struct {
	EgressLimit, IngressLimit Verdict
	DefaultRoute              Verdict
}

// UnsupportedOn returns what the agent and the operator report against such settings.
func UnsupportedOn(config *nodeConfig) (u Unsupported) {
	for _, p := range config.Status.Problems {
		switch p.Reason {
		case problem.ReasonNoEgressLimit:
			u.EgressLimit = Verdict{State: Failed, Cause: Misfit, Detail: p.Message}
		case problem.ReasonNoIngressLimit:
			u.IngressLimit = Verdict{State: Failed, Cause: Misfit, Detail: p.Message}
		}
	}
	u.DefaultRoute = defaultRoute(config)
	return u
}

// defaultRoute needs the cluster's ranges, from the agent's clusterCIDRs or from the operator.
func defaultRoute(config *nodeConfig) Verdict {
	if routing := config.Status.Routing; routing != nil && routing.HasClusterCIDRs {
		return Verdict{}
	}
	switch list := clusterranges.Parse(config.Annotations); {
	case list == nil:
		return Verdict{State: Waiting, Cause: Unreported, Subject: "the operator has not found the cluster's ranges yet"}
	case !list.Complete:
		return Verdict{State: Failed, Cause: Misfit, Detail: list.Gap.Refusal()}
	}
	return Verdict{}
}

// Judge returns the verdict for a network.
func (u Unsupported) Judge(spec *networkSpec) Verdict {
	switch egress, ingress := spec.Bandwidth.Rates(); {
	case egress != 0 && u.EgressLimit.State != Serves:
		return u.EgressLimit
	case ingress != 0 && u.IngressLimit.State != Serves:
		return u.IngressLimit
	case spec.MovesDefaultRoute():
		return u.DefaultRoute
	}
	return Verdict{}
}
