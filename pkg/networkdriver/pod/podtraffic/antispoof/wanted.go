// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package antispoof

import (
	"cmp"
	"net/netip"
	"slices"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// This file decides from which addresses an interface may send. For example, a pod has net1 with 192.168.1.50/24 and
// net2 with 192.168.1.51/24 in one network, and net3 with 10.0.0.7/24 in a network of another VLAN. For net1:
//
//   - Addresses has 192.168.1.50. It also has 192.168.1.51, because net2 is on the same L2 segment.
//   - Elsewhere.Addresses has 10.0.0.7, because Linux sends from any address of the pod through the interface that has
//     the route.
//   - Elsewhere.Except has 192.168.1.0/24. If net3 had an address in that subnet, net1 could not send from it, because
//     it may belong to a neighbor of net1.

// Wanted is what the rows say about an interface's sources. [Wanted.read] adds what only the kernel knows.
type Wanted struct {
	sources firewall.Sources
	links   []link
	// learned are the interface's addresses from SLAAC.
	learned  []string
	hasSLAAC bool
	others   []sibling
	// hasChosenSources is true if the interface may send from an address that a claim has chosen for another one.
	hasChosenSources bool
	// overhears says how the pod can receive frames for others, or is empty.
	overhears string
	// overhearsByChoice is true if an administrator has chosen that.
	overhearsByChoice bool
}

// overhearer is a prepared device that cannot always keep the frames of other hosts or VLANs from its pod.
type overhearer interface {
	// Overhears returns from memory how a pod with NET_RAW can get such frames, with the fix, or "".
	Overhears(types.DeviceConfig) string
}

// permittedOverhearer is an [overhearer] whose cause can be an administrator's choice, which needs no fix.
type permittedOverhearer interface {
	OverhearsByChoice(types.DeviceConfig) bool
}

// sibling is another interface of the pod.
type sibling struct {
	link
	kind    string
	learned []string
	// hasGivenMAC is false if the tenant may have chosen the MAC address, and with it the addresses from SLAAC.
	hasGivenMAC bool
}

// link has the MAC address so that its change outdates the rules.
type link struct {
	index int
	mac   string
}

func wantedOf(i podinterface.Interface, pod []*tables.DRAAllocation) Wanted {
	config := i.Config()
	own := prefixesOf(i)
	w := Wanted{learned: i.Link().Learned, hasSLAAC: config.SLAAC() != nil, sources: firewall.Sources{
		Addresses: addressesIn(own), Routers: config.Routers(), Tags: tagsOf(config),
		Infrastructure: config.Joined != nil && config.Joined.AllowInfrastructure,
		FollowsParent:  i.Stored().PreparedDevice.Link().Kind == "ipvlan",
	}}
	for _, member := range i.Present() {
		w.links = append(w.links, link{member.Attachment.DeviceIndex(), member.Attachment.MAC})
		if device, ok := member.PreparedDevice.(overhearer); ok && w.overhears == "" {
			w.overhears = device.Overhears(member.Config)
		}
		if device, ok := member.PreparedDevice.(permittedOverhearer); ok && device.OverhearsByChoice(member.Config) {
			w.overhearsByChoice = true
		}
	}
	s := &w.sources
	s.Elsewhere.Except = subnetsOf(config, slices.Concat(own, parse(w.learned)))
	s.IPv4.Assigned = slices.ContainsFunc(s.Addresses, netip.Addr.Is4) || config.UsesDHCP()
	s.IPv6.Assigned = slices.ContainsFunc(s.Addresses, func(a netip.Addr) bool { return a.Is6() && !a.IsLinkLocalUnicast() })
	if slaac := config.SLAAC(); slaac != nil {
		s.IPv6.Assigned = true
		s.InterfaceIDs = [][8]byte{slaac.ID()}
	}
	s.IPv4.OnlyOwn = s.IPv4.Assigned || s.IPv6.Assigned
	s.IPv6.OnlyOwn = s.IPv4.OnlyOwn

	// A claim's own sysctls count only without a network, or a tenant could lift the network's check.
	forwards := false
	v4 := config.InterfaceSysctlIPv4
	v6 := config.InterfaceSysctlIPv6
	if n := config.Joined; n != nil {
		settings := config.LinkSettings()
		forwards = ptr.Deref(n.Interface.Forwarding, false)
		v4 = settings.SysctlIPv4
		v6 = settings.SysctlIPv6
	}
	isOn := func(value string) bool { return value != "" && value != "0" && value != "-1" }
	s.IPv4.Forwards, s.IPv6.Forwards = forwards || isOn(v4["forwarding"]), forwards || isOn(v6["forwarding"])

	for _, other := range podinterface.Of(pod) {
		if other.ID() != i.ID() {
			w.addOther(other, i)
		}
	}
	return w
}

// addOther allows the addresses of another interface of the pod, because Linux sends from any of its addresses through
// the interface that has the route.
func (w *Wanted) addOther(i, own podinterface.Interface) {
	s := &w.sources
	config := i.Config()
	addrs := slices.DeleteFunc(addressesIn(prefixesOf(i)), netip.Addr.IsLinkLocalUnicast)
	if config.Network == own.Config().Network {
		s.Former = append(s.Former, addrs...)
	}
	switch isChosen := config.Joined == nil || config.BringsAddresses(); {
	case sharesSegment(own, i):
		s.Addresses = append(s.Addresses, addrs...)
	case isChosen:
		// Without a subnet of its family, an address that a tenant has chosen could be that of a neighbor.
		addrs = slices.DeleteFunc(addrs, func(a netip.Addr) bool {
			return (a.Is4() && !s.IPv4.Assigned) || (a.Is6() && !s.IPv6.Assigned)
		})
		w.hasChosenSources = w.hasChosenSources || (len(addrs) > 0 && !config.KeepAddresses)
		fallthrough
	default:
		s.Elsewhere.Addresses = append(s.Elsewhere.Addresses, addrs...)
	}
	if slaac := config.SLAAC(); slaac != nil {
		s.Elsewhere.InterfaceIDs = append(s.Elsewhere.InterfaceIDs, slaac.ID())
	}
	if a := i.Link(); a != nil && a.IfIndex != 0 {
		w.others = append(w.others, sibling{
			link: link{a.IfIndex, a.MAC}, kind: i.Stored().PreparedDevice.Link().Kind, learned: a.Learned,
			hasGivenMAC: config.Joined != nil && (config.MAC == "" || config.MACIsDerived),
		})
	}
}

// prefixesOf returns the addresses that the driver has given the interface.
func prefixesOf(i podinterface.Interface) []netip.Prefix {
	texts := i.Addresses()
	if i.Config().KeepAddresses && i.Link() != nil {
		texts = append(texts, i.Link().IPs...)
	}
	return append(parse(texts), i.Stored().ServiceAddresses.Prefixes()...)
}

func parse(texts []string) (prefixes []netip.Prefix) {
	for _, text := range texts {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes
}

func addressesIn(prefixes []netip.Prefix) (addrs []netip.Addr) {
	for _, prefix := range prefixes {
		addrs = append(addrs, prefix.Addr())
	}
	return addrs
}

// subnetsOf returns the subnets that are known to be on the interface's segment.
func subnetsOf(config types.DeviceConfig, own []netip.Prefix) []netip.Prefix {
	subnets := []netip.Prefix{netip.MustParsePrefix("fe80::/10")}
	for _, prefix := range own {
		subnets = append(subnets, prefix.Masked())
	}
	for _, r := range ptr.Deref(config.InPod(), types.Network{}).Routes {
		if !r.Via.IsValid() && r.To.Addr().IsGlobalUnicast() {
			subnets = append(subnets, r.To)
		}
	}
	return subnets
}

// sharesSegment reports whether the pod could as well send through the other interface.
func sharesSegment(own, other podinterface.Interface) bool {
	a := own.Stored()
	b := other.Stored()
	switch {
	case a.Pool == b.Pool && a.Config.VLAN() == b.Config.VLAN():
		return true
	case a.Config.Network != "" || b.Config.Network != "":
		return a.Config.Network == b.Config.Network
	case a.Config.KeepAddresses && !b.Config.KeepAddresses:
		return false // The claim could not have chosen that address for this interface.
	case b.PreparedDevice.Link().Kind == "dummy":
		return false
	}
	// Without networks, only equal subnets show it.
	for _, p := range prefixesOf(own) {
		for _, q := range prefixesOf(other) {
			if p.Masked() == q.Masked() {
				return true
			}
		}
	}
	return false
}

// tagsOf leaves out the VLAN of a trunk's untagged frames, whose tag would evade the check of their addresses.
func tagsOf(config types.DeviceConfig) (tags []types.VLANRange) {
	port := ptr.Deref(config.BridgePort, types.BridgePort{})
	n := config.InPod()
	getsAddresses := n != nil && (len(n.Addresses) > 0 || config.UsesDHCP() || config.SLAAC() != nil)
	if port.TaggedOnly || !getsAddresses {
		return port.Trunk
	}
	own := cmp.Or(config.VLAN(), 1)
	for _, r := range port.Trunk {
		if r.First < own {
			tags = append(tags, types.VLANRange{First: r.First, Last: min(r.Last, own-1)})
		}
		if r.Last > own {
			tags = append(tags, types.VLANRange{First: max(r.First, own+1), Last: r.Last})
		}
	}
	return tags
}
