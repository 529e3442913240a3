// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/managedby"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
)

// This file decides which network serves each NetworkAttachmentDefinition (NAD). A "request" is a NAD during that
// decision, a "form" is one of the ways to convert it, and a "slot" is a network that exists or is about to be
// created.
//
// For example, the new NADs team-a/lan and team-b/lan both have 10.0.0.0/24 on the same parent, with the same
// settings. No network fits team-a/lan, so provide adds a slot for it. That slot fits team-b/lan, which joins it, so
// that the pods of both get their addresses from one network. The slot is now "fixed", because NADs depend on its
// settings. A third NAD has 10.0.0.0/25 on that parent. No slot fits it, and the fixed slot is an "obstacle" to a new
// network, so the third NAD is refused with errOverlap.
//
// If team-a/lan were the network's only NAD and were edited, the slot would not be fixed. Then change would give the
// network the new settings, because a new network would conflict with the addresses that pods still have.

// errOverlap does not name the other network, whose name can contain another tenant's.
var errOverlap = errors.New("its addresses overlap with those of another network on the same L2 segment; " +
	"use a separate range, or give all NetworkAttachmentDefinitions with this range the same settings and ask an " +
	"administrator whether that network selects this namespace")

// errOtherForm applies whatever the ranges are. Agents take the two forms for two L2 segments, and a tenant can change a
// range while pods still have its addresses.
var errOtherForm = errors.New("another network has its VLAN in the other form, such as the parent eth1.10 beside VLAN " +
	"10 of eth1, so overlapping addresses would go unnoticed; use the type and mode of the other " +
	"NetworkAttachmentDefinitions in that VLAN, or ask an administrator to convert this one")

var errNameOfNetwork = errors.New("a network that enforces policies has its name, so it would change what those " +
	"policies mean; use another name")

// placer puts NADs on networks.
type placer struct {
	Settings
	*cluster
	// byName has the networks that can stay. ownOf maps the name of a NAD to the operator's network that lists it.
	byName, ownOf map[string]*network
	requests      []*request
	// These serve [placer.checkStatics]. Most passes call neither function.
	statics    map[int32][]*static
	reserving  func() []reservingNetwork
	nadsByName func() map[string]*nad

	passLimits
	// hasWaited has the namespaces in which an edit has had to wait for its turn.
	hasWaited sets.Set[string]

	// slots are sorted by age, and slotOf finds that of a present network.
	slots  []*slot
	slotOf map[*network]*slot
	// bySubnet has the slots by each first subnet that they have had.
	bySubnet map[netip.Prefix][]*slot
}

// slot is a network during the placement.
type slot struct {
	// present is nil if the network is new.
	present, wanted *network
	// facts are those of wanted.
	*facts
	// isFixed is true if something depends on the settings in wanted.
	isFixed bool
	// holders may go on using the network with their previous versions.
	holders []*request
}

// place gives each request a form and a slot, or a refusal. A NAD that a present network fits comes first, so no NAD
// loses its network to another.
func (p *placer) place() {
	p.reset()
	var changed, added, outdated []*request
	for _, r := range p.requests {
		r.form = nil
		r.slot = nil
		r.refusal = r.invalid
		r.keepsTemplate = false
		switch {
		case r.refusal != nil:
		case r.current != nil && p.join(r, p.slotOf[r.current]),
			!r.hasChanged && r.forms[0].Network == nil && p.provide(r) == nil:
			if r.hasChanged {
				outdated = append(outdated, r)
			}
		case r.current != nil:
			changed = append(changed, r)
		default:
			added = append(added, r)
		}
	}
	pending := slices.Concat(changed, added, outdated)
	share := newShare(p.passLimits, pending, func(r *request) string { return r.key.Namespace })
	for _, r := range pending {
		if r.form == nil && !share.isLimited(r.key.Namespace) {
			p.joinAny(r)
		}
	}
	for _, r := range pending {
		switch waits := share.isUsedUp(r.key.Namespace); {
		case waits && r.form != nil:
			r.keepsTemplate = true
		case waits:
			r.refusal = errWaiting
		case r.form == nil && !p.joinAny(r):
			r.refusal = p.provide(r)
		}
		if r.refusal == nil {
			share.use(r.key.Namespace)
		}
	}
}

