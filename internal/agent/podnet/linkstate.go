// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/rtlink"
)

// podReader reads the links and addresses of a pod through a strict socket on the host, which is cheaper than
// entering the pod's network namespace.
type podReader struct {
	strict *rtlink.Conn
	// namespace is the host's ID of that namespace.
	namespace int
}

// linkState shows whether a link is down, or has been down. The kernel has no counter for that, and the host gets no
// events from pods.
type linkState struct {
	up, running, hasMaster bool
	// stamp is when IPv6 last started or stopped on the link. It advances even if IPv6 is turned off there.
	stamp         uint32
	carrierLosses uint32
}

// wasDownSince reports whether the link has been set down since the earlier state.
func (s linkState) wasDownSince(earlier linkState) bool {
	// The first carrier advances the stamp too. A link that has to wait for one loses it when it is set down.
	return !earlier.up || s.stamp != earlier.stamp && (earlier.running || s.carrierLosses != earlier.carrierLosses)
}

func (r podReader) link(index int) (s linkState, _ error) {
	message, err := r.strict.LinkMessage(r.namespace, index)
	if err != nil {
		return s, fmt.Errorf("read link %d of a pod: %w", index, err)
	}
	flags, attributes := nl.DeserializeIfInfomsg(message).Flags, message[unix.SizeofIfInfomsg:]
	s.up, s.running = flags&unix.IFF_UP != 0, flags&unix.IFF_RUNNING != 0
	s.hasMaster = nested(attributes, unix.IFLA_MASTER) != nil
	if count := nested(attributes, unix.IFLA_CARRIER_DOWN_COUNT); len(count) >= 4 {
		s.carrierLosses = nl.NativeEndian().Uint32(count)
	}
	if info := nested(attributes, unix.IFLA_AF_SPEC, unix.AF_INET6, unix.IFLA_INET6_CACHEINFO); len(info) >= 8 {
		s.stamp = nl.NativeEndian().Uint32(info[4:]) // tstamp of struct ifla_cacheinfo
	}
	return s, nil
}

// linksByAddress returns the indexes of the links that have each of the pod's addresses.
func (r podReader) linksByAddress() (map[netip.Addr][]int, error) {
	links := map[netip.Addr][]int{}
	_, err := rtlink.Dump(r.strict, unix.RTM_GETADDR, unix.RTM_NEWADDR, func(message []byte) ([]struct{}, error) {
		attributes := message[unix.SizeofIfAddrmsg:]
		addr, hasLocal := netip.AddrFromSlice(nested(attributes, unix.IFA_LOCAL))
		if !hasLocal {
			addr, _ = netip.AddrFromSlice(nested(attributes, unix.IFA_ADDRESS))
		}
		links[addr] = append(links[addr], int(nl.DeserializeIfAddrmsg(message).Index))
		return nil, nil
	}, nl.NewIfAddrmsg(unix.AF_UNSPEC), nl.NewRtAttr(unix.IFA_TARGET_NETNSID, nl.Uint32Attr(uint32(r.namespace))))
	return links, err
}

// nested returns the value at a path of attribute types, or nil.
func nested(attributes []byte, path ...uint16) []byte {
	if len(path) == 0 {
		return attributes
	}
	for kind, value := range rtlink.Walk(attributes) {
		if kind == path[0] {
			return nested(value, path[1:]...)
		}
	}
	return nil
}
