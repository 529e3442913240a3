// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/multus"
	"github.com/cilium/networkdriver/internal/multus/manifest"
)

// A master such as eth1.10 has two forms: VLAN 10 of the parent eth1, or the parent eth1.10 without a VLAN. The first
// lets all VLANs share a pool, but guesses the lower link from a name.

// chooseVLANForms keeps the VLAN interface as the parent where the link below it would not work.
func (c *converter) chooseVLANForms() {
	unused := sets.New(c.KeepMasters...)
	for _, a := range c.attachments {
		switch unused.Delete(cmp.Or(a.vlanMaster, a.parent())); {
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
	a.spec.Vlan, a.vlanMaster = 0, ""
	a.source.remarkf("its parent is %s, which must stay on the nodes, because %s", a.parent(), because)
}

// refuseBothVLANForms fails an attachment in a VLAN whose interface is another's parent. Their networks would count as
// two L2 segments, and could allocate the same address.
func refuseBothVLANForms(attachments []*attachment) {
	byParent := map[string]*attachment{}
	for _, a := range attachments {
		byParent[a.parent()] = a
	}
	for _, a := range attachments {
		if other := byParent[a.vlanInterface()]; other != nil {
			a.source.failf("it uses VLAN %d of %s, but %s has the parent %s, so overlapping addresses would go "+
				"unnoticed; give both the same type, mode and master", a.spec.Vlan, a.parent(), other.name.Name, other.parent())
		}
	}
}

func noteSplitMasters(attachments []*attachment) {
	for _, a := range attachments {
		if a.vlanMaster != "" {
			a.source.remarkf("%s is taken as VLAN %d of %s; if the nodes have no link called %[3]s, its pods stay "+
				"Pending, so pass --keep-master %[1]s", a.vlanMaster, a.spec.Vlan, a.parent())
		}
	}
}

// nodeLinks lists interfaces of nodes.
type nodeLinks struct {
	// missing are the lower links that the name of a VLAN interface suggests, but that its node lacks.
	missing []string
	// parents are the driver's macvlan and ipvlan parents. ipvlan lists only the ipvlan parents, and refused lists the
	// parents that have a problem.
	parents, ipvlan, refused []string
}

// showsLinks reports whether objects of the kind describe a node's interfaces. The second kind is NMState's.
func showsLinks(kind string) bool {
	return kind == v2alpha1.NodeConfigKind || kind == "NodeNetworkState"
}

// missingParent matches the agent's report of a parent that its node lacks.
var missingParent = regexp.MustCompile(`(\S+) is not an interface of the node \(candidates: ([^)]*)`)

func (l *nodeLinks) read(o manifest.Object) {
	for _, parent := range listAt(o.Content, "spec", "deviceManagerConfigs", "macvlan", "parents") {
		l.parents = append(l.parents, textsAt(parent)["ifName"])
	}
	for i, parent := range listAt(o.Content, "spec", "deviceManagerConfigs", "ipvlan", "parents") {
		name := textsAt(parent)["ifName"]
		l.parents, l.ipvlan = append(l.parents, name), append(l.ipvlan, name)
		if strings.Contains(fmt.Sprint(valueAt(o.Content, "status", "conditions")), fmt.Sprintf("ipvlan.parents[%d]", i)) {
			l.refused = append(l.refused, name)
		}
	}
	for _, condition := range listAt(o.Content, "status", "conditions") {
		for _, match := range missingParent.FindAllStringSubmatch(textsAt(condition)["message"], -1) {
			l.add(multus.SplitList(match[2]), func(lower string) bool { return lower == match[1] })
		}
	}
	var all []string
	for _, link := range listAt(o.Content, "status", "currentState", "interfaces") {
		all = append(all, textsAt(link)["name"])
	}
	l.add(all, func(lower string) bool { return !slices.Contains(all, lower) })
}

func (l *nodeLinks) servesIPvlan(name string) bool {
	return slices.Contains(l.ipvlan, name) && !slices.Contains(l.refused, name)
}

func (l *nodeLinks) add(names []string, isMissing func(lower string) bool) {
	for _, name := range names {
		if lower, _, isVLAN := splitVLAN(name); isVLAN && isMissing(lower) {
			l.missing = append(l.missing, lower)
		}
	}
}

// MastersInUse returns the published VLAN interfaces that have a network, while the same VLAN of the link below them has
// none. As [Options.KeepMasters], they give all live NADs of one VLAN the same form.
func MastersInUse(classes []resourceapi.DeviceClass, networks []*v2alpha1.CiliumNetworkDriverNetwork) []string {
	poolsOf, masters := map[string][]string{}, sets.New[string]()
	for _, class := range classes {
		if words := strings.Fields(class.Annotations[multus.ClassDeviceAnnotation]); len(words) > 1 {
			poolsOf[words[1]] = append(poolsOf[words[1]], multus.SplitList(class.Annotations[multus.ClassPoolsAnnotation])...)
		}
	}
	isUsed := func(parent string, vlan int32) bool {
		pools := sets.New(poolsOf[parent]...)
		return slices.ContainsFunc(networks, func(n *v2alpha1.CiliumNetworkDriverNetwork) bool {
			return n.Spec.Vlan == vlan && len(n.Spec.Pools) > 0 && pools.HasAll(n.Spec.Pools...)
		})
	}
	for parent := range poolsOf {
		if lower, vlan, isVLAN := splitVLAN(parent); isVLAN && poolsOf[lower] != nil && isUsed(parent, 0) && !isUsed(lower, vlan) {
			masters.Insert(parent)
		}
	}
	return sets.List(masters)
}
