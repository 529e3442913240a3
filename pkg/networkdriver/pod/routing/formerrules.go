// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Up to release 0.6.0, the rules had these protocols, and a priority for each stage. Running pods still have them.
const formerProtocol, formerReplyProtocol = 78, 79

// formerStages maps those priorities to stages. A rule of another priority is derived again, or is part of a jump.
var formerStages = map[int]stage{
	1000: sourceStage, 1001: boundStage, 1050: exemptStage, 1051: exemptStage, 1060: keptStage, 1100: exceptionStage,
	1101: preferredStage, 1200: primaryStage, 1201: primaryStage, rulePriority: lastStage,
}

// formerPriorities has the stages that get new rules when an address changes.
var formerPriorities = map[stage]int{sourceStage: 1000, boundStage: 1001, exemptStage: 1050, keptStage: 1060}

// Each leased address of leaseStage jumps from the first of these priorities to the second, over the preferred routes.
const formerLeasePriority, formerResumePriority = 1099, 1202

// keepFormerRules takes the early rules of release 0.6.0 out of a change. They precede the rules of a VPN, which would
// take their traffic if they moved. The rules for a new address of such a pod join them.
func keepFormerRules(present []ownRule, wanted []*netlink.Rule) ([]ownRule, []*netlink.Rule) {
	stays := func(r ownRule) bool { return r.Priority < rulePriority && r.Priority != formerPriorities[exemptStage] }
	early := slices.DeleteFunc(slices.Clone(present), func(r ownRule) bool { return !stays(r) })
	if len(keptRules(early)) == 0 {
		return present, wanted
	}
	exists := map[string]bool{}
	for _, r := range early {
		exists[ruleKey(r.Rule)] = true
	}
	for _, r := range keptRules(early) {
		exists[ruleKey(r)] = true
	}
	var placed []*netlink.Rule
	place := func(r netlink.Rule, priority int) {
		r.Priority = priority
		r.Protocol = formerProtocol
		if !exists[ruleKey(&r)] {
			placed = append(placed, &r)
		}
	}
	for _, r := range wanted {
		switch s := stage(r.Protocol); {
		case exists[ruleKey(r)]:
		case formerPriorities[s] != 0:
			place(*r, formerPriorities[s])
		case s == leaseStage:
			jump := *newRule(r.Family, s, unix.RT_TABLE_UNSPEC)
			jump.Src = r.Src
			place(jump, formerResumePriority)
			jump.Goto = formerResumePriority
			place(jump, formerLeasePriority)
			fallthrough
		default:
			placed = append(placed, r)
		}
	}
	return slices.DeleteFunc(slices.Clone(present), stays), placed
}
