// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ciliumvlan

import (
	"errors"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// maxVLANs is the length of Cilium's list.
	maxVLANs = 5
	// startTime limits how long the agent waits for a Cilium that is starting.
	startTime = 10 * time.Minute
)

// CreateIfSafe calls create, unless the new VLAN interface is known to stop Cilium. On a guess, it only warns.
func (d *Detector) CreateIfSafe(k Kernel, parent netlink.Link, vlan int, name string, create func() error) error {
	if d == nil {
		return create()
	}
	d.creating.Lock()
	defer d.creating.Unlock()
	v := d.View(k)
	refusal := v.refusal(parent, vlan, name)
	if v.err != nil { // Without a complete view, the lack of a refusal means nothing.
		return v.err
	}
	if refusal != nil {
		return refusal
	}
	return create()
}

func (v *View) refusal(parent netlink.Link, vlan int, name string) error {
	vlans := 0
	for _, l := range v.links() {
		if l.Type() == "vlan" {
			vlans++
		}
	}
	switch {
	case vlans < maxVLANs || v.settings().bypasses(0):
		return nil
	case v.wouldStopCilium(parent, vlan, name):
		return errors.New(Verdict{Reason: problem.ReasonVLANLimit, NIC: parent.Attrs().Name}.Message(vlan))
	case v.isStarting(parent, vlan):
		return problem.Errorf("Cilium may still be starting, and more than %d VLAN interfaces can stop it", maxVLANs).
			Fix("wait up to %.0f minutes after Cilium's start, or %s", startTime.Minutes(), passAll)
	}
	if warning := v.TooManyWarning(); warning != "" {
		v.detector.log.Warn("A new VLAN interface may stop Cilium", "interface", name, "cause", warning)
	}
	return nil
}

func (v *View) wouldStopCilium(parent netlink.Link, vlan int, name string) bool {
	return v.counted() >= maxVLANs && v.isDevice(parent) && (v.settings().bypasses(vlan) || v.settings().selects(name))
}

// isStarting reports whether it is too early to tell whether Cilium would count a VLAN. After a reboot, kubelet
// prepares the claims of all pods before Cilium runs, also one that was refused before.
func (v *View) isStarting(parent netlink.Link, vlan int) bool {
	if s := v.settings(); s != nil { // Only its program shows that Cilium has found a device by itself.
		return s.bypasses(vlan) && !v.isDevice(parent) && time.Since(s.run.ModTime()) < startTime
	}
	return !v.detector.makesNoGuess && v.firstStart() == 0 && time.Since(v.detector.expectedSince) < startTime
}

// TooManyWarning describes existing VLAN interfaces that endanger Cilium, or returns "".
func (v *View) TooManyWarning() string {
	const consequence = "With more than %d, no pod on the node gets eth0 after Cilium's next restart"
	switch s := v.settings(); {
	case s.bypasses(0):
	case s != nil && v.counted() > maxVLANs:
		return problem.Sprintf("Cilium's settings select %d VLAN interfaces. "+consequence, v.counted(), maxVLANs).
			Fix(passAll)
	case s == nil && v.counted() >= maxVLANs && !v.detector.makesNoGuess:
		return problem.Sprintf("Cilium probably filters by %d VLAN interfaces; this is a guess, because the agent cannot "+
			"read Cilium's settings. "+consequence, v.counted(), maxVLANs).Fix(passAllUnread)
	}
	return ""
}
