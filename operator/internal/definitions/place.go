// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package definitions

import (
	"errors"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/internal/multus"
	"github.com/cilium/networkdriver/internal/multus/convert"
)

// errOverlap does not name the other network, whose name can contain another tenant's.
var errOverlap = errors.New("its addresses overlap with those of another network on the same L2 segment; " +
	"use a separate range, or give all NetworkAttachmentDefinitions with this range the same settings and ask an " +
	"administrator whether that network selects this namespace")

// placer puts NADs on networks.
type placer struct {
	Settings
	*cluster
	// byName has the networks that can stay. ownOf maps the name of a NAD to the operator's network that lists it.
	byName, ownOf map[string]*network
	requests      []*request

	// slots are sorted by age, and slotOf finds that of a present network.
	slots  []*slot
	slotOf map[*network]*slot
}

// slot is a network during the placement.
type slot struct {
	// present is nil if the network is new.
	present, wanted *network
	// isFixed is true if something depends on the settings in wanted.
	isFixed bool
	// holders may go on using the network with their previous versions.
	holders []*request
}

// place gives each request a form and a slot, or a refusal. A NAD that a present network fits comes first, so no NAD
// loses its network to another.
func (p *placer) place() {
	p.reset()
	var changed, added []*request
	for _, r := range p.requests {
		r.form, r.slot, r.refusal = nil, nil, r.invalid
		switch {
		case r.refusal != nil:
		case r.forms[0].Network == nil:
			if r.refusal = r.checkEnforcement(unenforced); r.refusal == nil {
				r.form = r.forms[0]
			}
		case p.joinAny(r):
		case r.current != nil:
			changed = append(changed, r)
		default:
			added = append(added, r)
		}
	}
	for _, r := range slices.Concat(changed, added) {
		if !p.joinAny(r) {
			r.refusal = p.provide(r)
		}
	}
}

func (p *placer) reset() {
	p.slots, p.slotOf = nil, map[*network]*slot{}
	for _, n := range p.networks {
		if p.byName[n.Name] != nil {
			p.slotOf[n] = &slot{present: n, wanted: n}
			p.slots = append(p.slots, p.slotOf[n])
		}
	}
	requested := sets.New[*template]()
	for _, r := range p.requests {
		if requested.Insert(r.previous); r.holds {
			p.slotOf[r.current].holders = append(p.slotOf[r.current].holders, r)
		}
	}
	// A converted template needs its network also after its NAD has been deleted.
	for key, t := range p.templates {
		if isLive(t) || requested.Has(t) {
			continue
		}
		if n := p.byName[networkOf(t)]; n != nil && !isOwn(n) && lists(n, key) {
			p.slotOf[n].isFixed = true
		}
	}
}

// joinAny puts a NAD on a network that fits it, preferably its current one.
func (p *placer) joinAny(r *request) bool {
	join := func(s *slot) bool {
		// Without subnets, sharing a network would have no benefit, and would extend one NAD's policies to the other.
		if isOwn(s.wanted) && len(s.wanted.Spec.Subnets) == 0 && s.isFixed {
			return false
		}
		return r.take(s, p.formFor(r, s.wanted))
	}
	return r.current != nil && join(p.slotOf[r.current]) || slices.ContainsFunc(p.slots, join)
}

func (r *request) take(s *slot, form *convert.Definition) bool {
	if form != nil {
		r.form, r.slot, s.isFixed = form, s, true
	}
	return form != nil
}

// formFor returns the form in which a network fits a NAD, or nil. The administrator's network must select the NAD's
// namespace already, and may have more pools and a stricter policy.
func (p *placer) formFor(r *request, n *network) *convert.Definition {
	if r.invalid != nil || r.forms[0].Network == nil || len(n.Spec.Subnets) == 0 && !lists(n, r.key) {
		return nil
	}
	if d := r.forms[0]; isOwn(n) {
		e := p.ownEnforcement(&n.Spec)
		if e >= r.least && e == p.ownEnforcement(d.Network) && slices.Equal(n.Spec.Pools, d.Network.Pools) &&
			sameSettings(n.Spec, *d.Network) {
			return d
		}
		return nil
	}
	for _, d := range r.forms {
		hasPools := len(n.Spec.Pools) == 0 || sets.New(n.Spec.Pools...).HasAll(d.Network.Pools...)
		if hasPools && enforcementOf(&n.Spec) >= max(r.least, enforcementOf(d.Network)) &&
			sameSettings(n.Spec, *d.Network) && selects(n, r.namespaceLabels) {
			return d
		}
	}
	return nil
}

