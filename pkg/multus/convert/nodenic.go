// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"fmt"
	"slices"
)

// The agent serves ipvlan on the node's own NIC only in the mode L2, and in a pool that restricts claims and refuses
// NET_ADMIN. The pools of other parents allow what Multus did.

// isOnNodeNIC reports whether the input shows that the attachment's parent is the own NIC of all nodes that have it.
func (c *converter) isOnNodeNIC(a *attachment) bool {
	isOwn := a.hasDefaultMaster
	for _, links := range c.links.states {
		if link, exists := links[a.parent()]; exists {
			if isOwn = c.links.isNodesOwn(link); !isOwn {
				break
			}
		}
	}
	return isOwn
}

// restrictNodeNIC gives an attachment's pool the limits for ipvlan on the nodes' own NIC, if the user has agreed to
// restrictions.
func (c *converter) restrictNodeNIC(a *attachment) {
	if !c.RestrictClaims || a.parent() == "" || a.ownPool.mode != "L2" {
		return
	}
	i := slices.IndexFunc(c.ownPools, func(p *pool) bool { return p.resourceKey == a.ownPool.resourceKey })
	if i >= 0 && c.isOnNodeNIC(a) {
		c.ownPools[i].isNodeNIC = true
		a.source.notef("changed: %s is the nodes' own NIC, so its pool has podCapabilities: None", a.parent())
	}
}

// servesNodeNIC reports whether [converter.restrictNodeNIC] has limited the attachment's pool.
func (c *converter) servesNodeNIC(a *attachment) bool {
	return a.ownPool != nil && slices.ContainsFunc(c.ownPools, func(p *pool) bool {
		return p.isNodeNIC && p.resourceKey == a.ownPool.resourceKey
	})
}

// nodeNICFix says how the attachment can work on the node's own NIC.
func (c *converter) nodeNICFix(a *attachment) string {
	switch {
	case a.ownPool.mode != "L2":
		return "use the mode l2, and pass --restrict-claims"
	case c.isOnNodeNIC(a) && !c.RestrictClaims:
		return "pass --restrict-claims, or use macvlan"
	}
	return fmt.Sprintf("set claims: NetworkOnly and podCapabilities: None in the pool of %s, or use macvlan", a.parent())
}
