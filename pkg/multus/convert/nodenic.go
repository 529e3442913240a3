// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

// The agent serves ipvlan on the node's own NIC only in the mode L2, and in a pool that restricts claims and refuses
// NET_ADMIN.

// isOnNodeNIC reports whether the input shows that the attachment's parent is the own NIC of all nodes that have it.
func (c *converter) isOnNodeNIC(a *attachment) bool {
	isOwn := a.hasDefaultMaster
	for _, links := range c.links.states {
		if link, exists := links[a.parent()]; exists {
			isOwn = c.links.isNodesOwn(link)
			if !isOwn {
				break
			}
		}
	}
	return isOwn
}

// markNodeNIC keeps the attachment's pool from being loosened, if the agent would then refuse its parent.
func (c *converter) markNodeNIC(a *attachment) {
	if a.isIPvlanL2() && c.isOnNodeNIC(a) {
		a.resource.isNodeNIC = true
	}
}

func (a *attachment) isIPvlanL2() bool { return a.parent() != "" && a.ownPool.mode == "L2" }

// suitsNodeNIC reports whether the agent would serve the attachment on the node's own NIC.
func (a *attachment) suitsNodeNIC() bool {
	return a.isIPvlanL2() && !a.resource.anyClaim && !a.resource.netAdmin
}

// nodeNICFix says how the attachment can work on the node's own NIC.
func (a *attachment) nodeNICFix() string {
	if !a.isIPvlanL2() {
		return "use the mode l2"
	}
	return "use macvlan, or remove what the report has loosened its pool for"
}
