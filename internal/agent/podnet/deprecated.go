// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"context"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Debt is the former name of [PendingRename].
//
// Deprecated: Use [PendingRename].
type Debt = PendingRename

// Sighting is the former name of [Location].
//
// Deprecated: Use [Location].
type Sighting = Location

// ErrAnotherLink is the former name of [ErrLinkReplaced].
//
// Deprecated: Use [ErrLinkReplaced].
var ErrAnotherLink = ErrLinkReplaced

// Debts is [RenameStore] with the former name of its method.
//
// Deprecated: Use [RenameStore].
type Debts interface {
	SaveDebt(PendingRename) error
}

// debtsStore adapts a [Debts] to [RenameStore].
type debtsStore struct{ debts Debts }

func (s debtsStore) SavePendingRename(r PendingRename) error { return s.debts.SaveDebt(r) }

// applyDeprecatedFields copies the deprecated fields to the fields that replace them.
func (c *Config) applyDeprecatedFields() {
	if c.Renames == nil && c.Debts != nil {
		c.Renames = debtsStore{c.Debts}
	}
}

// Owe is the former name of [Mover.LoadPendingRenames].
//
// Deprecated: Use [Mover.LoadPendingRenames].
func (m *Mover) Owe(debts []PendingRename) { m.LoadPendingRenames(debts) }

// Where is the former name of [Mover.Locate].
//
// Deprecated: Use [Mover.Locate].
func (m *Mover) Where(ctx context.Context, netnsPath string, dev types.Device) (Location, error) {
	return m.Locate(ctx, netnsPath, dev)
}

// Tidy is the former name of [Mover.RemoveRules].
//
// Deprecated: Use [Mover.RemoveRules].
func (m *Mover) Tidy(netnsPath string, dev types.Device, config types.DeviceConfig) error {
	return m.RemoveRules(netnsPath, dev, config)
}
