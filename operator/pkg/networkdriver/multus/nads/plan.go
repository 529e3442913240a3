// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
)

var errForeignTemplate = errors.New("a ResourceClaimTemplate with its name is managed by someone else; " +
	"delete that template, or apply the output of kubectl ndev convert again")

var errTerminatingTemplate = errors.New("the ResourceClaimTemplate with its name is being deleted; " +
	"remove that template's finalizers")

// plan is the wanted state. Where that is the present state, it has the cluster's own object.
type plan struct {
	// networks has all networks that are in use or are the administrator's.
	networks []*network
	// unused are the operator's networks without NADs, as they are to stay until their last address is released.
	unused []*network
	// outcomes has an entry for each NAD.
	outcomes []*outcome
	// obsolete are the operator's templates that no NAD needs any more.
	obsolete []*template
	// waiting has the namespaces with changes that are left to a later pass.
	waiting sets.Set[string]
}

// outcome is what new pods of a NAD get.
type outcome struct {
	*nad
	// template and network may be nil. If refusal is set, they are those of the previous version.
	template *template
	network  *network
	// form is nil unless the operator converts the NAD's present version.
	form    *convert.Definition
	refusal error
}

// newPlan computes the wanted networks and templates from the present objects. It treats the NADs in blocked as refused.
//
// At first it assumes that every changed NAD gives up its previous version, so that NADs can exchange or divide their
// ranges. A NAD that turns out to be refused keeps that version, and the others are placed again around it.
func newPlan(s Settings, c *cluster, blocked map[client.ObjectKey]error, t passLimits) *plan {
	p := &placer{
		Settings: s, cluster: c, passLimits: t, hasWaited: sets.New[string](),
		byName: make(map[string]*network, len(c.networks)), ownOf: make(map[string]*network, len(c.networks)),
	}
	yielding := c.yielding()
	for _, n := range c.networks {
		if yielding[n] {
			continue
		}
		p.byName[n.Name] = n
		for _, name := range c.memos.factsOf(n).listed {
			if isOwn(n) {
				p.ownOf[name] = n
			}
		}
	}
	p.statics = p.findStatics()
	p.reserving = sync.OnceValue(c.findReserving)
	p.nadsByName = sync.OnceValue(c.indexNADs)
	result := &plan{waiting: sets.New[string]()}
	for _, nad := range c.nads {
		// The output of kubectl ndev convert stays until its NAD changes, because that command had more input.
		if t := c.templates[nad.key]; t != nil && !isLive(t) && digestOf(t) == nad.digest {
			result.outcomes = append(result.outcomes, &outcome{nad: nad, template: t, network: p.byName[c.memos.networkOf(t)]})
		} else {
			p.requests = append(p.requests, p.newRequest(nad, blocked[nad.key]))
		}
	}
	p.checkNewStatics()
	p.placeAll()
	p.resolveStuck()
	p.complete(result)
	result.obsolete = takeDue(t, result.waiting, result.obsolete, (*template).GetNamespace)
	result.unused = p.retire(slices.AppendSeq(result.unused, maps.Keys(yielding)), result.waiting)
	return result
}

func (p *placer) placeAll() {
	for p.place(); p.holdPreviousVersions(); {
		p.place()
	}
}

// retire returns those of the networks without NADs whose turn it is, as they are to stay. One that blocks another network
// does not wait behind the backlog of its former namespace.
func (p *placer) retire(present []*network, waiting sets.Set[string]) (unused []*network) {
	var conflicting []*network
	for _, n := range p.networks {
		if isConflicting(n) {
			conflicting = append(conflicting, n)
		}
	}
	present = slices.DeleteFunc(present, func(n *network) bool {
		return len(p.memos.factsOf(n).listed) == 0 && !isDeletable(n) && equality.Semantic.DeepEqual(p.forNADs(n, nil), n)
	})
	for _, n := range takeDue(p.passLimits, waiting, present, func(n *network) (namespace string) {
		if !slices.ContainsFunc(conflicting, func(other *network) bool { return p.overlap(n, other) }) {
			namespace, _, _ = strings.Cut(n.Annotations[multus.DefinitionsAnnotation], "/")
		}
		return namespace
	}) {
		if closed := p.forNADs(n, nil); !equality.Semantic.DeepEqual(closed, n) {
			n = closed
		}
		unused = append(unused, n)
	}
	return unused
}

