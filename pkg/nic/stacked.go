// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package nic

import (
	"context"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/netnamespace"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// stackedKinds are the links that live on another one, whose frames they send and receive. A peer of a veth does not.
var stackedKinds = []string{"vlan", "macvlan", "macvtap", "ipvlan", "ipvtap", "macsec"}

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
// Who gets the NIC would read that link's frames, and could cut it off. The kernel shows such a link only where it is, so that the
// namespaces are looked into: this is not for the runtime's hooks.
func (p *Place) CheckUnshared(ctx context.Context, lower netlink.Link, namespaces netnamespace.Search) error {
	for ns := range namespaces(ctx, p.NS.ID) {
		switch link, err := p.stackedIn(ns, lower.Attrs().Index); {
		case err != nil: // a pod that changes its links all the time must not keep all NICs from the others
			p.log.Warn("Cannot tell whether a network namespace has links on a NIC", "interface", lower.Attrs().Name, "error", err)
		case link != nil:
			return fmt.Errorf("its interface %s carries the %s link %q of the network namespace %s: end that pod, or keep the interface out of the pool",
				lower.Attrs().Name, link.Type(), link.Attrs().Name, ns.Path)
		}
	}
	return ctx.Err()
}

// stackedIn returns a link of the namespace that is stacked on the one with the index here, nil if it has none.
func (p *Place) stackedIn(ns *netnamespace.Namespace, index int) (netlink.Link, error) {
	conn, err := rtlink.Dial(p.log, ns)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	links, err := conn.List()
	if err != nil {
		return nil, err
	}
	for _, link := range links {
		attrs := link.Attrs()
		if attrs.ParentIndex != index || attrs.NetNsID < 0 || !slices.Contains(stackedKinds, link.Type()) {
			continue
		}
		switch here, err := conn.NamespaceID(p.NS); {
		case err != nil:
			return nil, err
		case here == attrs.NetNsID:
			return link, nil
		}
	}
	return nil, nil
}
