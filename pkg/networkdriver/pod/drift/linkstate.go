// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drift

import (
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic"
)

// linkState shows whether a link is down, and hints at whether it has been down. The kernel does not count how
// often a link was set down.
type linkState struct {
	link                   linkInNamespace
	up, running, hasMaster bool
	// stamp is when IPv6 last started or stopped on the link. It advances even if IPv6 is turned off there.
	stamp         uint32
	carrierLosses uint32
}

// seemsCycledSince guesses whether the link was set down and up again, for when events may have been lost. Some changes
// of IPv6's settings look the same, and it notices nothing on a node without IPv6.
func (s linkState) seemsCycledSince(earlier linkState) bool {
	// The first carrier advances the stamp too. So a link that was not running before must also have lost its carrier,
	// as it does when it is set down.
	return s.stamp != earlier.stamp && (earlier.running || s.carrierLosses != earlier.carrierLosses)
}

// readLinkState does not enter the pod. It gives the pod's namespace an ID, so that the namespace sends events.
func readLinkState(host *nic.Place, pod *netnamespace.Namespace, index int) (s linkState, _ error) {
	namespace, err := host.NamespaceID(pod)
	if err != nil {
		return s, err
	}
	message, err := host.LinkMessage(namespace, index)
	if err != nil {
		return s, fmt.Errorf("read link %d of a pod: %w", index, err)
	}
	flags := nl.DeserializeIfInfomsg(message).Flags
	attributes := message[unix.SizeofIfInfomsg:]
	s.link = linkInNamespace{namespace, index}
	s.up = flags&unix.IFF_UP != 0
	s.running = flags&unix.IFF_RUNNING != 0
	s.hasMaster = rtlink.Nested(attributes, unix.IFLA_MASTER) != nil
	if count := rtlink.Nested(attributes, unix.IFLA_CARRIER_DOWN_COUNT); len(count) >= 4 {
		s.carrierLosses = nl.NativeEndian().Uint32(count)
	}
	if info := rtlink.Nested(attributes, unix.IFLA_AF_SPEC, unix.AF_INET6, unix.IFLA_INET6_CACHEINFO); len(info) >= 8 {
		s.stamp = nl.NativeEndian().Uint32(info[4:]) // tstamp of struct ifla_cacheinfo
	}
	return s, nil
}
