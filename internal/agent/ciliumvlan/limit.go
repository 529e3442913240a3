// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ciliumvlan

import (
	"errors"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/internal/objects/problem"
)

// maxVLANs is the length of Cilium's list.
const maxVLANs = 5

// Admit calls create, unless the new VLAN interface is known to stop Cilium. On a guess, it only warns.
func (n *Node) Admit(k Kernel, parent netlink.Link, vlan int, name string, create func() error) error {
	if n == nil {
		return create()
	}
	n.creating.Lock()
	defer n.creating.Unlock()
	v := n.View(k)
	if len(slices.DeleteFunc(slices.Clone(v.links()), func(l netlink.Link) bool { return l.Type() != "vlan" })) < maxVLANs {
		if v.err != nil {
			return v.err
		}
		return create()
	}
	stops, isStarting := v.wouldStopCilium(parent, vlan, func(int) string { return name }), n.waitsForCilium(v, parent, vlan)
	switch {
	case v.err != nil:
		return v.err
	case stops:
		return errors.New(Verdict{Reason: problem.ReasonVLANLimit, NIC: parent.Attrs().Name}.Message(vlan))
	case isStarting:
		return problem.Errorf("Cilium may still be starting, and more than %d VLAN interfaces can stop it", maxVLANs).
			Fix("wait up to %.0f minutes after Cilium's start, or %s", startTime.Minutes(), passAll)
	}
	warning := v.LimitWarning()
	if s := v.state(); warning == "" && s.bypass != nil && !s.bypasses(0) && s.devices == nil {
		warning = "the agent cannot read Cilium's setting devices"
	}
	if warning != "" {
		n.log.Warn("A new VLAN interface may stop Cilium", "interface", name, "cause", warning)
	}
	return create()
}

func (v *View) wouldStopCilium(parent netlink.Link, vlan int, nameOf func(vlan int) string) bool {
	return !v.state().bypasses(0) && v.counted() >= maxVLANs && v.isDevice(parent) &&
		(v.state().bypasses(vlan) || v.wouldSelect(nameOf(vlan)))
}

// waitsForCilium reports whether a VLAN must wait, because it is too early to tell whether Cilium would count it. After
// a reboot, kubelet prepares the claims of all pods before Cilium runs, also one that was refused before.
func (n *Node) waitsForCilium(v *View, parent netlink.Link, vlan int) bool {
	if s := v.state(); s.bypass != nil {
		n.waitingSince = time.Time{}
		// A restart may have changed the setting devices. Only its program shows that Cilium has found a device by itself.
		isUnknown := !s.hasAnswered || s.bypasses(vlan) && !v.isDevice(parent)
		return !s.bypasses(0) && isUnknown && time.Since(s.started) < startTime
	}
	if n.makesNoGuess || !n.isInstalled() ||
		slices.ContainsFunc(v.links(), func(l netlink.Link) bool { return l.Attrs().Name == hostInterface }) {
		return false
	}
	if n.waitingSince.IsZero() {
		n.waitingSince = time.Now()
	}
	return time.Since(n.waitingSince) < startTime
}

// LimitWarning describes existing VLAN interfaces that endanger Cilium, or returns "".
func (v *View) LimitWarning() string {
	const consequence = "With more than %d, no pod on the node gets eth0 after Cilium's next restart"
	switch s := v.state(); {
	case s.bypasses(0) || v.counted() < maxVLANs:
	case s.bypass != nil && v.counted() > maxVLANs:
		return problem.Sprintf("Cilium filters by %d VLAN interfaces. "+consequence, v.counted(), maxVLANs).Fix(passAll)
	case s.devices == nil && !v.node.makesNoGuess:
		return problem.Sprintf("Cilium probably filters by %d VLAN interfaces; this is a guess, because the agent cannot "+
			"read Cilium's settings. "+consequence, v.counted(), maxVLANs).Fix(passAll)
	}
	return ""
}
