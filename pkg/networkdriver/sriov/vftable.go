// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	"github.com/cilium/networkdriver/pkg/problem"
)

// errInReset is returned for a VF that is missing from its PF's VF table. The kernel omits an entry that the PF's
// driver cannot read (rtnl_fill_vfinfo), and Intel's drivers cannot read it while the VF is in a reset.
var errInReset = problem.Errorf("the PF does not report the VF, which is probably in a reset: %w", unix.EAGAIN).
	Fix("if this lasts, see dmesg on the node")

// PFLocks serializes the requests to one PF, by the PF's PCI address, because its driver answers EBUSY to a concurrent
// caller. Different PFs do not wait for each other.
type PFLocks struct{ concurrency.KeyLocks[string] }

// askPF sends a request to the VF's PF, and repeats it after a transient error. It holds the PF's lock only during an
// attempt, so that a VF in a reset delays no other VF.
func (m *Manager) askPF(ctx context.Context, vf *virtFn, request func() error) error {
	return nicdriver.Retry(ctx, func() error {
		unlock, err := m.pfs.Lock(ctx, vf.pf.addr)
		if err != nil {
			return fmt.Errorf("wait for other work on PF %s: %w", vf.pf.addr, err)
		}
		defer unlock()
		return request()
	})
}

// awaitEntry returns the PF's VF table once the table has the VF's entry. The result is nil if the PF has no VF table.
func (m *Manager) awaitEntry(ctx context.Context, vf *virtFn) (table map[int]VFSettings, err error) {
	err = m.askPF(ctx, vf, func() error {
		table, err = m.readVFTable(vf.pf)
		if err == nil && inReset(table, vf.id) {
			return fmt.Errorf("read VF %d of PF %s: %w", vf.id, vf.pf.ifName, errInReset)
		}
		return err
	})
	return table, err
}

func inReset(table map[int]VFSettings, id int) bool {
	_, present := table[id]
	return table != nil && !present
}

// readVFTable reads a PF's VF table once. The result is nil if the PF has none.
func (m *Manager) readVFTable(pf *physFn) (map[int]VFSettings, error) {
	if pf.rdmaOnly {
		return nil, nil
	}
	table, parent, err := m.kernel.VFs(pf.ifIndex)
	if err != nil {
		return nil, fmt.Errorf("read the VFs of PF %s: %w", pf.ifName, err)
	}
	if parent != pf.addr {
		return nil, fmt.Errorf("interface %d (%s) belongs to %q, not to the PF %s", pf.ifIndex, pf.ifName, parent, pf.addr)
	}
	return table, nil
}

// change applies one setting.
func (m *Manager) change(ctx context.Context, vf *virtFn, s pfSetting, now, want VFSettings) error {
	if s.isVLAN && nicdriver.IgnoresSameVFTag(vf.pf.driver) && now.sameTag(want) {
		if err := m.change(ctx, vf, s, now, VFSettings{}); err != nil { // The PF would ignore the new protocol.
			return err
		}
	}
	err := m.askPF(ctx, vf, func() error {
		set := func() error { return s.set(m.kernel, vf.pf.ifIndex, vf.id, now, want) }
		if err := set(); !errors.Is(err, unix.EINVAL) {
			return err
		}
		// During a reset, i40e and ice answer EINVAL, as they do for an invalid value.
		if table, err := m.readVFTable(vf.pf); err == nil && inReset(table, vf.id) {
			return errInReset
		}
		return set() // a reset may have ended just now
	})
	if err == nil {
		return nil
	}
	why := vf.pf.whyRefused(err)
	err = fmt.Errorf("set %s of VF %d on PF %s: %w%s", s.describe(want), vf.id, vf.pf.ifName, err, why)
	if why != "" {
		return problem.Unsupported(err)
	}
	return err
}

// errNotSupp is the kernel's internal ENOTSUPP, with which bnxt_set_vf_spoofchk refuses on old firmware.
const errNotSupp = unix.Errno(524)

// whyRefused explains to the user why a PF refuses a setting. It returns "" for other errors.
func (pf *physFn) whyRefused(err error) string {
	switch {
	case errors.Is(err, unix.EOPNOTSUPP) && pf.switchdev():
		return "; " + switchdevAdvice()
	case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, errNotSupp), errors.Is(err, unix.EPROTONOSUPPORT),
		errors.Is(err, unix.EINVAL):
		return problem.Sprintf("; the card or its driver %s does not support this setting or value", pf.driver).
			Fix("remove it from the network, or use another card")
	}
	return ""
}

func switchdevAdvice() string {
	return problem.Sprintf("the PF is in switchdev mode, in which the VF's representor controls this").
		Fix("configure the representor instead, or select devices whose eswitchMode attribute is legacy")
}
