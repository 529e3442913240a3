// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

// This file keeps untagged subinterfaces from receiving the frames of VLANs. See package vlanfilter.
//
// Linux floods a tagged broadcast to all untagged subinterfaces, so a parent cannot give VLANs to one pod and keep them
// from another. Its filter therefore yields while it has a pod of a network with allowSpoofing, which only an
// administrator can set. The claims of the other pods then say what they can hear.

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface/vlanfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	hearsVLANs    = "with NET_RAW, the pod can receive the broadcasts of other VLANs"
	getVLANFilter = "recreate the pod on Linux 6.6 or later with BTF, or drop NET_RAW"
	// hearsByChoice names no network, because that may be another tenant's.
	hearsByChoice = hearsVLANs + ", because an administrator lets another pod on this NIC receive them"
	// staleCheckTime is far longer than a check can work with a device that has been released.
	staleCheckTime = 10 * time.Minute
)

// untagged knows the untagged subinterfaces of one kind. The lock of VLAN 0 guards the maps that are not a sync.Map.
type untagged struct {
	filters *vlanfilter.Parents
	// plain has the parent's index for each subinterface that needs the filter, and open for each that must not have it.
	plain, open map[string]int
	// released has the time at which a subinterface has left, so that a check that began earlier does not recall it.
	released map[string]time.Time
	// overhears maps the name of each known subinterface to the result of [link.Overhears].
	overhears sync.Map
	// presumed has the known subinterfaces whose parent was found only by its name, which another NIC may have taken.
	presumed sync.Map
}

// newUntagged returns nil for a kind without filters. Each kind has its own, because the kinds share no lock.
func newUntagged(kind types.DeviceManagerType) *untagged {
	if kind != types.DeviceManagerTypeMacvlan && kind != types.DeviceManagerTypeIPvlan {
		return nil
	}
	return &untagged{
		filters: vlanfilter.NewParents("nd_vlan_" + kind.String()),
		plain:   map[string]int{}, open: map[string]int{}, released: map[string]time.Time{},
	}
}

// join adds a new subinterface. It lets a pod start without the filter if the kernel cannot have one.
func (u *untagged) join(h *nic.Place, name string, parent int, cfg types.DeviceConfig) error {
	delete(u.released, name)
	u.presumed.Delete(name)
	if cfg.AllowsSpoofing() {
		return u.openParent(h, name, parent)
	}
	u.plain[name] = parent
	u.filter(h, name)
	return nil
}

func (u *untagged) isOpen(parent int) bool {
	for _, index := range u.open {
		if index == parent {
			return true
		}
	}
	return false
}

// openParent removes the parent's filter for the subinterface with the name.
func (u *untagged) openParent(h *nic.Place, name string, parent int) error {
	if err := u.filters.Remove(h, parent); err != nil {
		return err
	}
	former, hasMoved := u.open[name]
	u.open[name] = parent
	u.overhears.Store(name, "")
	if hasMoved {
		u.filterAll(h, former)
	}
	u.filterAll(h, parent)
	return nil
}

// filterAll calls filter for each plain subinterface of the parent.
func (u *untagged) filterAll(h *nic.Place, parent int) {
	for name, index := range u.plain {
		if index == parent {
			u.filter(h, name)
		}
	}
}

// filter gives a plain subinterface the filter of its parent, or records why it has none.
func (u *untagged) filter(h *nic.Place, name string) {
	if u.isOpen(u.plain[name]) {
		u.overhears.Store(name, hearsByChoice)
		return
	}
	err := u.filters.Join(h, u.plain[name], vlanfilter.UserOf(name))
	if err == nil {
		u.overhears.Store(name, "")
		return
	}
	fix := getVLANFilter
	if errors.Is(err, vlanfilter.ErrLockdown) {
		fix = "boot the node with lockdown=integrity and recreate the pod, or drop NET_RAW"
	}
	u.overhears.Store(name,
		problem.Sprintf("%s, because the agent cannot filter them on its NIC: %v", hearsVLANs, err).Fix("%s", fix))
}

