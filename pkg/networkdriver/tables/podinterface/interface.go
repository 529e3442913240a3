// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package podinterface describes a pod's network interface: one device, or a bond of several.
//
// An [Interface] is derived from rows of the allocation table and is never stored. The journal and the claim status
// keep a bond's addresses, routes and lease with its first member, whether or not that member is in the pod. This
// package hides that layout from the code that decides, applies and reports.
package podinterface

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Interface is one interface of a pod. It is immutable.
type Interface struct {
	// Members are the prepared devices, in the order of their numbers in the bond. There is at least one.
	Members []*tables.DRAAllocation
}

// Of groups rows into interfaces, in the order of the rows.
func Of(rows []*tables.DRAAllocation) (all []Interface) {
	for _, row := range rows {
		if i := Containing(row, rows); i.Members[0] == row {
			all = append(all, i)
		}
	}
	return all
}

// Containing returns the interface of a row, which must be one of the rows.
func Containing(row *tables.DRAAllocation, rows []*tables.DRAAllocation) (i Interface) {
	if row.Config.Bond == nil {
		return Interface{[]*tables.DRAAllocation{row}}
	}
	for _, r := range rows {
		if r.ClaimUID == row.ClaimUID && r.PodUID == row.PodUID && r.Config.BondName() == row.Config.BondName() {
			i.Members = append(i.Members, r)
		}
	}
	slices.SortStableFunc(i.Members, func(a, b *tables.DRAAllocation) int {
		return cmp.Compare(a.Config.BondMember, b.Config.BondMember)
	})
	return i
}

// Find returns the interface with the given [Interface.ID].
func Find(id string, rows []*tables.DRAAllocation) (Interface, bool) {
	for _, row := range rows {
		if row.DeviceName == id {
			return Containing(row, rows), true
		}
	}
	return Interface{}, false
}

// Stored returns the row that stores the interface's addresses, routes, lease and probe result.
func (i Interface) Stored() *tables.DRAAllocation { return i.Members[0] }

// ID identifies the interface within its claim.
func (i Interface) ID() string { return i.Stored().DeviceName }

// Name returns the interface's name in the pod.
func (i Interface) Name() string {
	if link := i.Link(); link != nil {
		return link.IfName
	}
	return cmp.Or(i.Config().BondName(), i.Config().LinkName(), i.Stored().PreparedDevice.KernelIfName(), i.ID())
}

// Config returns the wanted addresses, routes and settings, including the lease.
func (i Interface) Config() types.DeviceConfig { return i.Stored().Config }

// IsBond reports whether the interface is a bond.
func (i Interface) IsBond() bool { return i.Config().Bond != nil }

// With returns the interface with a changed copy of [Interface.Stored].
func (i Interface) With(change func(*tables.DRAAllocation)) Interface {
	return Interface{append([]*tables.DRAAllocation{i.Stored().With(change)}, i.Members[1:]...)}
}

// WithEach returns the interface with a changed copy of each member.
func (i Interface) WithEach(change func(*tables.DRAAllocation)) (changed Interface) {
	for _, m := range i.Members {
		changed.Members = append(changed.Members, m.With(change))
	}
	return changed
}

// WithConfig returns the interface with other wanted addresses, routes or lease.
func (i Interface) WithConfig(config types.DeviceConfig) Interface {
	return i.With(func(r *tables.DRAAllocation) { r.Config = config })
}

// WithFailed returns the bond with exactly the named devices bypassed.
func (i Interface) WithFailed(devices sets.Set[string]) Interface {
	return i.WithEach(func(r *tables.DRAAllocation) { r.Progress.Bypassed = devices.Has(r.DeviceName) })
}

// Present returns the members that have a link in the pod's own network namespace.
func (i Interface) Present() []*tables.DRAAllocation {
	return slices.DeleteFunc(slices.Clone(i.Members), func(m *tables.DRAAllocation) bool {
		return m.Attachment == nil || m.Attachment.Moved || m.Attachment.IfName == ""
	})
}

