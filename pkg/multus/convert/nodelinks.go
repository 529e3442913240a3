// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

// nodeLinks is what the input shows about the nodes and their interfaces.
type nodeLinks struct {
	// missing are the lower links that the name of a VLAN interface suggests, but that its node lacks.
	missing []string
	// parents are the driver's macvlan and ipvlan parents. ipvlan lists only the ipvlan parents, and refused lists the
	// parents that have a problem.
	parents, ipvlan, refused []string
	// states has the interfaces of each NodeNetworkState, by name.
	states []map[string]nodeLink
	// addresses are those of the Nodes.
	addresses []netip.Addr
	// oldKubelet is a version that lacks the feature gate DRAExtendedResource by default, or "".
	oldKubelet string
	// hasExclusiveRDMA is true if nodes give each RDMA device to one network namespace.
	hasExclusiveRDMA bool
}

// nodeLink is an interface in a NodeNetworkState.
type nodeLink struct {
	// kind is NMState's type, and controller is the interface of which this one is a port.
	kind, controller string
	mtu              int
	hasDefaultRoute  bool
	addresses        []netip.Addr
}

// showsLinks reports whether objects of the kind describe a node's interfaces. The second kind is NMState's.
func showsLinks(kind string) bool {
	return kind == v2alpha1.NodeConfigKind || kind == "NodeNetworkState"
}

// missingParent matches the agent's report of a parent that its node lacks.
var missingParent = regexp.MustCompile(`(\S+) is not an interface of the node \(candidates: ([^)]*)`)

func (l *nodeLinks) read(o manifest.Object) {
	conditions := fmt.Sprint(valueAt(o.Content, "status", "conditions"))
	for _, kind := range devicekind.All {
		if !kind.IsSubinterface {
			continue
		}
		for i, parent := range listAt(o.Content, "spec", "deviceManagerConfigs", kind.Name, "parents") {
			name := textsAt(parent)["ifName"]
			l.parents = append(l.parents, name)
			if kind.Name == devicekind.IPvlan {
				l.ipvlan = append(l.ipvlan, name)
			}
			if strings.Contains(conditions, fmt.Sprintf("%s.parents[%d]", kind.Name, i)) {
				l.refused = append(l.refused, name)
			}
		}
	}
	for _, condition := range listAt(o.Content, "status", "conditions") {
		for _, match := range missingParent.FindAllStringSubmatch(textsAt(condition)["message"], -1) {
			l.add(multus.SplitList(match[2]), func(lower string) bool { return lower == match[1] })
		}
	}
	l.hasExclusiveRDMA = l.hasExclusiveRDMA || o.Text("status", "rdmaMode") == "exclusive"
	l.readState(valueAt(o.Content, "status", "currentState"))
}

func (l *nodeLinks) readState(state any) {
	var all, defaults []string
	for _, route := range listAt(state, "routes", "running") {
		if r := textsAt(route); r["destination"] == "0.0.0.0/0" || r["destination"] == "::/0" {
			defaults = append(defaults, r["next-hop-interface"])
		}
	}
	links := map[string]nodeLink{}
	for _, item := range listAt(state, "interfaces") {
		texts := textsAt(item)
		link := nodeLink{kind: texts["type"], controller: texts["controller"]}
		link.mtu, _ = strconv.Atoi(texts["mtu"]) // An unknown MTU limits nothing.
		link.hasDefaultRoute = slices.Contains(defaults, texts["name"])
		link.addresses = addressesIn(slices.Concat(listAt(item, "ipv4", "address"), listAt(item, "ipv6", "address")), "ip")
		if links[texts["name"]].kind != "ovs-interface" { // Its bridge can have the same name.
			links[texts["name"]] = link
		}
		for _, alternative := range listAt(item, "alt-names") {
			links[textsAt(alternative)["name"]] = link
		}
		all = append(all, texts["name"])
	}
	if len(links) > 0 {
		l.states = append(l.states, links)
	}
	l.add(all, func(lower string) bool { return !slices.Contains(all, lower) })
}

func (l *nodeLinks) readNode(node manifest.Object) {
	l.addresses = append(l.addresses, addressesIn(listAt(node.Content, "status", "addresses"), "address")...)
	kubelet, err := version.ParseGeneric(node.Text("status", "nodeInfo", "kubeletVersion"))
	if err == nil && kubelet.LessThan(version.MajorMinor(1, 36)) {
		l.oldKubelet = kubelet.String()
	}
}

func addressesIn(items []any, key string) (addresses []netip.Addr) {
	for _, item := range items {
		if address, err := netip.ParseAddr(textsAt(item)[key]); err == nil {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// isNodesOwn reports whether the node's own network uses the link.
func (l *nodeLinks) isNodesOwn(link nodeLink) bool {
	return link.hasDefaultRoute || haveCommonItem(link.addresses, l.addresses)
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