func (p *placer) reset() {
	p.slots = nil
	p.slotOf = make(map[*network]*slot, len(p.networks))
	p.bySubnet = make(map[netip.Prefix][]*slot, len(p.networks))
	for _, n := range p.networks {
		if p.byName[n.Name] != nil {
			s := &slot{present: n, wanted: n, facts: p.memos.factsOf(n)}
			p.slots = append(p.slots, s)
			p.slotOf[n] = s
			p.index(s)
		}
	}
	requested := make(sets.Set[*template], len(p.requests))
	for _, r := range p.requests {
		requested.Insert(r.previous)
		if r.holds {
			p.slotOf[r.current].holders = append(p.slotOf[r.current].holders, r)
		}
	}
	// A converted template needs its network also after its NAD has been deleted.
	for key, t := range p.templates {
		if isLive(t) || requested.Has(t) {
			continue
		}
		if n := p.byName[p.memos.networkOf(t)]; n != nil && !isOwn(n) && lists(n, key) {
			p.slotOf[n].isFixed = true
		}
	}
}

func (p *placer) index(s *slot) {
	key := firstOf(s.subnets)
	p.bySubnet[key] = append(p.bySubnet[key], s)
}

func firstOf(subnets []netip.Prefix) netip.Prefix {
	if len(subnets) == 0 {
		return netip.Prefix{}
	}
	return subnets[0]
}

// joinAny puts a NAD on a network that fits it, preferably its current one.
func (p *placer) joinAny(r *request) bool {
	return (r.current != nil && p.join(r, p.slotOf[r.current])) ||
		slices.ContainsFunc(p.bySubnet[firstOf(r.subnets)], func(s *slot) bool { return p.join(r, s) })
}

func (p *placer) join(r *request, s *slot) bool {
	if !slices.Equal(s.subnets, r.subnets) || r.forms[0].Network == nil || !r.mayEnter(s) {
		return false
	}
	// Without subnets, sharing a network would have no benefit, and would extend one NAD's policies to the other.
	if len(s.subnets) == 0 && (!slices.Contains(s.listed, r.name) || (isOwn(s.wanted) && s.isFixed)) {
		return false
	}
	if s.wanted != s.present {
		return r.take(s, p.formFor(r, s.wanted))
	}
	return r.take(s, p.storedFormFor(r, s.present))
}

// storedFormFor is [placer.formFor] for a stored network.
func (p *placer) storedFormFor(r *request, n *network) *convert.Definition {
	key := fitting{pairing{r.forms[0], versionOf(n)}, r.guarantees}
	return p.memos.fits.get(key, func() *convert.Definition { return p.formFor(r, n) })
}

// mayEnter keeps a NAD from bringing the policies of its namesake to the running pods of another network.
func (r *request) mayEnter(s *slot) bool {
	if r.namesake == nil || !isOwn(s.wanted) {
		return true
	}
	return s.present != nil && (s.present == r.current || s.present == r.namesake)
}

func (r *request) take(s *slot, form *convert.Definition) bool {
	if form != nil {
		r.form = form
		r.slot = s
		s.isFixed = true
	}
	return form != nil
}

// formFor returns the form in which a network fits a NAD, or nil. The administrator's network must select the NAD's
// namespace already, and may have more pools, a stricter policy, and the settings of [managedby.KeepBesideNAD]. If it
// was converted from the NAD, it may also have other settings that the NAD does not express.
func (p *placer) formFor(r *request, n *network) *convert.Definition {
	if r.invalid != nil || r.forms[0].Network == nil || (len(n.Spec.Subnets) == 0 && !lists(n, r.key)) {
		return nil
	}
	if isOwn(n) {
		d := r.forms[0]
		e := p.ownEnforcement(&n.Spec)
		if r.checkGuarantees(e, n.Spec.AddressOwner) == nil && e == p.ownEnforcement(d.Network) &&
			slices.Equal(n.Spec.Pools, d.Network.Pools) && sameSettings(n.Spec, *d.Network) {
			return d
		}
		return nil
	}
	for _, d := range r.forms {
		hasPools := n.Spec.Device == nil && (len(n.Spec.Pools) == 0 || sets.New(n.Spec.Pools...).HasAll(d.Network.Pools...))
		wanted := managedby.KeepBesideNAD(*d.Network, n.Spec)
		e := enforcementOf(&n.Spec)
		if lists(n, r.key) {
			wanted = d.Over(n.Spec)
		}
		if hasPools && e >= enforcementOf(d.Network) && r.checkGuarantees(e, n.Spec.AddressOwner) == nil &&
			sameSettings(n.Spec, wanted) && netpolicy.Selects(n, r.namespaceLabels) {
			return d
		}
	}
	return nil
}