// provide changes or adds a network for a NAD that none fits. It prefers a change, because a new network would conflict
// with the addresses that pods still hold.
func (p *placer) provide(r *request) error {
	for _, d := range r.forms {
		switch obstacles := p.obstacles(d); {
		case len(obstacles) == 0 && r.current != nil && p.change(p.slotOf[r.current], r, d),
			len(obstacles) == 1 && p.change(obstacles[0], r, d):
			return nil
		}
	}
	d := r.forms[0]
	if err := r.checkEnforcement(p.ownEnforcement(d.Network)); err != nil {
		return err
	}
	// In a conflict the older network wins, so a tenant could otherwise disable a newer network by editing a NAD.
	if len(p.obstacles(d)) > 0 {
		return errOverlap
	}
	s := &slot{wanted: &network{ObjectMeta: metav1.ObjectMeta{Name: p.freeName(r)}, Spec: *d.Network}}
	metav1.SetMetaDataLabel(&s.wanted.ObjectMeta, multus.LiveLabel, "true")
	p.slots = append(p.slots, s)
	r.take(s, d)
	return nil
}

// checkEnforcement refuses a change that would end or weaken the enforcement that someone has asked for.
func (r *request) checkEnforcement(e enforcement) error {
	if e >= r.least {
		return nil
	}
	return fmt.Errorf("its network enforces policies; add the annotation %s=%s, or ask an administrator to change the "+
		"network's spec.policy", multus.PolicyAnnotation, r.least.mode())
}

// obstacles returns the networks that overlap a form's addresses and will not be deleted.
func (p *placer) obstacles(d *convert.Definition) (obstacles []*slot) {
	wanted := &network{Spec: *d.Network}
	for _, s := range p.slots {
		if p.overlap(wanted, s.wanted) && (s.isFixed || len(s.holders) > 0 || !isOwn(s.wanted) || p.hasAddresses(s.present)) {
			obstacles = append(obstacles, s)
		}
	}
	return obstacles
}

// change gives a network the settings of a form, if all its users ask for them.
func (p *placer) change(s *slot, r *request, d *convert.Definition) bool {
	if s.isFixed || !isOwn(s.present) && !r.mayChange(s.present) {
		return false
	}
	n := s.present.DeepCopy()
	n.Spec = *d.Network
	n.Spec.NamespaceSelector, n.Spec.Policy = s.present.Spec.NamespaceSelector, s.present.Spec.Policy
	metav1.SetMetaDataLabel(&n.ObjectMeta, multus.LiveLabel, "true")
	if isOwn(s.present) {
		n.Spec.Policy = newPolicy(p.ownEnforcement(d.Network), attachmentsOf(s.present))
	} else if e := enforcementOf(d.Network); e > enforcementOf(&n.Spec) {
		n.Spec.Policy = newPolicy(e, slices.Concat(attachmentsOf(s.present), listed(n)))
	}
	if slices.ContainsFunc(s.holders, func(holder *request) bool { return p.formFor(holder, n) == nil }) ||
		!r.take(s, p.formFor(r, n)) {
		return false
	}
	s.wanted = n
	return true
}

// mayChange reports whether the administrator has converted a network from the NAD, and the NAD has changed since. A
// NAD without a template may be waiting for the administrator's, unless the operator has changed the network before.
func (r *request) mayChange(n *network) bool {
	return lists(n, r.key) && r.hasChanged && (r.current == n || isLive(n)) &&
		!ownName.MatchString(n.Name) // The label would make such a network the operator's.
}

// freeName returns a name that reveals nothing about the NAD. A network that was deleted gets its former name, and so
// the addresses of its running pods stay valid.
func (p *placer) freeName(r *request) string {
	isTaken := func(name string) bool {
		return slices.ContainsFunc(p.networks, func(n *network) bool { return n.Name == name }) ||
			slices.ContainsFunc(p.slots, func(s *slot) bool { return s.wanted.Name == name })
	}
	if former := networkOf(p.templates[r.key]); ownName.MatchString(former) && !isTaken(former) {
		return former
	}
	for name := r.key.String(); ; {
		if name = namePrefix + digest(name); !isTaken(name) {
			return name
		}
	}
}
