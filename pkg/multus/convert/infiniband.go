// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"slices"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// linkInfiniBand is the value of the attribute linkType for InfiniBand.
const linkInfiniBand = "infiniband"

// The converter's range of GUIDs is locally administered. It avoids the GUIDs that start with 02, from which
// ib-kubernetes allocates by default.
const firstGUID, lastGUID = "06:00:00:00:00:00:00:00", "06:00:00:00:ff:ff:ff:ff"

// provideGUIDs makes the agent give InfiniBand VFs their GUIDs, as the SR-IOV Network Operator did. The agent publishes
// no VF without one.
func (c *converter) provideGUIDs(attachments []*attachment) {
	plugins := map[*resource][]string{}
	for _, a := range attachments {
		plugins[a.resource] = append(plugins[a.resource], a.plugin)
	}
	for _, p := range c.pools {
		users := plugins[c.resources[p.resourceKey]]
		isKnown := p.linkType == "ib" || slices.Contains(users, pluginIBSRIOV) ||
			slices.Contains(p.class.linkTypes, linkInfiniBand)
		isPossible := p.mayBeInfiniBand() && !slices.Contains(users, pluginSRIOV)
		switch {
		case p.isPolicy && (isKnown || isPossible):
			p.guids = &v2alpha1.GUIDRange{From: firstGUID, To: lastGUID}
			if !p.declaresPFs() {
				p.declarePFs(0, 0, false) // The range applies only to PFs that the configuration names.
			}
			p.source.advise("InfiniBand VFs without a GUID get one from sriov.guidRange. If several clusters share " +
				"the fabric, give each its own range. If your partitions list GUIDs, add the new ones.")
		case isKnown:
			p.source.advise("The agent publishes an InfiniBand VF only if it has a GUID. Unless the tool that creates " +
				"your VFs sets one, set sriov.guidRange and name the PFs in sriov.ifaces.")
		}
	}
}

// mayBeInfiniBand reports whether a policy leaves the link type of a ConnectX card as it is. A range of GUIDs has no
// effect on Ethernet.
func (p *pool) mayBeInfiniBand() bool {
	isOtherVendor := func(id string) bool { return !strings.HasSuffix(strings.ToLower(id), "15b3") }
	return p.linkType == "" && p.class.rdma && p.declaresPFs() && !slices.ContainsFunc(p.filter.VendorIDs, isOtherVendor)
}

func (p *pool) declaresPFs() bool { return len(p.ifaces) > 0 || p.pfs != nil }
