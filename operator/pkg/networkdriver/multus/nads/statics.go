// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
)

// Agents refuse a pod whose static address another network reserves, however old either is. This file lets the NAD that
// was in effect first stay in effect. Only an object that is stored, or is about to be, can block a NAD, because a
// restart of the operator keeps those.

// static is an address in a present template or class. That of a class has no namespace.
type static struct {
	multus.Static
	segment *networkSpec
	// followers counts the addresses of the same namespace that directly follow this one in the sorted list.
	followers int
	// isTaken is nil until it is known whether a present network reserves the address.
	isTaken *bool
}

// findStatics returns the static addresses by VLAN, sorted.
func (p *placer) findStatics() map[int32][]*static {
	byVLAN := map[int32][]*static{}
	add := func(from parameters, namespace string, fromLiveNAD bool, isTrusted func(*network) bool) {
		n := p.byName[from.network]
		if len(from.addresses) == 0 || n == nil || len(n.Spec.Subnets) > 0 || !isTrusted(n) {
			return
		}
		segment := n.Spec.Segments()[0]
		for _, address := range from.addresses {
			byVLAN[segment.Vlan] = append(byVLAN[segment.Vlan], &static{segment: segment, Static: multus.Static{
				Addr: address.Addr(), Namespace: namespace, Network: n.Name,
				MayRoute: namespace == "" || (!fromLiveNAD && !isLive(n)),
			}})
		}
	}
	for key, t := range p.templates { // Tenants can write templates, so the network has to confirm each.
		add(p.memos.parametersOf(t), key.Namespace, isLive(t), func(n *network) bool {
			return slices.Contains(p.memos.factsOf(n).listed, key.String())
		})
	}
	for i := range p.classes { // In a restricted pool, the converter puts a static address into a class.
		add(p.memos.classParametersOf(&p.classes[i]), "", false, func(*network) bool { return true })
	}
	for _, statics := range byVLAN {
		sortStatics(statics)
	}
	return byVLAN
}

func sortStatics(statics []*static) {
	slices.SortFunc(statics, func(a, b *static) int { return a.Addr.Compare(b.Addr) })
	for i, s := range slices.Backward(statics) {
		s.followers = 0
		if i+1 < len(statics) && s.Namespace == statics[i+1].Namespace {
			s.followers = statics[i+1].followers + 1
		}
	}
}

// checkNewStatics decides between a static address and a range that the operator first sees in the same pass. The static
// address wins, because a range can exclude it.
func (p *placer) checkNewStatics() {
	changed := map[int32]bool{}
	for _, r := range p.requests {
		if r.invalid != nil || !r.hasChanged || r.forms[0].Network == nil || len(r.forms[0].Network.Subnets) > 0 {
			continue
		}
		segment := r.forms[0].Network
		addresses, _ := r.forms[0].StaticAddresses()
		for _, address := range addresses {
			changed[segment.Vlan] = true
			p.statics[segment.Vlan] = append(p.statics[segment.Vlan], &static{
				segment: segment, Static: multus.Static{Addr: address.Addr(), Namespace: r.key.Namespace, Network: r.name},
			})
		}
	}
	for vlan := range changed {
		sortStatics(p.statics[vlan])
	}
	for _, r := range p.requests {
		if r.invalid == nil && r.hasChanged && r.forms[0].Network != nil && changed[r.forms[0].Network.Vlan] {
			r.invalid = p.checkStatics(r)
			r.holds = r.invalid != nil && r.needsCurrent()
		}
	}
}

// checkStatics refuses a NAD that would stop the pods of another namespace, or whose own static address is reserved. The
// errors name no other NAD.
func (p *placer) checkStatics(r *request) error {
	d := r.forms[0]
	if d.Network == nil {
		return nil
	}
	own := multus.Static{Namespace: r.key.Namespace}
	if r.current != nil && slices.Equal(p.memos.factsOf(r.current).listed, []string{r.name}) {
		own.Network = r.current.Name
	}
	if len(p.statics[d.Network.Vlan]) > 0 && !p.keepsNetwork(r) {
		if s := p.stoppedBy(d, own); s != nil {
			return fmt.Errorf("%s is the static address of another NetworkAttachmentDefinition on the same L2 segment; "+
				"exclude it from the range, or if its pod is to be the gateway, ask an administrator to convert that "+
				"definition", s.Addr)
		}
	}
	if !r.hasChanged {
		return nil
	}
	addresses, areDefaults := d.StaticAddresses()
	for _, address := range addresses {
		own.Addr = address.Addr()
		if !areDefaults && p.isReserved(own, d.Network, p.goesOnAllocating) {
			return fmt.Errorf("another network on the same L2 segment allocates %s; choose an address outside that "+
				"network's ranges, or have it excluded there", own.Addr)
		}
		if p.isReserved(own, d.Network, reservingNetwork.IsForeignGateway) {
			return fmt.Errorf("%s is a gateway of another network on the same L2 segment; choose another address, or "+
				"ask an administrator to convert this version", own.Addr)
		}
	}
	return nil
}

