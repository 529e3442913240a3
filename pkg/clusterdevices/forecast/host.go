// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package forecast

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// This file predicts the agent's answer to a wish, which is a network's request for devices on a node. It has only the
// interfaces that the NodeConfig's status lists.
//
// For example, a new network asks for macvlan devices on eth1:
//
//   - If the node lists eth1 as an ordinary NIC with a carrier, the wish gets devices, with the MTU of eth1 as a limit.
//   - If the node lists all its interfaces and eth1 is not among them, the agent would skip the wish.
//   - If eth1 has no carrier, or is missing from a list that is incomplete, the wish is undecided: only the agent can
//     tell.

// host is what a node reports about its NICs.
type host struct {
	config *nodeConfig
	node   wishes.NodeFacts
	// links, inUse and pfs have the kernel's names in their keys.
	links map[string]v2alpha1.HostInterface
	// inUse has the NICs that have devices already. A physical NIC is there also while a pod has it.
	inUse map[poolfilter.Port]v2alpha1.NICStatus
	// pfs has the cards below those NICs.
	pfs map[string][]string
}

func newHost(config *nodeConfig) host {
	h := host{
		config: config, links: map[string]v2alpha1.HostInterface{}, inUse: map[poolfilter.Port]v2alpha1.NICStatus{},
		pfs: map[string][]string{},
		node: wishes.NodeFacts{
			NICs: map[string]string{}, Hardware: map[string]wishes.Hardware{}, Modes: wishes.ReportedModes(config),
		},
	}
	use := func(nic v2alpha1.NICStatus) {
		h.inUse[poolfilter.Port{Manager: nic.Manager, NIC: nic.Name}] = nic
		h.node.NICs[nic.Name] = nic.Name
	}
	for _, pool := range config.Status.Pools {
		for _, nic := range pool.NICs {
			use(nic)
		}
	}
	for _, wish := range config.Wishes {
		if s := wishes.StatusOf(config, wish.Key); s != nil && len(s.NICs) == 1 {
			use(s.NICs[0])
			h.node.NICs[wishes.PortOn(config, &wish).NIC] = s.NICs[0].Name
			h.pfs[s.NICs[0].Name] = s.PFs
		}
	}
	for _, link := range config.Status.Interfaces {
		h.links[link.Name] = link
		h.node.Hardware[link.Name] = wishes.Hardware{MaxVFs: link.MaxVFs, MaxMTU: link.MaxMTU}
		for _, name := range link.OtherNames {
			h.node.NICs[name] = link.Name
		}
	}
	for name := range h.links { // An alias yields to a name that the kernel knows.
		h.node.NICs[name] = name
	}
	return h
}

func (h host) merge(dropped sets.Set[string], added []v2alpha1.Wish) *wishes.Merged {
	next := h.config.DeepCopy()
	next.Spec.Default()
	next.Wishes = slices.DeleteFunc(next.Wishes, func(w v2alpha1.Wish) bool { return dropped.Has(w.Key) })
	next.Wishes = append(next.Wishes, added...)
	return wishes.Merge(next, h.node)
}

// statusOf returns what the agent would report on a merged wish, or why only the agent can tell.
func (h host) statusOf(o *wishes.Outcome, needsRDMA bool) (s v2alpha1.WishStatus, undecided string) {
	s = v2alpha1.WishStatus{Key: o.Wish.Key, Skipped: o.Skipped}
	if s.Skipped != "" {
		return s, ""
	}
	name := cmp.Or(h.node.NICs[o.Port.NIC], o.Port.NIC)
	nic, isInUse := h.inUse[poolfilter.Port{Manager: o.Port.Manager, NIC: name}]
	link, exists := h.links[name]
	if needsRDMA && (!isInUse || (nic.NoRDMA && o.Port.IsParent())) {
		undecided = "it reports the RDMA device only of a NIC that it uses"
	}
	switch {
	case isInUse:
	case exists:
		nic = nicOf(o.Port.Manager, link)
		s.Skipped = refusalOf(&o.Wish, link)
		if doubt := doubtAbout(&o.Wish, link); doubt != "" {
			undecided = doubt
		}
	case len(h.links) == 0:
		undecided = "it does not report its interfaces"
	case h.config.Status.MoreInterfaces:
		undecided = "it reports only some of its interfaces"
	case o.Wish.Bridge != nil && o.Wish.Bridge.Create:
		nic = v2alpha1.NICStatus{Manager: devicekind.Bridge, Name: name}
	case name == v2alpha1.DefaultParent:
		undecided = "it has no default route, or several"
	default:
		s.Skipped = problem.Sprintf("the node has no interface %s, only %s", name,
			advice.Similar(name, slices.Collect(maps.Keys(h.links)))).Fix("correct the name, or add a nodeSelector")
	}
	if s.Skipped != "" {
		return s, ""
	}
	s.Pool = o.Pool
	s.Warning = o.Warning
	s.HasDevices = true
	s.NICs = []v2alpha1.NICStatus{nic}
	s.PFs = append([]string{name}, h.pfs[name]...)
	return s, undecided
}