// IsInPod reports whether the agent knows that a member is in the pod, with or without a link.
func (i Interface) IsInPod() bool {
	return slices.ContainsFunc(i.Members, func(m *tables.DRAAllocation) bool { return m.Attachment != nil })
}

// NetNS returns the path of the pod's network namespace, or "" unless the interface [Interface.IsInPod].
func (i Interface) NetNS() string {
	if link := i.Link(); link != nil {
		return link.NetNS
	}
	for _, m := range i.Members {
		if m.Attachment != nil {
			return m.Attachment.NetNS
		}
	}
	return ""
}

// Ports returns the links of the present members that carry traffic, and of those that are bypassed.
func (i Interface) Ports() (working, bypassed []*types.Attachment) {
	for _, m := range i.Present() {
		if m.Progress.Bypassed {
			bypassed = append(bypassed, m.Attachment)
		} else if !m.Progress.Incomplete {
			working = append(working, m.Attachment)
		}
	}
	return working, bypassed
}

// Link describes the link that has the interface's addresses. It returns nil if no member is present.
func (i Interface) Link() *types.Attachment {
	present := i.Present()
	if len(present) == 0 {
		return nil
	}
	a := present[0].Attachment
	if present[0] == i.Stored() {
		return a
	}
	return &types.Attachment{SandboxID: a.SandboxID, NetNS: a.NetNS, IfName: i.Config().BondName(), IPs: i.Addresses()}
}

// Addresses returns the wanted addresses with their prefix lengths, and those from SLAAC.
func (i Interface) Addresses() (all []string) {
	if n := i.Config().InPod(); n != nil {
		for _, address := range slices.Concat(n.Addresses, i.Config().AdvertisedIn(i.Stored().Attachment)) {
			all = append(all, address.String())
		}
	}
	return all
}

// Row describes the interface as one device, for code that need not know about bonds.
func (i Interface) Row() *tables.DRAAllocation {
	link := i.Link()
	if link == nil || link == i.Stored().Attachment {
		return i.Stored()
	}
	return i.Stored().With(func(r *tables.DRAAllocation) { r.Attachment = link })
}

// AsReported returns the row that describes a device to users. A bond's first member stands for the bond.
func AsReported(row *tables.DRAAllocation, rows []*tables.DRAAllocation) *tables.DRAAllocation {
	if i := Containing(row, rows); i.Stored() == row {
		return i.Row()
	}
	return row
}

// Place returns an attachment to the sandbox in which containers can use the interface, or nil. A bond is in place
// while one member is.
func (i Interface) Place() (in *types.Attachment) {
	for _, m := range i.Members {
		switch {
		case m.State.Releasing():
			return nil
		case m.Attachment == nil || m.Progress.Incomplete:
		case in != nil && in.SandboxID != m.Attachment.SandboxID:
			return nil
		default:
			in = m.Attachment
		}
	}
	return in
}

// InPlace reports whether the sandbox's containers can use the interface.
func (i Interface) InPlace(sandbox string) bool {
	in := i.Place()
	return in != nil && in.SandboxID == sandbox
}

// Admits reports whether the sandbox's containers may be created: the interface is in place, or the gate hook holds
// them back until it is.
func (i Interface) Admits(sandbox string) bool {
	p := i.Stored().Progress
	return i.InPlace(sandbox) || p.HookWaits && p.AttachingTo == sandbox
}

// Revision changes when an interface gets another link, other addresses or another lease. An answer from the network
// applies only to the revision that it was requested for.
type Revision struct {
	sandbox string
	index   int
	network *types.Network
}

// Revision returns the interface's revision. It is zero unless the interface has a configured link in its pod.
func (i Interface) Revision() Revision {
	if !slices.ContainsFunc(i.Present(), func(m *tables.DRAAllocation) bool { return !m.Progress.Incomplete }) {
		return Revision{}
	}
	link := i.Link()
	return Revision{link.SandboxID, link.IfIndex, i.Config().Joined}
}
