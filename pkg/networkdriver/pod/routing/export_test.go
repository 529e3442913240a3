// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import "github.com/cilium/networkdriver/pkg/nic"

// The tests that attach a link are in package routing_test, because package links imports this one. They use these
// names to read and to forge what this package writes to the kernel.

const (
	FirstTable      = firstTable
	FirstKeptTable  = firstKeptTable
	FirstLeaseTable = firstLeaseTable
	FirstReplyTable = firstReplyTable
	PreferredTable  = preferredTable
	PrimaryTable    = primaryTable
	GatewayGroup    = gatewayGroup
	NodeProtocol    = nodeProtocol
	ReplyProtocol   = replyProtocol
	RulePriority    = rulePriority
	MaxGatewayRules = maxGatewayRules
	MaxLinks        = maxLinks
	MaxOwnRules     = maxOwnRules
	MaxRouters      = maxRouters
	SourceStage     = sourceStage
	ReplyStage      = replyStage
	SkipStage       = skipStage
	ExemptStage     = exemptStage
	ClusterStage    = clusterStage
)

var (
	DerivedStages = derivedStages
	AppendRule    = appendRule
	NewRule       = newRule
	OwnRules      = ownRules
	IsDefault     = isDefault
)

func (r ownRule) Stage() stage { return r.stage }

// KeepPrimaryInSteps is [Router.KeepPrimary], and calls check before it removes each outdated rule.
func (rt *Router) KeepPrimaryInSteps(host, pod *nic.Place, kind string, index int, check func()) error {
	u, err := rt.planPrimary(host, pod, kind, index)
	if err != nil {
		return err
	}
	if err := rt.applyUpdate(pod, update{routes: u.routes, missing: u.missing}); err != nil {
		return err
	}
	for _, rule := range u.stale {
		check()
		if err := deleteRule(pod, rule); err != nil {
			return err
		}
	}
	return nil
}
