// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"context"
	"errors"
	"iter"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// Upper is a link that sends and receives frames through another link, and is deleted with it.
type Upper struct {
	netlink.Link
	// NetNS is the path of the link's network namespace, or "" if that is the namespace of the lower link.
	NetNS string
}

// Uppers yields the links on top of the link with the index: first those in this namespace, and then those in the other
// namespaces, which it has to enter. An error ends the sequence. Uppers skips a namespace whose links cannot be listed,
// because a pod can cause that.
func (p *Place) Uppers(ctx context.Context, lower int, namespaces netnamespace.Search) iter.Seq2[Upper, error] {
	return func(yield func(Upper, error) bool) {
		links, err := p.List()
		if err != nil {
			yield(Upper{}, err)
			return
		}
		for _, link := range links {
			if IsOn(link, lower) && !yield(Upper{Link: link}, nil) {
				return
			}
		}
		for ns, err := range namespaces(ctx, p.NS.ID) {
			if err == nil {
				links, err = p.stackedIn(ns)
			}
			if errors.Is(err, errUnlisted) {
				continue
			} else if err != nil {
				yield(Upper{}, err)
				return
			}
			for _, link := range links {
				if link.Attrs().ParentIndex == lower && !yield(Upper{link, ns.Path}, nil) {
					return
				}
			}
		}
		if err := ctx.Err(); err != nil {
			yield(Upper{}, err)
		}
	}
}

// IsOn reports whether the link is on top of the link that has the given index in the same namespace.
func IsOn(link netlink.Link, lower int) bool {
	index := link.Attrs().ParentIndex
	switch link := link.(type) {
	case *netlink.Veth: // a veth's parent index refers to its peer
		return false
	case *netlink.Vxlan:
		index = link.VtepDevIndex
	}
	return index == lower && link.Attrs().NetNsID < 0
}
