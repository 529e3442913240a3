// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"errors"

	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
)

// restoreTuning is the last change of a release: the VF's resets are then over, and its interface is up or down as it
// was when the tuning was recorded. It reports what the card does not take back, and fails only if it cannot ask.
func (m *Manager) restoreTuning(ctx context.Context, d *VFDevice, want nic.Settings) error {
	if len(want) == 0 {
		return nil
	}
	l, err := m.ownLink(ctx, d)
	if l == nil || err != nil {
		return err
	}
	if err := m.kernel.RestoreSettings(l.index, want); err != nil {
		m.log.Warn("A VF is released without its original tuning", "device", d.name(), "error", err)
		m.drivers.leftovers.Add(tuning.Leftover{
			Manager: m.Type().String(), Device: d.name(), Interface: l.Name, Want: want, Cause: err, Read: d.readSettings,
		})
	}
	return nil
}

// readSettings implements [tuning.Leftover.Read].
func (d *VFDevice) readSettings() (nic.Settings, error) {
	vf, err := d.manager.sysfs.virtFnOf(d)
	switch {
	case errors.Is(err, errGone), errors.Is(err, errNotVF), d.wasRecreated():
		return nil, tuning.ErrGone
	case err != nil || vf.netdev == nil:
		return nil, err
	}
	return d.manager.kernel.Settings(vf.netdev.index)
}
