// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"fmt"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// hostLinks keeps the host's interfaces, of which there is one for each pod, until the next link event. The list can
// miss a change of the last moment, so only the periodic scan may use it.
type hostLinks struct {
	mu sync.Mutex // guards the fields below
	// isFollowed is true while events arrive, and events counts them.
	isFollowed bool
	events     uint64
	links      []netlink.Link
}

// outdate drops the list, and records whether the next change will cause another call.
func (c *hostLinks) outdate(isFollowed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isFollowed = isFollowed
	c.links = nil
	c.events++
}

// list returns all interfaces. It rereads those that are down, because some of their changes cause no event.
func (c *hostLinks) list(h *rtlink.Conn) ([]netlink.Link, error) {
	c.mu.Lock()
	links := slices.Clone(c.links)
	events := c.events
	c.mu.Unlock()
	for i, l := range links {
		if !isUp(l.Attrs()) {
			links[i], _ = h.ByIndex(l.Attrs().Index)
			if links[i] == nil {
				links = nil
				break
			}
		}
	}
	if links != nil {
		return links, nil
	}
	links, err := h.List()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isFollowed && c.events == events {
		c.links = slices.Clone(links)
	}
	return links, err
}

// linksOfKind lets the kernel skip the other interfaces, so that a pod's start does not read one for each pod. A kernel
// that does not know the kind returns them all.
func linksOfKind(h *rtlink.Conn, kind string) ([]netlink.Link, error) {
	filter := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	filter.AddRtAttr(unix.IFLA_INFO_KIND, nl.ZeroTerminated(kind))
	links, err := rtlink.Dump(h, unix.RTM_GETLINK, unix.RTM_NEWLINK, func(message []byte) ([]netlink.Link, error) {
		link, err := netlink.LinkDeserialize(nil, message)
		return []netlink.Link{link}, err
	}, nl.NewIfInfomsg(unix.AF_UNSPEC), filter)
	if err != nil {
		return nil, fmt.Errorf("list the host's %s interfaces: %w", kind, err)
	}
	return links, nil
}
