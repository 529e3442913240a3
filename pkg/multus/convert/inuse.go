// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

// This file keeps networks out of the addresses that the input shows in use, and sets aside those that pods choose.

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

// addressesOfPod returns the addresses that Multus has given a pod on its second networks.
func addressesOfPod(o manifest.Object) (addresses []netip.Addr) {
	if o.Text("metadata", "annotations", multus.AdmittedAnnotation) != "" {
		return nil // The driver knows the addresses of its own pods.
	}
	var status []struct {
		Default bool
		IPs     []string
	}
	_ = json.Unmarshal([]byte(o.Text("metadata", "annotations", multus.NetworkStatusAnnotation)), &status) // Optional.
	for _, entry := range status {
		if !entry.Default {
			addresses = append(addresses, parseAddresses(entry.IPs)...)
		}
	}
	return addresses
}

// parseAddresses drops prefix lengths, and skips what is invalid. The webhook's check reports that.
func parseAddresses(texts []string) (addresses []netip.Addr) {
	for _, text := range texts {
		text, _, _ = strings.Cut(text, "/")
		if address, err := netip.ParseAddr(text); err == nil {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// findAddressesInUse collects the addresses of nodes, of running pods and of the IPAM plugin static.
func (c *converter) findAddressesInUse(attachments []*attachment) {
	used := sets.New(c.podAddresses...)
	requested := sets.New[netip.Addr]()
	for _, a := range attachments {
		used.Insert(a.cni.Gateways...)
		for _, address := range a.static {
			used.Insert(address.Addr())
		}
	}
	for _, w := range c.workloads {
		for i, a := range w.attachments {
			if addresses := parseAddresses(w.selections[i].IPs); a != nil && a.ipam == ipamStatic {
				used.Insert(addresses...)
			} else if a != nil && len(a.subnets) > 0 {
				requested.Insert(addresses...) // The pod could not get an excluded address.
			}
		}
	}
	used = used.Difference(requested).Insert(c.links.addresses...)
	for _, links := range c.links.states {
		for _, link := range links {
			used.Insert(link.addresses...)
		}
	}
	c.inUse = slices.SortedFunc(slices.Values(used.UnsortedList()), netip.Addr.Compare)
}

// within returns those of the sorted addresses that are in a subnet.
func within(subnet netip.Prefix, sorted []netip.Addr) []netip.Addr {
	first, _ := slices.BinarySearchFunc(sorted, subnet.Addr(), netip.Addr.Compare)
	end := first
	for end < len(sorted) && subnet.Contains(sorted[end]) {
		end++
	}
	return sorted[first:end]
}

// takenFrom returns those of the sorted addresses that the subnet could allocate. It returns none if they are all that
// the subnet has, as for the one pod that is a gateway.
func (a *attachment) takenFrom(s *subnet, inUse []netip.Addr) []netipx.IPRange {
	inUse = within(s.cidr, inUse)
	if len(inUse) == 0 {
		return nil
	}
	var free, taken netipx.IPSetBuilder
	free.AddSet(setOf(&s.ranges))
	free.RemoveSet(setOf(&s.excluded))
	allocatable := setOf(&free)
	for _, address := range inUse {
		if address != s.gateway && allocatable.Contains(address) {
			taken.Add(address)
		}
	}
	ranges := rangesOf(&taken)
	if len(ranges) == 0 || setOf(&taken).Equal(allocatable) {
		return nil
	}
	a.source.notef("changed: the subnet %s excludes the addresses that the input shows in use, such as %s",
		s.cidr, ranges[0].From())
	return ranges
}

// allowOutsideRanges remembers the addresses that a pod chooses in the attachment's subnets, but outside their ranges.
func (a *attachment) allowOutsideRanges(report *source, s multus.Selection) {
	if len(s.IPs) == 0 {
		return
	}
	whole := a.spec.DeepCopy()
	for i := range whole.Subnets {
		whole.Subnets[i].Ranges = nil
	}
	for _, address := range parseAddresses(s.IPs) {
		if whole.ManagedAddresses().Contains(address) && !a.spec.ManagedAddresses().Contains(address) {
			a.outsideRanges.Add(address)
			report.remarkf("loosened: the network of %s needs %s in its staticRanges, because the pod chooses it",
				a.name.Name, address)
		}
	}
}

// setAside keeps the addresses that the input fixes out of all dynamic ranges. Those that pods choose become the
// staticRanges of their networks, and every other network excludes them.
func (c *converter) setAside(networks []*network) {
	chosen := map[string]*netipx.IPSetBuilder{}
	fixed := c.definedAddresses()
	for _, n := range networks {
		chosen[n.name] = &netipx.IPSetBuilder{}
	}
	for _, w := range c.workloads {
		for i, a := range w.attachments {
			addresses := parseAddresses(w.selections[i].IPs)
			fixed = append(fixed, w.selections[i].Gateways...)
			if a != nil && (a.ipam == "" || a.ipam == ipamDHCP) && !a.source.failed() {
				continue // The addresses have no effect.
			}
			fixed = append(fixed, addresses...)
			for _, address := range addresses {
				if a != nil && chosen[a.parameters.Network] != nil {
					chosen[a.parameters.Network].Add(address)
				}
			}
		}
	}
	slices.SortFunc(fixed, netip.Addr.Compare)
	fixed = slices.Compact(fixed)
	for _, n := range networks {
		n.setAsideInside(setOf(chosen[n.name]))
		n.exclude(fixed)
	}
	setAsideOutside(networks)
	for _, n := range networks {
		for _, a := range n.attachments[1:] {
			a.spec.Subnets = n.attachments[0].spec.Subnets
		}
	}
}

// definedAddresses returns the static addresses and the routers of all definitions, converted or not.
func (c *converter) definedAddresses() (addresses []netip.Addr) {
	for _, a := range c.attachments {
		addresses = append(addresses, a.cni.Gateways...)
		for _, static := range a.static {
			addresses = append(addresses, static.Addr())
		}
		for _, s := range a.subnets {
			addresses = append(addresses, s.gateway)
		}
		for _, r := range a.routes {
			addresses = append(addresses, r.via)
		}
	}
	return addresses
}

// setAsideInside turns the chosen addresses of the network's ranges into staticRanges.
func (n *network) setAsideInside(chosen *netipx.IPSet) {
	if len(chosen.Ranges()) == 0 {
		return
	}
	a := n.attachments[0]
	limit := max(1, maxStaticRanges-len(n.outsideRanges().Ranges()))
	for i := range a.spec.Subnets {
		dynamic, _ := a.spec.Addresses(i) // The spec is valid.
		var inside netipx.IPSetBuilder
		inside.AddSet(chosen)
		inside.Intersect(dynamic)
		s := &a.spec.Subnets[i]
		ranges := rangesOf(&inside)
		if len(ranges) == 0 || s.PerNode != nil {
			continue
		}
		for _, r := range joinClosest(ranges, limit) {
			s.StaticRanges = append(s.StaticRanges, v2alpha1.AddressRange{From: r.From().String(), To: r.To().String()})
		}
		a.source.remarkf("changed: the subnet %s keeps the addresses that pods choose in its staticRanges, such as %s",
			s.CIDR, ranges[0].From())
	}
}

// exclude removes the sorted addresses from the network's dynamic ranges. A subnet with only one address is meant for
// the pod that has it, such as a gateway.
func (n *network) exclude(fixed []netip.Addr) {
	a := n.attachments[0]
	for i := range a.spec.Subnets {
		s := &a.spec.Subnets[i]
		candidates := within(s.Prefix(), fixed)
		if len(candidates) == 0 {
			continue
		}
		dynamic, _ := a.spec.Addresses(i) // The spec is valid.
		for _, address := range candidates {
			switch {
			case !dynamic.Contains(address) || v2alpha1.CountAddresses(dynamic) == 1:
			case len(s.Exclude) >= maxExcluded:
				a.source.notef("changed: the subnet %s has too many exclusions, so any pod can get %s, which the input "+
					"uses elsewhere; narrow its range", s.CIDR, address)
			default:
				s.Exclude = append(s.Exclude, address.String())
				a.source.notef("changed: the subnet %s excludes %s, which the input uses as a router or a fixed "+
					"address; if this network's pod is to have it, make it the whole range", s.CIDR, address)
			}
		}
	}
}

func (n *network) outsideRanges() *netipx.IPSet {
	var all netipx.IPSetBuilder
	for _, a := range n.attachments {
		all.AddSet(setOf(&a.outsideRanges))
	}
	return setOf(&all)
}

// setAsideOutside adds the chosen addresses outside the ranges to the staticRanges. It skips the addresses of other
// networks in the same VLAN, with which a network would conflict.
func setAsideOutside(networks []*network) {
	managed := map[int32]*netipx.IPSetBuilder{}
	for _, n := range networks {
		spec := &n.attachments[0].spec
		if managed[spec.Vlan] == nil {
			managed[spec.Vlan] = &netipx.IPSetBuilder{}
		}
		managed[spec.Vlan].AddSet(spec.ManagedAddresses())
	}
	for _, n := range networks {
		var wanted netipx.IPSetBuilder
		wanted.AddSet(n.outsideRanges())
		if len(rangesOf(&wanted)) == 0 {
			continue
		}
		spec := &n.attachments[0].spec
		wanted.RemoveSet(setOf(managed[spec.Vlan]))
		for _, r := range rangesOf(&wanted) {
			for i := range spec.Subnets {
				if s := &spec.Subnets[i]; s.Prefix().Contains(r.From()) && len(s.StaticRanges) < maxStaticRanges {
					s.StaticRanges = append(s.StaticRanges, v2alpha1.AddressRange{From: r.From().String(), To: r.To().String()})
					managed[spec.Vlan].AddRange(r)
				}
			}
		}
	}
}
