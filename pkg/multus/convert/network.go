// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"encoding/json"
	"slices"

	"go4.org/netipx"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// network groups the attachments that share a network.
type network struct {
	name        string
	attachments []*attachment
}

// networks returns the networks, and enters their names into the attachments. Attachments with equal subnets and
// settings share a network, because separate networks would conflict or give out each address twice.
func (c *converter) networks(attachments []*attachment) []runtime.Object {
	var all []*network
	taken := names{}
	bySpec := map[string]*network{}
	for _, a := range attachments {
		if !a.needsNetwork() {
			continue
		}
		spec, _ := json.Marshal(a.spec) // Marshaling cannot fail for these field types.
		n := bySpec[string(spec)]
		if n == nil || len(a.spec.Subnets) == 0 {
			text := a.name.String()
			if a.name.Namespace == metav1.NamespaceDefault {
				text = a.name.Name
			}
			n = &network{name: taken.take(text, a.name.String())}
			all = append(all, n)
			bySpec[string(spec)] = n
		} else {
			a.source.remarkf("changed: it shares the network %s, which has the same subnets and settings", n.name)
		}
		n.attachments = append(n.attachments, a)
		a.parameters.Network = n.name
	}
	c.setAside(all)
	noteOverlaps(all)
	var objects []runtime.Object
	for _, n := range all {
		object := c.networkObject(n)
		// The pods of Multus still use addresses of the ranges, so a new pod gets the strictest probe.
		if slices.ContainsFunc(object.Spec.Subnets, hasRanges) {
			object.Spec.DuplicateAddressDetection = v2alpha1.DetectionPrevent
		}
		objects = append(append(objects, n.prefixSets()...), object)
	}
	return objects
}

func hasRanges(s v2alpha1.NetworkSubnet) bool { return len(s.Ranges)+len(s.StaticRanges) > 0 }

func (c *converter) networkObject(n *network) *v2alpha1.CiliumNetworkDriverNetwork {
	object := blueprint.Network(n.name, n.attachments[0].spec)
	object.Annotations = n.annotations()
	object.Spec.Policy = c.enforcement(n)
	object.Spec.AddressOwner = n.addressOwner()
	var pools []string
	var namespaces []v2alpha1.LabelValue
	anyPool := false
	for _, a := range n.attachments {
		object.Spec.AllowChosenMAC = object.Spec.AllowChosenMAC || a.grants.chosenMAC
		object.Spec.AllowSpoofing = object.Spec.AllowSpoofing || a.grants.spoofing
		if a.grants.forwarding {
			object.Spec.Interface = withForwarding(object.Spec.Interface)
		}
		namespaces = append(namespaces, v2alpha1.LabelValue(a.name.Namespace))
		// A pod chooses the members of a bond, and a resource outside the input can have any number of pools.
		anyPool = anyPool || a.resource == nil || a.resource.poolCount == 0
		if !anyPool {
			pools = append(pools, a.resource.poolNames()...)
		}
	}
	slices.Sort(pools)
	pools = slices.Compact(pools)
	if !anyPool && len(pools) <= maxPools {
		object.Spec.Pools = pools
	}
	if !slices.ContainsFunc(n.attachments, c.isGlobal) {
		object.Spec.NamespaceSelector = blueprint.Namespaces(slices.Compact(namespaces))
	}
	return object
}

// noteOverlaps reports the networks that can allocate the same address in the same VLAN.
func noteOverlaps(networks []*network) {
	type span struct {
		netipx.IPRange
		vlan    int32
		network *network
	}
	var spans []span
	for _, n := range networks {
		spec := &n.attachments[0].spec
		for i := range spec.Subnets {
			addresses, _ := spec.Addresses(i) // The spec is valid.
			for _, r := range addresses.Ranges() {
				spans = append(spans, span{r, spec.Vlan, n})
			}
		}
	}
	slices.SortStableFunc(spans, func(a, b span) int {
		return cmp.Or(cmp.Compare(a.vlan, b.vlan), a.From().Compare(b.From()))
	})
	var furthest span
	for _, s := range spans {
		if s.vlan == furthest.vlan && s.Overlaps(furthest.IPRange) {
			s.network.attachments[0].source.notef("changed: its addresses overlap with those of network %s in "+
				"the same VLAN; on one L2 segment they conflict, so give them equal settings or separate ranges",
				furthest.network.name)
		}
		if s.vlan != furthest.vlan || furthest.To().Less(s.To()) {
			furthest = s
		}
	}
}
