// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Check implements [device.Manager]. For a subinterface that waits for its pod, it reports everything that Setup
// repairs or refuses. For a subinterface in a pod, it reports only what the driver may repair, and leaves the rest to
// Examine. In both cases, it first reports an address that the node needs.
func (m *Manager) Check(ctx context.Context, devices []types.Prepared) []error {
	// Do not report an error as drift, because Setup would then create a second subinterface beside the one in the
	// pod. Examine reports the error.
	seen, _ := m.observeAll(devices)
	drift := make([]error, len(devices))
	for i, o := range seen {
		if l, ok := devices[i].Device.(*link); ok {
			share{l, devices[i].Config, devices[i].Attachment}.recallVLANFilter(ctx, o)
		}
		if o != nil {
			drift[i] = o.checkInterception()
		}
		switch {
		case o == nil, drift[i] != nil:
		case o.attachment == nil:
			drift[i] = o.check(o.config)
			if fault, found := o.modeFault(); found {
				drift[i] = errors.New(fault.Message)
			}
		default:
			drift[i] = o.driftInPod(ctx)
		}
	}
	return drift
}

// driftInPod returns a [device.RepairableDrift] or nil.
func (o *observed) driftInPod(ctx context.Context) error {
	var drift device.RepairableDrift
	if err := o.check(o.config); err != nil && o.mayRepairVLAN(ctx) {
		drift.Reason = err.Error()
	} else if o.hasForcedMTU() {
		drift.Reason = fmt.Sprintf("a change of %s has set the MTU in the pod to %d instead of %d",
			o.lower().Attrs().Name, o.own.Attrs().MTU, o.config.MTU())
	} else if fault, found := o.modeFault(); found && o.mayRestoreMode(ctx) {
		drift.Reason = fault.Message
	} else {
		return nil
	}
	drift.Repair = o.share.repair
	return drift
}

// repair repairs the path from the bottom up. It changes only interfaces that belong to the driver.
func (s share) repair(ctx context.Context) error {
	unlock, err := s.kernel.state.locks.Lock(ctx, s.config.VLAN())
	if err != nil {
		return err
	}
	defer unlock()
	h, err := s.kernel.openHost()
	if err != nil {
		return err
	}
	defer h.Close()
	o, err := s.observe(h.Conn, sharedLinks{})
	if o != nil && o.vlan != nil {
		if err := s.kernel.repairVLAN(ctx, h, o.path); err != nil {
			return err
		}
		o, err = s.observe(h.Conn, sharedLinks{})
	}
	if o == nil || o.own == nil {
		return err
	}
	pod, err := rtlink.DialPath(s.kernel.log, s.attachment.NetNS)
	if err != nil {
		return err
	}
	defer pod.Close()
	if o.hasForcedMTU() {
		if err := pod.Change(o.own.Attrs().Index, rtlink.Change{MTU: s.config.MTU()}); err != nil {
			return fmt.Errorf("restore MTU %d in the pod: %w", s.config.MTU(), err)
		}
	}
	if _, found := o.modeFault(); found && o.mayRestoreMode(ctx) {
		if err := pod.SetIPvlanMode(o.own.Attrs().Index, ipvlanModes[s.placement.Mode]); err != nil {
			return fmt.Errorf("restore %s in the pod: %w", s.mode(), err)
		}
	}
	return nil
}

// mayRepairVLAN reports whether the VLAN interface is the cause of a problem, and the driver may change it.
func (o *observed) mayRepairVLAN(ctx context.Context) bool {
	if o.vlan == nil || !isOurVLAN(o.vlan) || (path{parent: o.parent}).check(o.config) != nil {
		return false
	}
	return o.isExclusive(ctx, func(u users) bool { return u.foreign == "" })
}

// mayRestoreMode reports whether all interfaces that share the subinterface's ipvlan mode belong to the driver and were
// prepared for the same mode.
func (o *observed) mayRestoreMode(ctx context.Context) bool {
	if slices.ContainsFunc(o.kernel.sharesOf(o.parent.Attrs()), func(s share) bool {
		return s.config.VLAN() == o.config.VLAN() && s.mode() != o.mode()
	}) {
		return false
	}
	return o.isExclusive(ctx, func(u users) bool { return !u.foreignIPvlan })
}

// isExclusive applies a test to the users of the lower interface. It returns false if they are unknown.
func (o *observed) isExclusive(ctx context.Context, test func(users) bool) bool {
	h, err := o.kernel.openHost()
	if err == nil {
		defer h.Close()
		var u users
		u, err = o.kernel.usersOf(ctx, h, o.lower())
		if err == nil {
			return test(u)
		}
	}
	o.kernel.log.Warn("Cannot tell whether others use an interface, so it is not repaired",
		"interface", o.lower().Attrs().Name, "error", err)
	return false
}

// noteForcedMTU remembers an MTU that the kernel has copied from the lower interface. The kernel lowers the MTU of a
// macvlan interface when the lower interface's MTU drops, but never raises it again. An ipvlan interface follows in
// both directions. Any other MTU is the pod's own choice.
func (o *observed) noteForcedMTU() {
	mtu := o.own.Attrs().MTU
	wanted := o.config.MTU()
	_, follows := o.own.(*netlink.IPVlan)
	switch {
	case wanted == 0 || o.attachment == nil || o.kernel.isForIPoIB():
	case mtu == wanted:
		o.kernel.state.forcedMTUs.Delete(o.name)
	case mtu == o.lower().Attrs().MTU && (mtu < wanted || follows):
		o.kernel.state.forcedMTUs.Store(o.name, mtu)
	}
}

// hasForcedMTU reports whether the subinterface still has an MTU that the kernel forced on it, although the claim's MTU
// fits again.
func (o *observed) hasForcedMTU() bool {
	forced, found := o.kernel.state.forcedMTUs.Load(o.name)
	return found && o.own != nil && forced == o.own.Attrs().MTU && o.lower().Attrs().MTU >= o.config.MTU()
}
