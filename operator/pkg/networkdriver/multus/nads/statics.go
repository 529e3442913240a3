// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package nads

import (
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
)

// Agents refuse a pod whose static address another network reserves, however old either is. This file lets the NAD that
// was in effect first stay in effect. It compares a NAD only with stored objects, because these outlast the operator.

// static is an address in a present template or class. That of a class has no namespace.
type static struct {
	multus.Static
	segment *networkSpec
	// isTaken is nil until it is known whether a present network reserves the address.
	isTaken *bool
}

// findStatics returns the static addresses by VLAN, sorted.
func (p *placer) findStatics() map[int32][]*static {
	byVLAN := map[int32][]*static{}
	add := func(from parameters, namespace string, isTrusted func(*network) bool) {
		n := p.byName[from.network]
		if len(from.addresses) == 0 || n == nil || len(n.Spec.Subnets) > 0 || !isTrusted(n) {
			return
		}
		segment := n.Spec.Segments()[0]
		for _, address := range from.addresses {
			byVLAN[segment.Vlan] = append(byVLAN[segment.Vlan], &static{segment: segment, Static: multus.Static{
				Addr: address.Addr(), Namespace: namespace, Network: n.Name, MayRoute: namespace == "" || !isLive(n),
			}})
		}
	}
	for key, t := range p.templates { // Tenants can write templates, so the network has to confirm each.
		add(p.memos.parametersOf(t), key.Namespace, func(n *network) bool {
			return slices.Contains(p.memos.factsOf(n).listed, key.String())
		})
	}
	for i := range p.classes { // In a restricted pool, the converter puts a static address into a class.
		add(p.memos.classParametersOf(&p.classes[i]), "", func(*network) bool { return true })
	}
	for _, statics := range byVLAN {
		slices.SortFunc(statics, func(a, b *static) int { return a.Addr.Compare(b.Addr) })
	}
	return byVLAN
}

// checkStatics refuses a NAD that would stop the pods of another namespace, or would make its own pods their gateway.
// The errors name no other NAD.
func (p *placer) checkStatics(r *request) error {
	d := r.forms[0]
	if d.Network == nil {
		return nil
	}
	own := multus.Static{Namespace: r.key.Namespace}
	if r.current != nil {
		own.Network = r.current.Name
	}
	if s := p.stoppedBy(d, own); s != nil {
		return fmt.Errorf("%s is the static address of another NetworkAttachmentDefinition on the same L2 segment; "+
			"exclude it from the range, or if its pod is to be the gateway, ask an administrator to convert that "+
			"definition", s.Addr)
	}
	if !r.hasChanged {
		return nil
	}
	for _, address := range d.StaticAddresses() {
		if own.Addr = address.Addr(); p.isReserved(own, d.Network, multus.Reserved.IsForeignGateway) {
			return fmt.Errorf("%s is a gateway of another network on the same L2 segment; choose another address, or "+
				"ask an administrator to convert this version", own.Addr)
		}
	}
	return nil
}

// stoppedBy returns a static address that a form reserves, and no present network does. It skips those of the NAD's own
// namespace and network.
func (p *placer) stoppedBy(d *convert.Definition, own multus.Static) *static {
	statics := p.statics[d.Network.Vlan]
	if len(statics) == 0 {
		return nil
	}
	reserved := p.memos.reserved.get(d, func() multus.Reserved { return multus.ReservedBy(liveNetwork("", d)) })
	for _, r := range slices.Concat(reserved.Managed.Ranges(), reserved.Routers.Ranges()) {
		for _, s := range within(r, statics) {
			isRelated := s.Namespace == own.Namespace || s.Network == own.Network
			if !isRelated && refuses(reserved, s.Static) && p.isBeside(d.Network, s.segment) && !p.isTaken(s) {
				return s
			}
		}
	}
	return nil
}

func refuses(r multus.Reserved, s multus.Static) bool { return r.Allocates(s) || r.IsForeignGateway(s) }

func within(r netipx.IPRange, sorted []*static) []*static {
	compare := func(s *static, addr netip.Addr) int { return s.Addr.Compare(addr) }
	first, _ := slices.BinarySearchFunc(sorted, r.From(), compare)
	end := first
	for end < len(sorted) && r.Contains(sorted[end].Addr) {
		end++
	}
	return sorted[first:end]
}

// isTaken keeps a static address that came later from blocking the NADs in whose range it is.
func (p *placer) isTaken(s *static) bool {
	if s.isTaken == nil {
		s.isTaken = new(p.isReserved(s.Static, s.segment, refuses))
	}
	return *s.isTaken
}

// isReserved reports whether a rule applies to the address and a present network on its L2 segment.
func (p *placer) isReserved(s multus.Static, segment *networkSpec, rule func(multus.Reserved, multus.Static) bool) bool {
	return slices.ContainsFunc(p.reserving(), func(n reservingNetwork) bool {
		return rule(n.Reserved, s) && p.isBeside(n.spec, segment)
	})
}

type reservingNetwork struct {
	multus.Reserved
	spec *networkSpec
}

// findReserving returns the present networks that reserve any address.
func (c *cluster) findReserving() (found []reservingNetwork) {
	for _, n := range c.networks {
		if len(n.Spec.Subnets)+len(n.Spec.Routes)+len(n.Spec.Rails) > 0 {
			reserved := c.memos.reservedBy.get(versionOf(n), func() multus.Reserved { return multus.ReservedBy(n) })
			found = append(found, reservingNetwork{reserved, &n.Spec})
		}
	}
	return found
}

func (c *cluster) isBeside(spec, segment *networkSpec) bool {
	return slices.ContainsFunc(spec.Segments(), func(s *networkSpec) bool {
		return s.Reaches(segment.Vlan, segment.Pools, c.segments) != ""
	})
}