func isDeletable(unused *network) bool {
	return !countsAddresses(unused) && unused.DeletionTimestamp == nil
}

// yielding returns the operator's networks that give way to an overlapping one of the administrator, or to an older one
// after their pools have turned out to be on one L2 segment. A network stays while it has addresses.
func (c *cluster) yielding() map[*network]bool {
	yielding := map[*network]bool{}
	for _, newer := range c.networks {
		if !isConflicting(newer) {
			continue
		}
		for _, older := range c.networks {
			loser := newer
			if !isOwn(newer) {
				loser = older
			}
			if older.OlderThan(newer) && isOwn(loser) && c.overlap(newer, older) && !c.hasAddresses(loser) {
				yielding[loser] = true
			}
		}
	}
	return yielding
}

func (c *cluster) overlap(a, b *network) bool { return a.HasOverlap([]network{*b}, c.segments) }

// guarantees are settings that a NAD edit may not drop silently: policy enforcement and VM-owned addresses.
type guarantees struct {
	least       enforcement
	forMachines bool
}

// request is a NAD that the operator has to convert.
type request struct {
	*nad
	// invalid is the reason why it is refused before the placement.
	invalid error
	// previous is the present template, if pods may go on using it.
	previous *template
	// previousNetwork is the name of that template's network.
	previousNetwork string
	// current is the network that the NAD is on, or nil.
	current *network
	// namesake is the enforcing network that policies in the NAD's namespace mean by its name, or nil.
	namesake *network
	// hasChanged is false if the present template was converted from this version.
	hasChanged bool
	guarantees
	// holds is true if the placement must assume that pods go on using previous.
	holds bool

	// These are the result of the placement.
	form    *convert.Definition
	slot    *slot
	refusal error
	// keepsTemplate is true if the NAD has its network, but its template has to wait.
	keepsTemplate bool
}

func (p *placer) newRequest(nad *nad, blocked error) *request {
	t := p.templates[nad.key]
	name := p.memos.networkOf(t)
	r := &request{nad: nad, invalid: nad.err, current: p.ownOf[nad.name]}
	switch {
	case r.invalid != nil:
	case t != nil && t.DeletionTimestamp != nil:
		r.invalid = errTerminatingTemplate
	case t != nil && digestOf(t) == "":
		r.invalid = errForeignTemplate
	default:
		r.invalid = blocked
	}
	r.hasChanged = !slices.ContainsFunc(nad.forms, func(d *convert.Definition) bool {
		return t != nil && digestOf(p.memos.liveTemplate(d, name)) == digestOf(t)
	})
	if n := p.byName[nad.key.Name]; n != nil && n.Spec.Policy != nil && netpolicy.Selects(n, nad.namespaceLabels) {
		r.namesake = n
	}
	// Tenants can write templates, so the network has to confirm what the template says.
	n := p.byName[name]
	isConfirmed := false
	if n != nil && isOwn(n) {
		isConfirmed = slices.Contains(p.memos.factsOf(n).listed, nad.name) && isLive(t)
	} else if n != nil {
		isConfirmed = netpolicy.Selects(n, nad.namespaceLabels)
	}
	if isConfirmed {
		r.current = n
		r.forMachines = n.Spec.AddressOwner == v2alpha1.AddressOwnerVirtualMachine
		// A lenient spec.policy on the operator's network may be only the cluster's default.
		if e := enforcementOf(&n.Spec); e == strict || !isOwn(n) {
			r.least = e
		}
	}
	namesNoOtherNetwork := name == "" || (n != nil && r.current == n)
	if t != nil && (!isLive(t) || (nad.mayUseClasses(t) && namesNoOtherNetwork)) {
		r.previous = t
		r.previousNetwork = name
	}
	if r.invalid == nil {
		r.invalid = p.checkStatics(r)
	}
	r.holds = r.invalid != nil && r.needsCurrent()
	return r
}