// provide changes or adds a network for a NAD that none fits. It prefers a change, because a new network would conflict
// with the addresses that pods still hold.
func (p *placer) provide(r *request) error {
	if r.forms[0].Network == nil {
		err := r.checkGuarantees(unenforced, "")
		if err == nil {
			r.form = r.forms[0]
		}
		return err
	}
	switch n := r.current; {
	case n == nil || !r.mayChange(n) || !movesPermission(n, r.forms[0]):
	case n.Spec.AllowChosenMAC:
		return fmt.Errorf("its network lets pods choose MAC addresses, so it cannot move to another VLAN or parent; ask "+
			"an administrator to run \"kubectl ndev set %s --allow-mac=false\"", n.Name)
	default:
		return fmt.Errorf("its network lets pods send for other hosts, so it cannot move to another VLAN or parent; "+
			"ask an administrator to remove spec.%s from network %s", liftedCheck(&n.Spec), n.Name)
	}
	if p.hasOtherForm(r) {
		return errOtherForm
	}
	for _, d := range r.forms {
		switch obstacles := p.obstacles(d); {
		case d == r.forms[0].Sliced:
		case len(obstacles) == 0 && r.current != nil && p.change(p.slotOf[r.current], r, d),
			len(obstacles) == 1 && p.change(obstacles[0], r, d):
			return nil
		}
	}
	d := r.forms[0]
	if err := r.checkGuarantees(p.ownEnforcement(d.Network), d.Network.AddressOwner); err != nil {
		return err
	}
	if r.namesake != nil && (r.current == nil || len(p.obstacles(d)) > 0) && !lists(r.namesake, r.key) {
		return errNameOfNetwork
	}
	// In a conflict the older network wins, so a tenant could otherwise disable a newer network by editing a NAD.
	if len(p.obstacles(d)) > 0 {
		return errOverlap
	}
	s := &slot{wanted: liveNetwork(p.freeName(r), d)}
	p.slots = append(p.slots, s)
	s.facts = &facts{subnets: subnetsOf(d.Network)}
	p.index(s)
	r.take(s, d)
	return nil
}

// checkGuarantees refuses a network that would weaken the enforcement that someone has asked for, or whose addresses would
// no longer follow virtual machines.
func (r *request) checkGuarantees(e enforcement, addressOwner string) error {
	if r.forMachines && addressOwner != v2alpha1.AddressOwnerVirtualMachine && !r.forms[0].NamesAddressOwner() {
		return fmt.Errorf("the addresses of its network follow virtual machines; add the annotation %s with the value "+
			"%s or %s", multus.AddressOwnerAnnotation, v2alpha1.AddressOwnerVirtualMachine, v2alpha1.AddressOwnerPod)
	}
	if e >= r.least {
		return nil
	}
	return fmt.Errorf("its network enforces policies; add the annotation %s=%s, or ask an administrator to change the "+
		"network's spec.policy", multus.PolicyAnnotation, r.least.annotation())
}

// neighbors yields the slots that have a part of a form's subnets.
func (p *placer) neighbors(d *convert.Definition) iter.Seq[*slot] {
	subnets := subnetsOf(d.Network)
	isShared := func(subnet netip.Prefix) bool { return slices.ContainsFunc(subnets, subnet.Overlaps) }
	return func(yield func(*slot) bool) {
		for _, s := range p.slots {
			if slices.ContainsFunc(s.subnets, isShared) && !yield(s) {
				return
			}
		}
	}
}

// obstacles returns the networks that overlap a form's addresses and will not be deleted. It stops once no change of a
// single network could help.
func (p *placer) obstacles(d *convert.Definition) (obstacles []*slot) {
	// Most refusals repeat those of the last pass, and a search of all slots for each of them would be quadratic.
	last := p.memos.obstacle.get(d, func() *string { return new("") })
	if s := p.slotOf[p.byName[*last]]; s != nil && s.isFixed && p.overlaps(d, s) {
		return []*slot{s}
	}
	for s := range p.neighbors(d) {
		if p.overlaps(d, s) && p.stays(s) {
			obstacles = append(obstacles, s)
			*last = s.wanted.Name
			if s.isFixed || len(obstacles) > 1 {
				break
			}
		}
	}
	return obstacles
}

func (p *placer) stays(s *slot) bool {
	return s.isFixed || len(s.holders) > 0 || !isOwn(s.wanted) || p.hasAddresses(s.present)
}

func (p *placer) overlaps(d *convert.Definition, s *slot) bool {
	compare := func() bool { return p.overlap(liveNetwork("", d), s.wanted) }
	if s.wanted != s.present || !slices.Equal(d.Network.Pools, s.wanted.Spec.Pools) { // The nodes' segments can change.
		return compare()
	}
	return p.memos.overlaps.get(pairing{d, versionOf(s.present)}, compare)
}

