// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ciliumvlan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/ciliumbpf"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Cilium's program on a NIC drops the tagged frames of the VLANs that Cilium does not know. For example, a claim asks
// for VLAN 100 on the parent bond0, and Cilium has a program on bond0. Through looks at bond0 and at the ports below
// it, and returns a path with one "filter" for each interface that has such a program. Judge then decides for each
// filter:
//
//   - The frames pass if Cilium's settings bypass all VLANs, or if an interface for VLAN 100 exists on bond0 and has
//     Cilium's program too.
//   - The claim hits Cilium's limit if the driver would have to create one VLAN interface too many.
//   - The verdict is only a guess if the agent cannot read Cilium's settings, or if Cilium may yet find the interface.
//   - If the settings neither bypass the VLAN nor select its interface, Cilium drops the frames.

const (
	// passAll is the remedy for each verdict.
	passAll = "set Cilium's Helm value bpf.vlanBypass={0}" + ciliumbpf.AndRestart
	// passAllUnread is the remedy for an agent that would not see Cilium's new value.
	passAllUnread = "set the driver's Helm value agent.ciliumVLANBypass=true, " + passAll
)

// Verdict says what Cilium does to the frames of a VLAN. The zero value means that they pass.
type Verdict struct {
	// Reason is one of the reasons in package problem.
	Reason string
	// NIC has Cilium's program. Tag is the VLAN that an administrator's interface adds on the way there, or 0.
	NIC string
	Tag int
	// isUnread is true if the agent cannot read Cilium's settings.
	isUnread bool
}

// Message returns the cause and the fix. With the VLAN 0, the message suits any network that the verdict concerns.
func (v Verdict) Message(id int) string {
	vlan := "the network's VLAN"
	id = cmp.Or(v.Tag, id)
	if id != 0 {
		vlan = fmt.Sprint("VLAN ", id)
	}
	switch v.Reason {
	case problem.ReasonVLANFiltered:
		return problem.Sprintf("Cilium drops %s on %s", vlan, v.NIC).Fix(passAll)
	case problem.ReasonVLANLimit:
		return problem.Sprintf("an interface for %s on %s would stop Cilium, which supports only %d VLAN interfaces "+
			"on a node", vlan, v.NIC, maxVLANs).Fix(passAll)
	}
	if v.isUnread {
		return problem.Sprintf("Cilium probably drops %s on %s; this is a guess, because the agent cannot read Cilium's "+
			"settings", vlan, v.NIC).Fix(passAllUnread)
	}
	return problem.Sprintf("Cilium may drop %s on %s; this is a guess, because Cilium's settings allow the VLAN only "+
		"once Cilium has found its interface", vlan, v.NIC).Fix(passAll)
}

// Path holds the interfaces with Cilium's program that the frames of a parent pass.
type Path struct {
	view    *View
	filters []filter
}

type filter struct {
	link netlink.Link
	// tag is the outer tag of all frames at the link, or 0 if that is the claim's.
	tag int
	// nameOf names the interface that the driver creates on the link for a VLAN. It is nil if the driver creates none.
	nameOf func(vlan int) string
}

// Through returns the path through a parent or a bridge's uplink. nameOf names the VLAN interface that the driver would
// create on it, and is nil if the driver creates none.
func (v *View) Through(l netlink.Link, nameOf func(vlan int) string) Path {
	return Path{v, v.below(filter{link: l, nameOf: nameOf}, nil)}
}

// below returns the filters on an interface and on those that carry its frames. above guards against a cycle, which a
// list can have if interfaces changed while it was read.
func (v *View) below(f filter, above []int) (filters []filter) {
	if f.link == nil || slices.Contains(above, f.link.Attrs().Index) {
		return nil
	}
	if v.hasProgram(f.link) {
		filters = append(filters, f)
	}
	above = append(above, f.link.Attrs().Index)
	if vlan, ok := f.link.(*netlink.Vlan); ok && vlan.NetNsID < 0 {
		return append(filters, v.below(filter{link: v.byIndex(vlan.ParentIndex), tag: vlan.VlanId}, above)...)
	}
	if slices.Contains([]string{"bond", "team", "bridge"}, f.link.Type()) {
		for _, port := range v.links() {
			if port.Attrs().MasterIndex == f.link.Attrs().Index && port.Type() != "veth" && port.Type() != "tuntap" {
				filters = append(filters, v.below(filter{link: port, tag: f.tag}, above)...)
			}
		}
	}
	return filters
}

// IsOpen reports whether the path has no program of Cilium's.
func (p Path) IsOpen() bool { return len(p.filters) == 0 }

// Judge returns the verdict on a VLAN, which is 0 for untagged frames. It prefers knowledge to a guess.
func (p Path) Judge(vlan int) (guess Verdict) {
	for _, f := range p.filters {
		verdict := Verdict{Reason: p.view.judge(f, cmp.Or(f.tag, vlan)), NIC: f.link.Attrs().Name, Tag: f.tag}
		switch {
		case verdict.Reason == "":
		case verdict.Reason != problem.ReasonVLANMaybeFiltered:
			return verdict
		case !p.view.detector.makesNoGuess:
			verdict.isUnread = p.view.settings() == nil
			if guess == (Verdict{}) {
				guess = verdict
			}
		}
	}
	return guess
}

func (v *View) judge(f filter, tag int) (reason string) {
	if tag == 0 || v.settings().bypasses(0) {
		return ""
	}
	s := v.settings()
	existing := v.vlans()[vlanOnLink{f.link.Attrs().Index, tag}]
	isNew := existing == nil && f.nameOf != nil
	switch {
	case isNew && v.wouldStopCilium(f.link, tag, f.nameOf(tag)):
		return problem.ReasonVLANLimit
	case existing != nil && (v.hasProgram(existing) || (s.bypasses(tag) && v.isOlderThanRun(existing))):
		return ""
	// Cilium 1.18 takes no interface without an address, and no version renews its list for a bypassed VLAN alone.
	case s == nil, isNew && s.selects(f.nameOf(tag)), existing != nil && (s.bypasses(tag) || v.isDevice(existing)):
		return problem.ReasonVLANMaybeFiltered
	}
	return problem.ReasonVLANFiltered
}
