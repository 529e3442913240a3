// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/problem"
)

// stackedKinds are the kinds of links that send and receive frames through a lower link. A veth peer is not one of
// them.
var stackedKinds = []string{"vlan", "macvlan", "macvtap", "ipvlan", "ipvtap", "macsec"}

// errUnlisted is the only search failure that a pod can cause, by changing its links while they are listed.
var errUnlisted = errors.New("cannot list the links of a network namespace")

// removeStacked deletes the links that the pod stacked on a link. They would otherwise stay in the pod's namespace for
// as long as anything holds that namespace, and keep sending and receiving through the NIC after it has a new user.
func (p *Place) removeStacked(index int) error {
	links, err := p.List()
	if err != nil {
		return err
	}
	for _, link := range links {
		attrs := link.Attrs()
		if attrs.ParentIndex != index || attrs.NetNsID >= 0 || !slices.Contains(stackedKinds, link.Type()) {
			continue
		}
		if err := p.Delete(attrs.Index); err != nil {
			return fmt.Errorf("delete link %q, which is stacked on the NIC in %s: %w", attrs.Name, p.NS.Path, err)
		}
		p.log.Info("Deleted a link that the pod had stacked on the NIC", "interface", attrs.Name, "kind", link.Type())
	}
	return nil
}

// CheckUnshared returns an error if a link in another namespace is stacked on lower, as CNI plugins do for pods. A pod
// that got the NIC could read that link's frames and disconnect it. CheckUnshared also fails if it cannot enter a
// namespace.
func (p *Place) CheckUnshared(ctx context.Context, lower netlink.Link, namespaces netnamespace.Search) error {
	shared, err := p.Shared(ctx, namespaces)
	if upper, found := shared[lower.Attrs().Index]; found {
		return problem.Errorf("its interface %s carries %s", lower.Attrs().Name, upper).
			Fix("delete that pod, or keep the interface out of the pool")
	}
	if errors.Is(err, errUnlisted) { // a pod that constantly changes its links must not block all NICs for other pods
		p.log.Warn("Cannot tell whether a network namespace has links on a NIC",
			"interface", lower.Attrs().Name, "error", err)
	} else if err != nil {
		return fmt.Errorf("cannot tell whether pods have links on its interface %s: %w", lower.Attrs().Name, err)
	}
	return nil
}

// Shared finds the links in this namespace that a link in another namespace is stacked on. It maps each index to a
// description of the stacked link. If there is an error, the result may be incomplete. The kernel shows a stacked link
// only in its own namespace, so Shared enters every namespace. That is too slow for the container runtime's hooks.
func (p *Place) Shared(ctx context.Context, namespaces netnamespace.Search) (map[int]string, error) {
	shared := map[int]string{}
	var unlisted error
	for ns, err := range namespaces(ctx, p.NS.ID) {
		var links []netlink.Link
		if err == nil {
			links, err = p.stackedIn(ns)
		}
		if errors.Is(err, errUnlisted) {
			unlisted = err
		} else if err != nil {
			return shared, err
		}
		for _, link := range links {
			shared[link.Attrs().ParentIndex] = fmt.Sprintf("the %s link %q of the network namespace %s",
				link.Type(), link.Attrs().Name, ns.Path)
		}
	}
	if err := ctx.Err(); err != nil {
		return shared, err
	}
	return shared, unlisted
}

// stackedIn returns the links in ns that are stacked on links in this namespace.
func (p *Place) stackedIn(ns *netnamespace.Namespace) ([]netlink.Link, error) {
	conn, err := rtlink.Dial(p.log, ns)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	links, err := conn.List()
	if errors.Is(err, unix.ENOMEM) || errors.Is(err, unix.ENOBUFS) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnlisted, err)
	}
	links = slices.DeleteFunc(links,
		func(l netlink.Link) bool { return l.Attrs().NetNsID < 0 || !slices.Contains(stackedKinds, l.Type()) })
	if len(links) == 0 {
		return nil, nil
	}
	here, err := conn.NamespaceID(p.NS)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(links, func(l netlink.Link) bool { return l.Attrs().NetNsID != here }), nil
}