// leave removes the filter with its last user, and restores it after the last subinterface for which it has yielded.
func (u *untagged) leave(h *nic.Place, name string) error {
	maps.DeleteFunc(u.released, func(_ string, at time.Time) bool { return time.Since(at) > staleCheckTime })
	u.released[name] = time.Now()
	u.overhears.Delete(name)
	u.presumed.Delete(name)
	delete(u.plain, name)
	if parent, wasOpen := u.open[name]; wasOpen {
		delete(u.open, name)
		u.filterAll(h, parent)
	}
	return u.filters.Leave(h, vlanfilter.UserOf(name))
}

// recall adds a subinterface that an earlier agent has prepared. It adds no filter, because a running pod may depend
// on tagged frames.
func (u *untagged) recall(h *nic.Place, name string, parent int, cfg types.DeviceConfig) error {
	if cfg.AllowsSpoofing() {
		return u.openParent(h, name, parent)
	}
	hasFilter, err := u.filters.Has(h, parent, vlanfilter.UserOf(name))
	if err != nil {
		return err
	}
	u.plain[name] = parent
	switch {
	case u.isOpen(parent):
		u.overhears.Store(name, hearsByChoice)
	case hasFilter:
		u.overhears.Store(name, "")
	default:
		u.overhears.Store(name, problem.Sprintf("%s, because it started without a filter for them", hearsVLANs).
			Fix(getVLANFilter))
	}
	return nil
}

// needsRecall reports whether an observation adds to what is known. isByName is true if it has only the parent's name.
func (u *untagged) needsRecall(name string, isByName bool) bool {
	_, isKnown := u.overhears.Load(name)
	_, isPresumed := u.presumed.Load(name)
	return !isKnown || (isPresumed && !isByName)
}

// recallVLANFilter learns of a subinterface that an earlier agent has prepared. seen is nil until the link is found in its
// pod. The parent's name then stands in, so that the claim's condition is right from the start. After a failure, the next
// check tries again.
func (s share) recallVLANFilter(ctx context.Context, seen *observed) {
	u := s.kernel.state.untagged
	isByName := seen == nil
	if u == nil || s.config.VLAN() != 0 || !u.needsRecall(s.name, isByName) {
		return
	}
	h, err := s.kernel.openHost()
	if err != nil {
		return
	}
	defer h.Close()
	if isByName {
		seen, _ = s.observeByName(h.Conn)
	}
	if seen == nil {
		return
	}
	_ = s.kernel.withVLANFilters(ctx, func(*vlanfilter.Parents) error {
		if _, isReleased := u.released[s.name]; isReleased || !u.needsRecall(s.name, isByName) {
			return nil
		}
		if err := u.recall(h, s.name, seen.parent.Attrs().Index, s.config); err != nil {
			return err
		}
		if isByName {
			u.presumed.Store(s.name, true)
		} else {
			u.presumed.Delete(s.name)
		}
		return nil
	})
}

// Overhears returns how a pod with NET_RAW can get other VLANs' frames through the prepared subinterface, and any fix.
// It returns "" if the pod cannot, if its network allows that, or until the first check after a restart of the agent.
// It makes no system call.
func (l *link) Overhears(types.DeviceConfig) string {
	if l.kernel.state.untagged == nil {
		return ""
	}
	value, _ := l.kernel.state.untagged.overhears.Load(l.name)
	cause, _ := value.(string)
	return cause
}

// OverhearsByChoice reports whether an administrator has chosen what [link.Overhears] describes.
func (l *link) OverhearsByChoice(cfg types.DeviceConfig) bool {
	return l.Overhears(cfg) == hearsByChoice
}

// VLANDrops returns how many frames of other VLANs the parents' filters have dropped since the agent started.
func (m *Manager) VLANDrops(ctx context.Context) (frames uint64, _ error) {
	if m.kernel.state.untagged == nil {
		return 0, nil
	}
	h, err := m.kernel.openHost()
	if err != nil {
		return 0, err
	}
	defer h.Close()
	err = m.kernel.withVLANFilters(ctx, func(filters *vlanfilter.Parents) error {
		frames = filters.Drops(h)
		return nil
	})
	return frames, err
}
