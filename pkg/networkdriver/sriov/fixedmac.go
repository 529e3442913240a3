// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

// A PF that mirrors a VF's address does not report who has set an entry. If the entry has the interface's address, it
// is either a copy or an address that an administrator has fixed. Only the PF's answer to another address tells them
// apart.

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
)

// hadFixedMAC reports whether the address in the VF's original entry is known to have been fixed.
func (d *Device) hadFixedMAC() bool {
	return d.Original.isMACFixed || d.isProbeUnfinished()
}

// isProbeUnfinished reports whether a Setup has found a fixed address and then failed. It may have left the entry as a
// mere copy of that address.
func (d *Device) isProbeUnfinished() bool {
	_, isNoted := d.manager.drivers.fixedMACs.Load(d.Addr)
	return isNoted
}

// noteFixedMAC finds out whether an address that the claim is about to overwrite is fixed. found is the VF's entry. A
// trusted VF may take any address, so its PF's answer proves nothing.
func (m *Manager) noteFixedMAC(ctx context.Context, vf *virtFn, d *Device, found VFSettings) error {
	if d.isProbeUnfinished() { // The entry may have been cleared since, so a second probe would prove nothing.
		return m.pinAdminMAC(ctx, vf, d.Original.Link.MAC)
	}
	isAmbiguous := vf.pf.mirrorsMAC() && vf.netdev != nil && found.MAC != "" && found.MAC == d.Original.Link.MAC
	isOverwritten := d.unbinds() || d.onlyPinsMAC()
	if !isAmbiguous || !isOverwritten || ptr.Deref(found.Rights.Trust, false) {
		return nil
	}
	isFixed, err := m.probeFixedMAC(ctx, vf)
	if isFixed {
		m.drivers.fixedMACs.Store(d.Addr, true)
	}
	return err
}

// probeFixedMAC reports whether the PF refuses another address because it has set the VF's address itself.
func (m *Manager) probeFixedMAC(ctx context.Context, vf *virtFn) (bool, error) {
	l, err := m.hostLink(ctx, vf.addr)
	if err != nil {
		return false, err
	}
	refusal, err := m.tryOtherMAC(ctx, l)
	if err == nil && nicdriver.MayNeedVFReset(refusal) && !l.Up {
		if err := errors.Join(m.kernel.SetUp(l.index), m.kernel.Restore(l.index, l.State)); err != nil {
			return false, fmt.Errorf("reset its interface %s: %w", l.Name, err)
		}
		refusal, err = m.tryOtherMAC(ctx, l)
	}
	if err != nil || !nicdriver.MayNeedVFReset(refusal) {
		return errors.Is(refusal, unix.EACCES), err // iavf_set_mac has this error only for the PF's refusal.
	}
	// The other drivers have the same error for a PF that does not answer, which a cleared entry does not change.
	if err := m.setAdminMAC(ctx, vf, ""); err != nil {
		return false, err
	}
	refusal, err = m.tryOtherMAC(ctx, l)
	if refusal != nil {
		return false, err
	}
	return true, errors.Join(err, m.setAdminMAC(ctx, vf, l.MAC))
}

// tryOtherMAC gives the interface a random address, and then its own again. refusal is the answer to the first request.
func (m *Manager) tryOtherMAC(ctx context.Context, l link) (refusal, _ error) {
	other := l.State
	other.MAC = randomMAC()
	refusal = nicdriver.Retry(ctx, func() error { return m.kernel.Restore(l.index, other) })
	if err := nicdriver.Retry(ctx, func() error { return m.kernel.Restore(l.index, l.State) }); err != nil {
		return refusal, fmt.Errorf("restore the MAC address of its interface %s: %w", l.Name, err)
	}
	return refusal, nil
}

// withFixedMAC moves what [Manager.noteFixedMAC] has found into the device that Setup returns, for the journal.
func (m *Manager) withFixedMAC(d *Device) *Device {
	prepared := *d
	original := *d.Original
	original.isMACFixed = d.hadFixedMAC()
	prepared.Original = &original
	m.drivers.fixedMACs.Delete(d.Addr)
	return &prepared
}
