// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"slices"
)

// sharedRDMA is a resource of the shared RDMA device plugin, which gives pods the RDMA device of a NIC of the node.
type sharedRDMA struct {
	source *source
	name   string
	// ifNames is empty if the resource selects NICs by other properties.
	ifNames []string
}

func (c *converter) readSharedRDMA(f *fields) {
	name := cmp.Or(f.text("resourcePrefix"), "rdma") + "/" + f.required("resourceName")
	selectors := f.child("selectors")
	selectors.ignore(selectors.keys()...)
	f.ignore("rdmaHcaMax")
	c.definedBy[name] = f.source
	c.sharedRDMA = append(c.sharedRDMA,
		sharedRDMA{f.source, name, append(f.texts("devices"), selectors.texts("ifNames")...)})
}

// shareRDMA replaces each shared RDMA resource by the attachments on its NICs.
func (c *converter) shareRDMA(attachments []*attachment) {
	for _, r := range c.sharedRDMA {
		requested := map[*attachment]bool{}
		isUsed := false
		for _, w := range c.workloads {
			for _, a := range w.attachments {
				requested[a] = requested[a] || slices.Contains(w.limits, r.name)
			}
		}
		for _, a := range attachments {
			isRequestedOnAnyNIC := len(r.ifNames) == 0 && requested[a]
			isOnNIC := a.otherResource == r.name || slices.Contains(r.ifNames, a.parent()) || isRequestedOnAnyNIC
			isUsed = isUsed || a.resourceName == r.name // Another policy defines the resource for other nodes.
			if !isOnNIC || a.parent() == "" || a.plugin == pluginBridge || a.resourceName != "" {
				continue
			}
			a.resourceName = r.name
			a.parameters.RDMA = true
			a.ownPool.sharesRDMA = true
			isUsed = true
			a.source.notef("changed: in place of %s, every pod on it gets the RDMA device of %s, and no other",
				r.name, a.parent())
		}
		if !isUsed {
			r.source.failf("the driver shares an RDMA device only with an interface; "+
				"include a macvlan, ipvlan or IPoIB network on the NIC of %s, or keep this device plugin", r.name)
		}
	}
	for _, a := range attachments {
		if a.otherResource != "" && a.otherResource != a.resourceName {
			a.source.notef("metadata.annotations: not carried: pods keep their limit %s, which needs its device plugin",
				a.otherResource)
		}
	}
}