// needsCurrent reports whether the previous version uses the current network.
func (r *request) needsCurrent() bool {
	return r.current != nil && r.previousNetwork == r.current.Name && (isLive(r.previous) || !isOwn(r.current))
}

// holdPreviousVersions reports whether the last placement has refused a NAD whose network it had taken for free.
func (p *placer) holdPreviousVersions() (again bool) {
	for _, r := range p.requests {
		if r.refusal != nil && !r.holds && r.needsCurrent() {
			r.holds = true
			again = true
			if errors.Is(r.refusal, errWaiting) {
				p.hasWaited.Insert(r.key.Namespace)
			}
		}
	}
	return again
}

// complete adds the objects that follow from the placement.
func (p *placer) complete(result *plan) {
	users := make(map[*slot][]client.ObjectKey, len(p.slots))
	// BestEffort is weaker than the default, so all NADs of a network must ask for it.
	wantsDefault := map[*slot]bool{}
	for _, r := range p.requests {
		if r.refusal != nil && r.needsCurrent() {
			r.slot = p.slotOf[r.current]
		}
		users[r.slot] = append(users[r.slot], r.key)
		asks := len(r.forms) > 0 && isBestEffort(r.forms[0].Network)
		if errors.Is(r.nad.err, errWaiting) && r.current != nil { // Its network stays as it is until it is converted.
			asks = isBestEffort(&r.current.Spec)
		}
		wantsDefault[r.slot] = wantsDefault[r.slot] || !asks
	}
	for _, s := range p.slots {
		if isOwn(s.wanted) && len(users[s]) == 0 {
			result.unused = append(result.unused, s.present)
		} else {
			p.finish(s, users[s], !wantsDefault[s])
			result.networks = append(result.networks, s.wanted)
		}
	}
	needed := make(map[client.ObjectKey]bool, len(p.requests))
	for _, r := range p.requests {
		o := &outcome{nad: r.nad, template: r.previous, form: r.form, refusal: r.refusal}
		name := ""
		if r.slot != nil {
			o.network = r.slot.wanted
			name = r.slot.wanted.Name
		}
		if r.keepsTemplate || errors.Is(r.refusal, errWaiting) {
			o.refusal = errWaiting
			result.waiting.Insert(r.key.Namespace)
		} else if r.form != nil {
			o.template = p.memos.liveTemplate(r.form, name)
			if digestOf(o.template) == digestOf(p.templates[r.key]) {
				o.template = p.templates[r.key]
			}
		}
		result.outcomes = append(result.outcomes, o)
		needed[r.key] = o.template != nil
	}
	for key, t := range p.templates {
		if isLive(t) && !needed[key] && t.DeletionTimestamp == nil {
			result.obsolete = append(result.obsolete, t)
		}
	}
}

// finish gives a slot its final network, which is the present one if nothing differs.
func (p *placer) finish(s *slot, users []client.ObjectKey, bestEffort bool) {
	if s.wanted == s.present &&
		(!isOwn(s.present) || (slices.Equal(s.rightFor, users) && isBestEffort(&s.present.Spec) == bestEffort)) {
		return
	}
	if isOwn(s.wanted) {
		s.wanted = p.forNADs(s.wanted, users)
		if bestEffort && enforcementOf(&s.wanted.Spec) == lenient {
			s.wanted.Spec.Policy.Mode = v2alpha1.PolicyBestEffort
		}
	}
	if equality.Semantic.DeepEqual(s.wanted, s.present) {
		s.wanted = s.present
		s.rightFor = users
	}
}
