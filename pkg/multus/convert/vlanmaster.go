// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go4.org/netipx"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// A master such as eth1.10 has two forms: VLAN 10 of the parent eth1, or the parent eth1.10 without a VLAN. The first
// lets all VLANs share a pool, but guesses the lower link from a name.

// chooseVLANForms keeps the VLAN interface as the parent where the link below it would not work.
func (c *converter) chooseVLANForms() {
	unused := sets.New(c.KeepMasters...)
	for _, a := range c.attachments {
		unused.Delete(cmp.Or(a.vlanMaster, a.parent()))
		switch {
		case a.vlanMaster == "":
		case slices.Contains(c.KeepMasters, a.vlanMaster):
			a.keepVLANInterface("of --keep-master")
		case a.plugin == pluginIPvlan && !c.links.servesIPvlan(a.parent()):
			a.keepVLANInterface(a.parent() + " may have the node's address")
		case slices.Contains(c.links.missing, a.parent()):
			a.keepVLANInterface("a node has no link called " + a.parent())
		case slices.Contains(c.links.parents, a.vlanMaster):
			a.keepVLANInterface("it is a parent already")
		}
	}
	for _, name := range sets.List(unused) {
		c.newSource("--keep-master").remarkf("ignored: no definition has the master %.64q", name)
	}
}

func (a *attachment) vlanInterface() string { return fmt.Sprintf("%s.%d", a.parent(), a.spec.Vlan) }

func (a *attachment) keepVLANInterface(because string) {
	a.setParent(a.ownPool.filter.DeviceManagers[0], a.vlanInterface(), a.ownPool.mode)
	a.spec.Vlan = 0
	a.vlanMaster = ""
	a.source.remarkf("its parent is %s, which must stay on the nodes, because %s", a.parent(), because)
}

// checkBothVLANForms looks for an attachment in a VLAN whose interface is another's parent. Their networks count as two
// L2 segments, so only this check keeps them from having the same address.
func checkBothVLANForms(attachments []*attachment) {
	byParent := map[string][]*attachment{}
	for _, a := range attachments {
		if !a.source.failed() {
			byParent[a.parent()] = append(byParent[a.parent()], a)
		}
	}
	for _, a := range attachments {
		for _, other := range byParent[a.vlanInterface()] {
			both := fmt.Sprintf("it uses VLAN %d of %s, but %s has the parent %s", a.spec.Vlan, a.parent(), other.name.Name,
				other.parent())
			if a.source.failed() || a.possibleAddresses().Overlaps(other.possibleAddresses()) {
				a.source.failf("%s, and their addresses overlap; give both the same type, mode and master", both)
			} else {
				a.source.remarkf("warning: %s; keep their ranges separate, because the driver would notice no overlap", both)
			}
		}
	}
}

// possibleAddresses returns the addresses that the attachment allocates or sets itself.
func (a *attachment) possibleAddresses() *netipx.IPSet {
	var all netipx.IPSetBuilder
	all.AddSet(a.spec.ManagedAddresses())
	for _, address := range a.static {
		all.Add(address.Addr())
	}
	set, _ := all.IPSet() // The addresses are valid.
	return set
}

// Parents has the pools of the parents that DeviceClasses publish, by the parent's name.
type Parents map[string][]string

// ParentsOf reads the annotations of classes.
func ParentsOf(classes []resourceapi.DeviceClass) Parents {
	parents := Parents{}
	for _, class := range classes {
		if words := strings.Fields(class.Annotations[multus.ClassDeviceAnnotation]); len(words) > 1 {
			parents[words[1]] = append(parents[words[1]], multus.SplitList(class.Annotations[multus.ClassPoolsAnnotation])...)
		}
	}
	return parents
}

// MastersInUse returns the published VLAN interfaces that have a network, while the same VLAN of the link below them has
// none. As [Options.KeepMasters], they give all live NADs of one VLAN the same form.
func (p Parents) MastersInUse(networks []*v2alpha1.CiliumNetworkDriverNetwork) []string {
	masters := sets.New[string]()
	isUsed := func(parent string, vlan int32) bool {
		pools := sets.New(p[parent]...)
		return slices.ContainsFunc(networks, func(n *v2alpha1.CiliumNetworkDriverNetwork) bool {
			return n.Spec.Vlan == vlan && len(n.Spec.Pools) > 0 && pools.HasAll(n.Spec.Pools...)
		})
	}
	for parent := range p {
		if lower, vlan, isVLAN := splitVLAN(parent); isVLAN && p[lower] != nil && isUsed(parent, 0) && !isUsed(lower, vlan) {
			masters.Insert(parent)
		}
	}
	return sets.List(masters)
}

// InBothForms reports whether one network is in a VLAN of a link, and the other has that VLAN's interface as its parent.
func (p Parents) InBothForms(a, b *v2alpha1.CiliumNetworkDriverNetworkSpec) bool {
	if a.Vlan == 0 {
		a, b = b, a
	}
	if a.Vlan == 0 || b.Vlan != 0 {
		return false
	}
	for lower := range p {
		vlanInterface := fmt.Sprintf("%s.%d", lower, a.Vlan)
		if haveCommonItem(p[lower], a.Pools) && haveCommonItem(p[vlanInterface], b.Pools) {
			return true
		}
	}
	return false
}
