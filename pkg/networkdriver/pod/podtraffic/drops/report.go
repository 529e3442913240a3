// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drops

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// maxDescribed keeps a message and its fixes within the limit of a condition.
const maxDescribed = 3

// condition is what an interface's claim says.
type condition struct {
	report  report
	notices traffic.Notices
	// silent is the result of the last scan, which the notices may not have yet.
	silent netip.Addr
}

// describe prefers the reason of a silent gateway, so that a tenant's forged frames do not hide a dead router.
func (c condition) describe() (reason, message string) {
	message = c.notices.Before(c.report.message)
	if c.notices.SilentGateway.IsValid() {
		return traffic.ReasonGatewaySilent, message
	}
	if reported := c.report.reason.String(); reported != "" {
		return reported, message
	}
	return c.notices.Reason(), message
}

// report describes forged frames. It has addresses that the pod itself has sent from, and no names.
type report struct {
	// causes are sorted. reason is the one with the most packets.
	causes  []traffic.Cause
	reason  traffic.Cause
	message string
}

func reportOf(episodes map[traffic.Cause]episode, examples []traffic.Example) report {
	if len(episodes) == 0 {
		return report{}
	}
	causes := slices.Sorted(maps.Keys(episodes))
	ranked := slices.SortedStableFunc(slices.Values(causes), func(a, b traffic.Cause) int {
		return cmp.Compare(episodes[b].packets, episodes[a].packets)
	})
	var messages []string
	for _, cause := range ranked[:min(len(ranked), maxDescribed)] {
		messages = append(messages, describe(cause, episodes[cause].packets, examples))
	}
	return report{causes, ranked[0], problem.Join(messages)}
}

func describe(cause traffic.Cause, packets uint64, examples []traffic.Example) string {
	source := ""
	hasOthers := len(examples) >= firewall.MaxExamples
	for _, e := range examples {
		if e.Cause == cause {
			hasOthers = hasOthers || source != "" && source != e.Source
			source = e.Source
		}
	}
	noun := "packets"
	verb := "were"
	from := ""
	if packets == 1 {
		noun = "packet"
		verb = "was"
	}
	switch {
	case source != "" && hasOthers && packets > 1:
		from = ", for example from " + source + ","
	case source != "":
		from = " from " + source
	case cause == traffic.ForeignMAC || cause == traffic.ForeignSource: // The cause refers to the address.
		from = " from another address"
	}
	what := fmt.Sprintf("%d %s%s %s dropped", packets, noun, from, verb)
	return problem.Sprintf("%s, because %s", what, cause.Why()).Fix("%s", cause.Fix())
}
