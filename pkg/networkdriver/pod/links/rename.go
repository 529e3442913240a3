// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/nic"
)

// restoreTarget identifies a link and the state to restore it to on the host.
type restoreTarget struct {
	device string // the device's name, for messages
	id     nic.Identity
	want   nic.State
	// index is the link's index on the host before it left, or 0 if any index is acceptable.
	index int
}

// renameState tracks a link that could not get all of its original names back. The state is kept after the rename is
// done, because the device may have been prepared for another claim in the meantime, and that claim recorded the
// temporary name as the one to restore.
type renameState struct {
	restoreTarget
	done bool
}

// PendingRename holds the original names of a link that returned to the host while other links were using them.
type PendingRename struct {
	// Device is the device's name, and Link identifies its link.
	Device string       `json:"device"`
	Link   nic.Identity `json:"link"`
	// Name and AltNames are the names to restore.
	Name     string   `json:"name"`
	AltNames []string `json:"altNames,omitempty"`
	// Done is true when the link has its names again, or is in a pod again. In the second case, the device's
	// recorded host state may contain the temporary name.
	Done bool `json:"settled"`
}

// RenameStore persists pending renames across restarts of the agent.
type RenameStore interface {
	SavePendingRename(PendingRename) error
}

// LoadPendingRenames adopts the pending renames that a previous run of the agent saved.
func (m *Mover) LoadPendingRenames(renames []PendingRename) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range renames {
		to := restoreTarget{device: d.Device, id: d.Link, want: nic.State{Name: d.Name, AltNames: d.AltNames}}
		m.renames[d.Link] = renameState{restoreTarget: to, done: d.Done}
	}
}

// saveRename records the state of a rename in memory and in the store. The caller holds m.mu.
func (m *Mover) saveRename(d renameState) {
	before, known := m.renames[d.id]
	m.renames[d.id] = d
	same := known && before.done == d.done && before.want.Name == d.want.Name &&
		slices.Equal(before.want.AltNames, d.want.AltNames)
	if same || m.cfg.Renames == nil {
		return
	}
	err := m.cfg.Renames.SavePendingRename(PendingRename{Device: d.device, Link: d.id, Name: d.want.Name,
		AltNames: d.want.AltNames, Done: d.done})
	if err != nil {
		m.log.Warn("Cannot save a pending rename; if the agent restarts, the interface keeps its temporary name",
			"device", d.device, "interface", d.want.Name, "error", err)
	}
}

// targetFor returns the target for restoring a link. The names of a pending rename replace the names in want.
func (m *Mover) targetFor(device string, id nic.Identity, want nic.State) restoreTarget {
	m.mu.Lock()
	defer m.mu.Unlock()
	if rename, ok := m.renames[id]; ok && (!rename.done || nic.IsTempName(want.Name)) {
		want.Name = rename.want.Name
		want.AltNames = rename.want.AltNames
	}
	return restoreTarget{device: device, id: id, want: want}
}

// trackTakenNames records a pending rename if other links on the host use the link's names, and settles the rename once
// they no longer do.
func (m *Mover) trackTakenNames(to restoreTarget, taken []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	rename, known := m.renames[to.id]
	known = known && !rename.done
	switch {
	case len(taken) > 0:
		m.saveRename(renameState{restoreTarget: to})
		if !known {
			m.log.Warn("Other interfaces on the host use the returned interface's names; renaming it once they are free",
				"device", to.device, "taken", taken)
		}
	case known:
		rename.done = true
		m.saveRename(rename)
		m.log.Info("Restored the interface's original names on the host",
			"device", to.device, "interface", to.want.Name)
	}
}

// pendingTargets returns the targets of the renames that are not done, sorted by device name.
func (m *Mover) pendingTargets() []restoreTarget {
	m.mu.Lock()
	defer m.mu.Unlock()
	var targets []restoreTarget
	for _, d := range m.renames {
		if !d.done {
			targets = append(targets, d.restoreTarget)
		}
	}
	slices.SortFunc(targets, func(a, b restoreTarget) int { return strings.Compare(a.device, b.device) })
	return targets
}

// Repair retries the pending renames: each link gets those of its original names that are free by now. Call it
// periodically, for example every ten seconds. It does nothing if no rename is pending, and it skips links that are in
// a pod again.
func (m *Mover) Repair(ctx context.Context) error {
	targets := m.pendingTargets()
	if len(targets) == 0 {
		return nil
	}
	host, err := m.OpenHost()
	if err != nil {
		return err
	}
	defer host.Close()
	var errs []error
	for _, to := range targets {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := m.repair(host, to); err != nil {
			errs = append(errs, fmt.Errorf("repair device %s: %w", to.device, err))
		}
	}
	return errors.Join(errs...)
}

// repair changes only the names, because the device may have been set up for another claim in the meantime.
func (m *Mover) repair(host *nic.Place, to restoreTarget) error {
	link, err := host.Find(to.id, nil)
	if err != nil {
		return err
	}
	if link == nil {
		// The link no longer exists, or it is in a pod, in which case Detach restores its names.
		m.mu.Lock()
		defer m.mu.Unlock()
		m.saveRename(renameState{restoreTarget: to, done: true})
		return nil
	}
	names := nic.Read(link)
	names.Name = to.want.Name
	names.AltNames = to.want.AltNames
	to.want = names
	return m.restore(host, link, to)
}