// change gives a network the settings of a form, if all its users ask for them.
func (p *placer) change(s *slot, r *request, d *convert.Definition) bool {
	if s.isFixed || !r.mayEnter(s) {
		return false
	}
	if !isOwn(s.present) && (!r.mayChange(s.present) || movesPermission(s.present, d)) {
		return false
	}
	n := s.present.DeepCopy()
	n.Spec = d.Over(n.Spec)
	metav1.SetMetaDataLabel(&n.ObjectMeta, v2alpha1.LiveNADLabel, "true")
	if isOwn(s.present) {
		n.Spec = *d.Network
		n.Spec.Policy = newPolicy(p.ownEnforcement(d.Network), attachmentsOf(s.present))
	} else if e := enforcementOf(d.Network); e > enforcementOf(&n.Spec) {
		// In the administrator's list, a NAD would take the policies of another network that has its name.
		added := slices.DeleteFunc(listed(n), func(nad string) bool {
			_, name, _ := strings.Cut(nad, "/")
			return name != n.Name && p.byName[name] != nil
		})
		n.Spec.Policy = newPolicy(e, slices.Concat(attachmentsOf(s.present), added))
		n.Spec.Policy.Mode = d.Network.Policy.Mode
	}
	for other := range p.neighbors(d) { // The settings that the network keeps can overlap too.
		if !isOwn(n) && p.overlap(n, other.wanted) && p.stays(other) {
			return false
		}
	}
	if slices.ContainsFunc(s.holders, func(holder *request) bool { return p.formFor(holder, n) == nil }) ||
		!r.take(s, p.formFor(r, n)) {
		return false
	}
	s.wanted = n
	s.facts = &facts{listed: s.listed, subnets: subnetsOf(&n.Spec)}
	p.index(s)
	return true
}

// hasOtherForm reports whether a network that will stay has the NAD's VLAN in the other form.
func (p *placer) hasOtherForm(r *request) bool {
	return slices.ContainsFunc(p.slots, func(s *slot) bool {
		if !p.parents.InBothForms(r.forms[0].Network, &s.wanted.Spec) {
			return false
		}
		if s.present != nil && s.present == r.current && len(s.listed) == 1 { // The NAD can take its own network along.
			return p.hasAddresses(s.present)
		}
		return p.stays(s)
	})
}

// movesPermission reports whether a form would take the administrator's permission to another L2 segment.
func movesPermission(n *network, d *convert.Definition) bool {
	from := &n.Spec
	to := d.Network
	if !from.AllowChosenMAC && liftedCheck(from) == "" {
		return false
	}
	addsPools := len(from.Pools) > 0 && !sets.New(from.Pools...).HasAll(to.Pools...)
	return from.Vlan != to.Vlan || from.VlanProtocol != to.VlanProtocol || addsPools
}

// liftedCheck returns a field with which the administrator has lifted a check of the pods' frames, or "".
func liftedCheck(spec *networkSpec) string {
	switch link := spec.Interface; {
	case spec.AllowSpoofing:
		return "allowSpoofing"
	case spec.AllowInfrastructure:
		return "allowInfrastructure"
	case link != nil && link.Forwarding != nil && *link.Forwarding:
		return "interface.forwarding"
	}
	return ""
}

// mayChange reports whether the administrator has converted a network from the NAD, and the NAD has changed since. A
// NAD without a template may be waiting for the administrator's, unless the operator has changed the network before.
func (r *request) mayChange(n *network) bool {
	return lists(n, r.key) && r.hasChanged && (r.current == n || isLive(n)) &&
		!multus.IsLiveNetworkName(n.Name) // The label would make such a network the operator's.
}

// freeName returns a name that reveals nothing about the NAD. A network that was deleted gets its former name, and so
// the addresses of its running pods stay valid.
func (p *placer) freeName(r *request) string {
	isTaken := func(name string) bool {
		return p.stored[client.ObjectKey{Name: name}] != nil ||
			slices.ContainsFunc(p.slots, func(s *slot) bool { return s.wanted.Name == name })
	}
	if former := networkOf(p.templates[r.key]); multus.IsLiveNetworkName(former) && !isTaken(former) {
		return former
	}
	for name := r.key.String(); ; {
		name = multus.LiveNetworkPrefix + digest(name)
		if !isTaken(name) {
			return name
		}
	}
}
