// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface/vlanfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Sweep removes what earlier agents have left on the parents for subinterfaces that are gone. The prepared devices must
// be complete. isDone is false while a pod has a subinterface that is not among them, as with a quarantined journal
// entry. No release will follow for such a subinterface, so its filter stays until a later call.
func (m *Manager) Sweep(ctx context.Context, prepared []types.Prepared) (isDone bool, _ error) {
	k := m.kernel
	if k.state.untagged == nil {
		return true, nil
	}
	needsFilter := map[vlanfilter.User]bool{}
	for _, p := range prepared {
		if l, ok := p.Device.(*link); ok {
			needsFilter[vlanfilter.UserOf(l.name)] = p.Config.VLAN() == 0 && !p.Config.AllowsSpoofing()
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
	return use(k.state.untagged.filters)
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
