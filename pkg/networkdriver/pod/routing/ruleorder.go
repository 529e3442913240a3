// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/nic"
)

// This file keeps a pod's rules in the order of their stages (rules.go). They all have one priority, so the kernel
// tries them in the order in which they were added. For example, a pod has a rule S of sourceStage and a rule P of
// preferredStage, and now also needs a rule K of keptStage, which belongs between them:
//
//  1. changeRules compares the present S, P with the wanted S, K, P. The first difference is at the second rule.
//  2. applyUpdate appends K and a second P. The pod has S, P, K, P, so a packet meets S and P at all times.
//  3. applyUpdate deletes the first P, which leaves S, K, P.

// ownRule is a rule that this package has added to a pod. Its stage is 0 if the rule is obsolete.
type ownRule struct {
	*netlink.Rule
	stage stage
}

// maxOwnRules is more rules than this package gives a pod. A pod can forge any number, and the kernel walks them all
// for each change, so the agent does not update a longer list.
const maxOwnRules = 4 * maxGatewayRules

func isOwnRule(protocol uint8, priority int) bool {
	return protocol == formerProtocol || protocol == formerReplyProtocol ||
		(stage(protocol) >= lengthStage && stage(protocol) <= clusterStage && priority == rulePriority)
}

// listOwnRules is [ownRules] for a pod.
func listOwnRules(pod *nic.Place, family int) ([]ownRule, error) {
	rules, err := pod.SomeRules(family, maxOwnRules+1, isOwnRule)
	return ownRules(rules), err
}

// ownRules returns this package's rules, in the kernel's order. It stops after one more than maxOwnRules.
func ownRules(all []netlink.Rule) (own []ownRule) {
	jumps := map[string]bool{}
	for _, r := range all {
		s := stage(r.Protocol)
		switch {
		case r.Protocol == formerReplyProtocol:
			s = 0
		case r.Protocol == formerProtocol:
			from := r.Src.String()
			jumps[from] = jumps[from] || r.Priority == formerLeasePriority
			// Release 0.5.0 had an exception for each address of eth0, which skipStage replaces.
			s = formerStages[r.Priority]
			if r.Src != nil && (s == exceptionStage || s == primaryStage) {
				s = 0
			} else if s == lastStage && jumps[from] {
				s = leaseStage
			}
		case !isOwnRule(r.Protocol, r.Priority):
			continue
		}
		own = append(own, ownRule{&r, s})
		if len(own) > maxOwnRules {
			break
		}
	}
	return own
}

// keptRules returns the rules in their current form, except those of the given stages.
func keptRules(own []ownRule, except ...stage) (kept []*netlink.Rule) {
	for _, r := range own {
		if r.stage != 0 && r.Table != unix.RT_TABLE_UNSPEC && !slices.Contains(except, r.stage) {
			rule := *r.Rule
			rule.Priority = rulePriority
			rule.Protocol = uint8(r.stage)
			kept = append(kept, &rule)
		}
	}
	return kept
}

func ruleKey(r *netlink.Rule) string {
	return fmt.Sprintln(r.Family, r.Priority, r.Protocol, r.Invert, r.Src, r.Dst, r.IifName, r.OifName, r.Table, r.Goto,
		r.SuppressPrefixlen, r.SuppressIfgroup)
}

// changeRules plans the change from the present to the wanted rules of a family. The kernel cannot insert a rule among
// those of its priority, so all rules from the first difference on are appended again. Their earlier copies are then
// deleted from last to first, so that a packet meets a complete sequence at each moment.
func (u *update) changeRules(family int, present []ownRule, wanted []*netlink.Rule) {
	present = slices.DeleteFunc(slices.Clone(present), func(r ownRule) bool { return r.Family != family })
	wanted = distinctRules(wanted, family)
	slices.SortStableFunc(wanted, func(a, b *netlink.Rule) int {
		return cmp.Or(a.Priority-b.Priority, stage(a.Protocol).position()-stage(b.Protocol).position())
	})
	for len(present) > 0 && len(wanted) > 0 && ruleKey(present[0].Rule) == ruleKey(wanted[0]) {
		present = present[1:]
		wanted = wanted[1:]
	}
	u.missing = append(u.missing, wanted...)
	var targets []*netlink.Rule // A jump of release 0.6.0 works only while the rule that it leads to exists.
	for _, r := range slices.Backward(present) {
		if r.Table == unix.RT_TABLE_UNSPEC && r.Goto < 0 {
			targets = append(targets, r.Rule)
		} else {
			u.stale = append(u.stale, r.Rule)
		}
	}
	u.stale = append(u.stale, targets...)
}

// distinctRules returns the first copy of each rule of the family.
func distinctRules(rules []*netlink.Rule, family int) (distinct []*netlink.Rule) {
	seen := map[string]bool{}
	for _, r := range rules {
		if key := ruleKey(r); r.Family == family && !seen[key] {
			seen[key] = true
			distinct = append(distinct, r)
		}
	}
	return distinct
}

// appendRule adds a rule even if the pod has the same one. The netlink library cannot do that.
func appendRule(pod *nic.Place, r *netlink.Rule) error {
	return pod.Request(unix.RTM_NEWRULE, unix.NLM_F_CREATE, encodeRule(r)...)
}

// deleteRule deletes the first such rule, if there is one. The netlink library omits the suppressors of a rule whose
// table is above 255, so the kernel could delete another one.
func deleteRule(pod *nic.Place, r *netlink.Rule) error {
	if err := pod.Request(unix.RTM_DELRULE, 0, encodeRule(r)...); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

func encodeRule(r *netlink.Rule) []nl.NetlinkRequestData {
	header := &nl.RtMsg{RtMsg: unix.RtMsg{Family: uint8(r.Family), Type: unix.FR_ACT_TO_TBL}}
	request := []nl.NetlinkRequestData{header, nl.NewRtAttr(unix.FRA_PROTOCOL, []byte{r.Protocol})}
	number := func(attribute, value int) {
		if value >= 0 {
			request = append(request, nl.NewRtAttr(attribute, nl.Uint32Attr(uint32(value))))
		}
	}
	prefix := func(attribute int, p *net.IPNet) (length uint8) {
		if p == nil {
			return 0
		}
		ones, bits := p.Mask.Size()
		request = append(request, nl.NewRtAttr(attribute, p.IP[len(p.IP)-bits/8:]))
		return uint8(ones)
	}
	number(unix.FRA_PRIORITY, r.Priority)
	number(unix.FRA_TABLE, r.Table)
	number(unix.FRA_SUPPRESS_PREFIXLEN, r.SuppressPrefixlen)
	number(unix.FRA_SUPPRESS_IFGROUP, r.SuppressIfgroup)
	number(unix.FRA_GOTO, r.Goto)
	header.Src_len, header.Dst_len = prefix(unix.FRA_SRC, r.Src), prefix(unix.FRA_DST, r.Dst)
	if r.Goto >= 0 {
		header.Type = unix.FR_ACT_GOTO
	} else if r.Table == unix.RT_TABLE_UNSPEC {
		header.Type = unix.FR_ACT_NOP
	}
	if r.Invert {
		header.Flags = unix.FIB_RULE_INVERT
	}
	if r.OifName != "" {
		request = append(request, nl.NewRtAttr(unix.FRA_OIFNAME, nl.ZeroTerminated(r.OifName)))
	}
	if r.IifName != "" {
		request = append(request, nl.NewRtAttr(unix.FRA_IIFNAME, nl.ZeroTerminated(r.IifName)))
	}
	return request
}
