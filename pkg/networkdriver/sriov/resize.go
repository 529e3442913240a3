// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"fmt"

	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// resize takes the next step in changing the number of a PF's existing VFs. withdraw has the same meaning as in
// [result].
func (p *provisioner) resize(ctx context.Context, pf *pfState, t target, have int) (_ finding, withdraw bool) {
	present := application{p, t.index}
	if pf.resized.application == present { // try only once: each attempt takes all VFs out of service
		return pf.resized.finding, false
	}
	if refusal := p.protect(ctx, t, "resize"); refusal != (finding{}) {
		return refusal, false
	}
	change := fmt.Sprintf("changing %d VFs to %d", have, t.want.vfCount)
	if wait, withdraw := p.awaitIdle(ctx, pf, t, "resize", change); wait != (finding{}) {
		return wait, withdraw
	}
	if err := p.recreate(ctx, pf, t, have); err != nil {
		pf.resized = attempt{application: present, finding: t.failed("resize", "%s failed: %v; "+
			"the agent tries again when it restarts or the manager's configuration changes", change, err)}
		return pf.resized.finding, false
	}
	pf.applied = present
	return finding{}, false
}

// recreate replaces the PF's VFs. If the kernel refuses the new number, it restores the previous one.
func (p *provisioner) recreate(ctx context.Context, pf *pfState, t target, have int) error {
	numVFs := p.sysfs.path(t.addr, "sriov_numvfs")
	p.log.Info("Removing the VFs of a PF to change their number", "pf", t.name, "vfs", have, "wanted", t.want.vfCount)
	p.work.beginStep(pf, fmt.Sprintf("removing %d VFs", have))
	if err := p.write(numVFs, "0"); err != nil {
		return fmt.Errorf("remove the VFs: %w%s", err, likelyCause(err))
	}
	if err := p.makeVFs(ctx, pf, t, t.want.vfCount); err != nil {
		if undoErr := p.makeVFs(ctx, pf, t, have); undoErr != nil {
			return fmt.Errorf("%w%s; restoring %d VFs also failed: %w", err, likelyCause(err), have, undoErr)
		}
		return fmt.Errorf("%w%s; it has %d VFs again", err, likelyCause(err), have)
	}
	// A driver may create fewer VFs without an error (sriov_numvfs_store).
	made, err := nicsysfs.Number(numVFs)
	if err == nil && made != t.want.vfCount {
		err = fmt.Errorf("its driver created %d", made)
	}
	return err
}
