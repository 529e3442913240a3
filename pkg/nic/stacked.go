// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package nic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/netnamespace"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// stackedKinds are the links that live on another one, whose frames they send and receive. A peer of a veth does not.
var stackedKinds = []string{"vlan", "macvlan", "macvtap", "ipvlan", "ipvtap", "macsec"}

// errUnlisted is the one failure of a search that a pod can bring about, by what it does with its links.
var errUnlisted = errors.New("a network namespace was left out")

// removeStacked deletes what the pod has stacked on a link. It would stay in the pod's namespace, for as long as that is
// held by anybody, and go on sending and receiving through the NIC, whoever has that by then.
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
		p.log.Info("A link that the pod had stacked on the NIC is deleted", "interface", attrs.Name, "kind", link.Type())
	}
	return nil
}

// CheckUnshared returns an error that names a link of another namespace which is stacked on this one, as CNI plugins make them in pods.
// Who gets the NIC would read that link's frames, and could cut it off. It is an error, too, that a namespace could not be entered.
func (p *Place) CheckUnshared(ctx context.Context, lower netlink.Link, namespaces netnamespace.Search) error {
	shared, err := p.Shared(ctx, namespaces)
	if upper, found := shared[lower.Attrs().Index]; found {
		return fmt.Errorf("its interface %s carries %s: end that pod, or keep the interface out of the pool", lower.Attrs().Name, upper)
	}
	if errors.Is(err, errUnlisted) { // a pod that changes its links all the time must not keep all NICs from the others
		p.log.Warn("Cannot tell whether a network namespace has links on a NIC", "interface", lower.Attrs().Name, "error", err)
	} else if err != nil {
		return fmt.Errorf("cannot tell whether pods have links on its interface %s: %w", lower.Attrs().Name, err)
	}
	return nil
}

// Shared returns the indexes of the links here that one of another namespace is stacked on, each with words for that one. With an error there
// may be more. The kernel shows such a link only where it is, so that the namespaces are looked into: this is not for the runtime's hooks.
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
			shared[link.Attrs().ParentIndex] = fmt.Sprintf("the %s link %q of the network namespace %s", link.Type(), link.Attrs().Name, ns.Path)
		}
	}
	return shared, cmp.Or(ctx.Err(), unlisted)
}

// stackedIn returns the links of the namespace that are stacked on links here.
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
	links = slices.DeleteFunc(links, func(l netlink.Link) bool { return l.Attrs().NetNsID < 0 || !slices.Contains(stackedKinds, l.Type()) })
	if len(links) == 0 {
		return nil, nil
	}
	here, err := conn.NamespaceID(p.NS)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(links, func(l netlink.Link) bool { return l.Attrs().NetNsID != here }), nil
}
