// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

// This file keeps untagged subinterfaces from receiving the frames of VLANs. See package vlanfilter.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/vishvananda/netlink"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/subinterface/vlanfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// newVLANFilters returns the filters of a kind, or nil if it has none. Each kind has its own, because the kinds share
// no lock.
func newVLANFilters(kind types.DeviceManagerType) *vlanfilter.Parents {
	if kind != types.DeviceManagerTypeMacvlan && kind != types.DeviceManagerTypeIPvlan {
		return nil
	}
	return vlanfilter.NewParents("nd_vlan_" + kind.String())
}

func (l *link) needsVLANFilter(cfg types.DeviceConfig) bool {
	return l.kernel.state.vlanFilters != nil && cfg.VLAN() == 0 && !cfg.AllowsSpoofing()
}

// joinVLANFilter lets the pod start without the filter if the kernel cannot have one. The caller must hold the lock of
// VLAN 0.
func (k kernel) joinVLANFilter(h *nic.Place, l *link, parent netlink.Link) {
	var cause string
	if err := k.state.vlanFilters.Join(h, parent.Attrs().Index, vlanfilter.UserOf(l.name)); err != nil {
		cause = problem.Sprintf("%s, because the agent cannot filter them on %s: %v", hearsVLANs, parent.Attrs().Name, err).
			Fix(getVLANFilter)
	}
	k.state.overhears.Store(l.name, cause)
}

const (
	hearsVLANs    = "with NET_RAW, the pod can receive the broadcasts of other VLANs"
	getVLANFilter = "recreate the pod on Linux 6.6 or later with BTF, or drop NET_RAW"
)

// leaveVLANFilter removes the filter with its last user. The caller must hold the lock of VLAN 0.
func (k kernel) leaveVLANFilter(h *nic.Place, l *link) error {
	if k.state.vlanFilters == nil {
		return nil
	}
	k.state.overhears.Delete(l.name)
	return k.state.vlanFilters.Leave(h, vlanfilter.UserOf(l.name))
}

// Sweep removes what earlier agents have left on the parents for subinterfaces that are gone. The prepared devices must
// be complete. isDone is false while a pod has a subinterface that is not among them, as with a quarantined journal
// entry. No release will follow for such a subinterface, so its filter stays until a later call.
func (m *Manager) Sweep(ctx context.Context, prepared []types.Prepared) (isDone bool, _ error) {
	k := m.kernel
	if k.state.vlanFilters == nil {
		return true, nil
	}
	needsFilter := map[vlanfilter.User]bool{}
	for _, p := range prepared {
		if l, ok := p.Device.(*link); ok {
			needsFilter[vlanfilter.UserOf(l.name)] = l.needsVLANFilter(p.Config)
		}
	}
	h, err := k.openHost()
	if err != nil {
		return false, err
	}
	defer h.Close()
	var former map[int]sets.Set[vlanfilter.User]
	errs := k.withVLANFilters(ctx, func(filters *vlanfilter.Parents) (err error) {
		former, err = filters.FormerUsers(h)
		return err
	})
	isDone = true
	for parent, users := range former {
		// The search for unknown users enters every namespace, and so must not hold the lock that an attach needs.
		inPods := sets.New[vlanfilter.User]()
		if unknown := users.Difference(sets.KeySet(needsFilter)); len(unknown) > 0 {
			running, err := k.usersInPods(ctx, h, parent)
			if err != nil {
				errs = errors.Join(errs, err)
				continue
			}
			inPods = running.Intersection(unknown)
		}
		isDone = isDone && len(inPods) == 0
		maps.DeleteFunc(users, func(user vlanfilter.User, _ sets.Empty) bool { return needsFilter[user] || inPods.Has(user) })
		errs = errors.Join(errs, k.withVLANFilters(ctx, func(filters *vlanfilter.Parents) error {
			return filters.RemoveFormer(h, parent, users)
		}))
	}
	return isDone && errs == nil, errs
}

func (k kernel) withVLANFilters(ctx context.Context, use func(*vlanfilter.Parents) error) error {
	unlock, err := k.state.locks.Lock(ctx, 0)
	if err != nil {
		return err
	}
	defer unlock()
	return use(k.state.vlanFilters)
}

// usersInPods returns the driver's subinterfaces of a parent that are in other network namespaces. It enters them all.
func (k kernel) usersInPods(ctx context.Context, h *nic.Place, parent int) (sets.Set[vlanfilter.User], error) {
	users := sets.New[vlanfilter.User]()
	for upper, err := range h.Uppers(ctx, parent, k.state.namespaces) {
		if err != nil {
			return nil, fmt.Errorf("look for the pods that need a VLAN filter: %w", err)
		}
		if isSubinterface(upper) && !nic.IsOn(upper.Link, parent) {
			name, _, _ := strings.Cut(strings.TrimPrefix(upper.Attrs().Alias, aliasPrefix), "/")
			users.Insert(vlanfilter.UserOf(name))
		}
	}
	return users, nil
}

// recallVLANFilter finds out once whether a subinterface that an earlier agent has prepared has the filter. It adds
// none, because a running pod may depend on tagged frames.
func (o *observed) recallVLANFilter() {
	k := o.kernel
	if _, isKnown := k.state.overhears.Load(o.name); isKnown || !o.needsVLANFilter(o.config) {
		return
	}
	h, err := k.openHost()
	if err != nil {
		return // The next check tries again.
	}
	defer h.Close()
	switch has, err := k.state.vlanFilters.Has(h, o.parent.Attrs().Index, vlanfilter.UserOf(o.name)); {
	case has:
		k.state.overhears.LoadOrStore(o.name, "")
	case err == nil:
		k.state.overhears.LoadOrStore(o.name, problem.Sprintf("%s, because it started without a filter for them", hearsVLANs).
			Fix(getVLANFilter))
	}
}

// Overhears returns how a pod with NET_RAW can get other VLANs' frames through the prepared subinterface, and the fix.
// It returns "" if the pod cannot, if its network allows that, or until the first check after a restart of the agent.
// It makes no system call.
func (l *link) Overhears(types.DeviceConfig) string {
	value, _ := l.kernel.state.overhears.Load(l.name)
	cause, _ := value.(string)
	return cause
}
