// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drift

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// eventQueueSize limits the kernel's memory for unread events. The kernel doubles it, which is enough for some
// thousands.
const eventQueueSize = 2 << 20

// ownNamespace stands for the socket's namespace, in place of an ID.
const ownNamespace = -1

// event is one change.
type event struct {
	// Namespace is the ID of the namespace that has changed or was deleted. It is negative for the socket's own
	// namespace, unless that has an ID for itself.
	Namespace int
	// IsAddress is true for a change of an address.
	IsAddress bool
	// WentDown is the index of a link that was set down, or 0.
	WentDown int
}

// eventSocket receives the changes of links, addresses, routes and rules in all network namespaces. A namespace sends
// them only once the socket's namespace has an ID for it. The socket keeps no other namespace alive.
//
// The kernel queues the events until they are read, so an event wakes nobody. The socket is not safe for concurrent
// use.
type eventSocket struct {
	fd int
	// The start of a message is enough, and the kernel drops the rest.
	message, control [64]byte
}

// openEventSocket subscribes in the calling thread's namespace. The error wraps EPERM without the capability
// NET_BROADCAST.
func openEventSocket() (*eventSocket, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open an rtnetlink socket: %w", err)
	}
	err = unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
	set := func(level, option, value int) {
		if err == nil {
			err = unix.SetsockoptInt(fd, level, option, value)
		}
	}
	set(unix.SOL_NETLINK, unix.NETLINK_LISTEN_ALL_NSID, 1)
	// In a user namespace, the queue cannot exceed net.core.rmem_max. A shorter one only loses events sooner.
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, eventQueueSize) != nil {
		set(unix.SOL_SOCKET, unix.SO_RCVBUF, eventQueueSize)
	}
	for _, group := range []int{
		unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV4_ROUTE,
		unix.RTNLGRP_IPV6_ROUTE, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE,
		unix.RTNLGRP_NEXTHOP, // The routes of a deleted next hop vanish without an event.
		unix.RTNLGRP_NSID,    // A deleted namespace loses its ID before its links, which therefore send nothing.
	} {
		set(unix.SOL_NETLINK, unix.NETLINK_ADD_MEMBERSHIP, group)
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("subscribe to the events of all network namespaces: %w", err)
	}
	return &eventSocket{fd: fd}, nil
}

// Close drops the unread events.
func (s *eventSocket) Close() { _ = unix.Close(s.fd) }

// Next returns the oldest unread event, if there is one. After an error, events are lost.
func (s *eventSocket) Next() (_ event, found bool, _ error) {
	size, controlSize, _, _, err := unix.Recvmsg(s.fd, s.message[:], s.control[:], 0)
	if errors.Is(err, unix.EAGAIN) {
		return event{}, false, nil
	}
	if err != nil {
		return event{}, false, fmt.Errorf("read the events of network namespaces: %w", err)
	}
	e := event{Namespace: ownNamespace}
	if controlSize >= unix.CmsgLen(4) { // The socket has asked for no other control message.
		e.Namespace = signed(s.control[unix.CmsgLen(0):])
	}
	body := s.message[unix.SizeofNlMsghdr:max(size, unix.SizeofNlMsghdr)]
	switch binary.NativeEndian.Uint16(s.message[4:]) { // the type in struct nlmsghdr
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		e.IsAddress = true
	case unix.RTM_NEWLINK:
		e.WentDown = wentDown(body)
	case unix.RTM_DELNSID:
		for kind, value := range rtlink.Walk(body[min(len(body), unix.NLMSG_ALIGNTO):]) {
			// Another namespace's IDs are not those of this socket, but a surplus event does no harm.
			if kind == unix.NETNSA_NSID && len(value) >= 4 {
				e.Namespace = signed(value)
			}
		}
	}
	return e, true, nil
}

func signed(b []byte) int { return int(int32(binary.NativeEndian.Uint32(b))) }

// wentDown decodes a struct ifinfomsg. A link that is new in its namespace reports all flags as changed.
func wentDown(info []byte) (index int) {
	if len(info) < unix.SizeofIfInfomsg {
		return 0
	}
	flags, changed := binary.NativeEndian.Uint32(info[8:]), binary.NativeEndian.Uint32(info[12:])
	if flags&unix.IFF_UP != 0 || changed&unix.IFF_UP == 0 || changed == math.MaxUint32 {
		return 0
	}
	return signed(info[4:])
}