// mayBeOnVF reports whether a wish's parent is missing from a list that leaves out the node's idle VFs.
func (h host) mayBeOnVF(o *wishes.Outcome) bool {
	hasParent := o.Wish.Macvlan != nil || o.Wish.IPvlan != nil
	if o.Skipped != "" || !hasParent || h.node.NICs[o.Port.NIC] != "" {
		return false
	}
	return slices.ContainsFunc(h.config.Status.Interfaces, func(link v2alpha1.HostInterface) bool {
		return link.VFs > 0
	})
}

// limitMTUs gives each physical NIC the limit of its hardware, which the agent reports only among the interfaces.
func (h host) limitMTUs(status *v2alpha1.CiliumNetworkDriverNodeConfigStatus) {
	limit := func(nics []v2alpha1.NICStatus) {
		for i, nic := range nics {
			if nic.Manager == devicekind.Netdev {
				nics[i].MaxMTU = h.links[nic.Name].MaxMTU
			}
		}
	}
	for _, pool := range status.Pools {
		limit(pool.NICs)
	}
	for _, wish := range status.Wishes {
		limit(wish.NICs)
	}
}

func nicOf(manager string, link v2alpha1.HostInterface) v2alpha1.NICStatus {
	nic := v2alpha1.NICStatus{
		Manager: manager, Name: link.Name, NoVLANFiltering: manager == devicekind.Bridge && !link.VLANFiltering,
		NodeNIC: manager == devicekind.IPvlan && link.HasAddress,
	}
	if manager != devicekind.Netdev {
		nic.MaxMTU = link.MTU
	}
	return nic
}

// refusalOf returns why the interface can have no device of the wish, or "".
func refusalOf(wish *v2alpha1.Wish, link v2alpha1.HostInterface) string {
	switch {
	case wish.Bridge != nil && link.Type != "bridge":
		return problem.Sprintf("%s is not a bridge", link.Name).Fix("name a bridge, or use macvlan")
	case wish.SRIOV != nil && link.MaxVFs == 0:
		return problem.Sprintf("%s does not support SR-IOV", link.Name).Fix("name a PF, or use macvlan")
	case wish.SRIOV != nil && wish.SRIOV.VfCount == 0 && link.VFs == 0:
		return problem.Sprintf("%s has no VFs", link.Name).Fix("set vfCount")
	}
	return ""
}

// doubtAbout returns why the wish's device manager must examine the interface itself, or "".
func doubtAbout(wish *v2alpha1.Wish, link v2alpha1.HostInterface) string {
	usualTypes := []string{"", "bond", "team", "veth", "vlan"}
	if wish.NIC != nil {
		usualTypes = []string{""}
	}
	isRestrictedIPvlan := wish.IPvlan != nil &&
		(wish.IPvlan.Mode != "L2" || wish.PodCapabilities == v2alpha1.CapabilitiesNetAdmin)
	switch {
	case wish.Bridge != nil:
	case link.NoCarrier:
		return link.Name + " is down or has no carrier"
	case !slices.Contains(usualTypes, link.Type):
		return link.Name + " is of the type " + advice.Word(link.Type)
	case link.IsPort && wish.SRIOV == nil:
		return link.Name + " belongs to a bridge, a bond or a VRF"
	case link.HasAddress && (wish.NIC != nil || isRestrictedIPvlan):
		return "it has an address on " + link.Name + ", and may need that NIC itself"
	}
	return ""
}