// keepsNetwork reports whether the NAD fits the network that it is on, and therefore reserves nothing new.
func (p *placer) keepsNetwork(r *request) bool {
	return r.current != nil && p.storedFormFor(r, r.current) != nil
}

// stoppedBy returns a static address that a form reserves, and no present network does. It skips those of the NAD's own
// namespace and network.
func (p *placer) stoppedBy(d *convert.Definition, own multus.Static) *static {
	statics := p.statics[d.Network.Vlan]
	reserved := p.memos.reservedByForm(d)
	for _, r := range slices.Concat(reserved.Managed.Ranges(), reserved.Routers.Ranges()) {
		i, _ := slices.BinarySearchFunc(statics, r.From(), func(s *static, a netip.Addr) int { return s.Addr.Compare(a) })
		for ; i < len(statics) && r.Contains(statics[i].Addr); i++ {
			switch s := statics[i]; {
			case s.Namespace == own.Namespace:
				i += s.followers // A tenant can have any number of both ranges and addresses.
			case s.Network != own.Network && refuses(reserved, s.Static) && p.isBeside(d.Network, s.segment) && !p.isTaken(s):
				return s
			}
		}
	}
	return nil
}

func refuses(r multus.Reserved, s multus.Static) bool { return r.Allocates(s) || r.IsForeignGateway(s) }

// isTaken reports whether a present network reserves the address already. Such an address blocks no NAD, or a tenant
// could stop the edits of a range by writing one of its addresses into a template.
func (p *placer) isTaken(s *static) bool {
	if s.isTaken == nil {
		s.isTaken = new(p.isReserved(s.Static, s.segment, func(n reservingNetwork, s multus.Static) bool {
			return refuses(n.Reserved, s)
		}))
	}
	return *s.isTaken
}

// goesOnAllocating is false for an address that all NADs of a network are giving up. Edits that need each other would
// otherwise refuse each other forever.
func (p *placer) goesOnAllocating(n reservingNetwork, s multus.Static) bool {
	if !n.Allocates(s) {
		return false
	}
	names := p.memos.factsOf(n.network).listed
	return len(names) == 0 || slices.ContainsFunc(names, func(name string) bool {
		nad := p.nadsByName()[name]
		return nad == nil || nad.err != nil ||
			(nad.forms[0].Network != nil && p.memos.reservedByForm(nad.forms[0]).Allocates(s))
	})
}

func (c *cluster) indexNADs() map[string]*nad {
	byName := make(map[string]*nad, len(c.nads))
	for _, nad := range c.nads {
		byName[nad.name] = nad
	}
	return byName
}

// isReserved reports whether a rule applies to the address and another present network on its L2 segment.
func (p *placer) isReserved(s multus.Static, segment *networkSpec, rule func(reservingNetwork, multus.Static) bool) bool {
	return slices.ContainsFunc(p.reserving(), func(n reservingNetwork) bool {
		return n.Name != s.Network && rule(n, s) && p.isBeside(&n.Spec, segment)
	})
}

type reservingNetwork struct {
	multus.Reserved
	*network
}

// findReserving returns the present networks that reserve any address.
func (c *cluster) findReserving() (found []reservingNetwork) {
	for _, n := range c.networks {
		if len(n.Spec.Subnets)+len(n.Spec.Routes)+len(n.Spec.Rails) > 0 {
			reserved := c.memos.reservedBy.get(versionOf(n), func() multus.Reserved { return multus.ReservedBy(n) })
			found = append(found, reservingNetwork{reserved, n})
		}
	}
	return found
}

func (c *cluster) isBeside(spec, segment *networkSpec) bool {
	return slices.ContainsFunc(spec.Segments(), func(s *networkSpec) bool {
		return s.Reaches(segment.Vlan, segment.Pools, c.segments) != ""
	})
}
