// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"fmt"

	"github.com/cilium/networkdriver/pkg/problem"
)

// RemoveVFs removes all VFs of the named PF, unless one is in use. It skips a name that is no PF, because the nodes of
// a cluster get the same names.
func (m *Manager) RemoveVFs(ctx context.Context, pf string) error {
	t := target{name: pf}
	if err := m.provisioner.findByName(&t); err != nil {
		m.log.Warn("Removing no VFs of an interface", "interface", pf, "reason", err)
		return nil
	}
	vfs := m.sysfs.countVFs(t.addr)
	if vfs == 0 {
		return nil
	}
	users, err := m.provisioner.usersOf(ctx, t.addr)
	if err != nil {
		return fmt.Errorf("the VFs of %s stay: %w", t, err)
	}
	if len(users) > 0 {
		return problem.Errorf("the VFs of %s stay, because some are in use (%s)", t, listUsers(users)).
			Fix("stop their users, or keep the VFs")
	}
	if err := m.provisioner.write(m.sysfs.path(t.addr, "sriov_numvfs"), "0"); err != nil {
		return fmt.Errorf("remove the VFs of %s: %w%s", t, err, likelyCause(err))
	}
	m.log.Info("Removed the VFs of a PF", "pf", pf, "vfs", vfs)
	return nil
}
