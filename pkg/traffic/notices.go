// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package traffic

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
)

// ReasonGatewaySilent is the reason of the condition FramesDropped for a pod whose packets find no gateway.
const ReasonGatewaySilent = "GatewaySilent"

// Notices are what the condition FramesDropped says besides the drops of forged frames. They begin its message, from
// which a restarted agent reads them, so their wording is a stored format.
type Notices struct {
	// SilentGateway has not answered ARP or neighbor discovery.
	SilentGateway netip.Addr
	// Egress and Ingress count the packets that the bandwidth limits have dropped.
	Egress, Ingress uint64
}

const (
	silentGateway = "gateway %s does not answer the pod; the router may be down, or the pod's VLAN may not reach it"
	limitDrops    = "the limit bandwidth.%s has dropped %d of the pod's packets"
	// afterNotice separates a notice from the rest of the message.
	afterNotice = ". Also, "
)

// Reason returns the condition's reason for the first notice, or "".
func (n Notices) Reason() string {
	switch {
	case n.SilentGateway.IsValid():
		return ReasonGatewaySilent
	case n.Egress > 0:
		return BandwidthEgress.String()
	case n.Ingress > 0:
		return BandwidthIngress.String()
	}
	return ""
}

// String returns the notices as a message.
func (n Notices) String() string { return n.Before("") }

// Before returns a message with the notices, followed by the rest.
func (n Notices) Before(rest string) string {
	prepend := func(format string, args ...any) {
		if rest != "" {
			rest = afterNotice + rest
		}
		rest = fmt.Sprintf(format, args...) + rest
	}
	if n.Ingress > 0 {
		prepend(limitDrops, "ingress", n.Ingress)
	}
	if n.Egress > 0 {
		prepend(limitDrops, "egress", n.Egress)
	}
	if n.SilentGateway.IsValid() {
		prepend(silentGateway, n.SilentGateway)
	}
	return rest
}

var noticesPattern = func() *regexp.Regexp {
	optional := func(notice string) string { return "(?:" + notice + "(?:" + regexp.QuoteMeta(afterNotice) + "|$))?" }
	limit := func(direction string) string {
		return optional(`the limit bandwidth\.` + direction + ` has dropped (\d+) of the pod's packets`)
	}
	return regexp.MustCompile("^" + optional(fmt.Sprintf(silentGateway, "([0-9a-f.:]+)")) + limit("egress") +
		limit("ingress"))
}()

// CutNotices reverses [Notices.Before].
func CutNotices(message string) (n Notices, rest string) {
	found := noticesPattern.FindStringSubmatch(message)
	// A missing or invalid value stays zero.
	n.SilentGateway, _ = netip.ParseAddr(found[1])
	n.Egress, _ = strconv.ParseUint(found[2], 10, 64)
	n.Ingress, _ = strconv.ParseUint(found[3], 10, 64)
	return n, message[len(found[0]):]
}
