// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/util/backoff"
	"github.com/cilium/networkdriver/internal/util/keylock"
)

// PFLocks serializes changes to the VFs of one PF, by the PF's PCI address, because its driver answers EBUSY to a
// concurrent caller. Different PFs do not wait for each other.
type PFLocks struct{ keylock.Locks[string] }

// acquire waits for the PF's lock and returns the function that releases it.
func (l *PFLocks) acquire(ctx context.Context, pfAddr string) (release func(), err error) {
	if release, err = l.Lock(ctx, pfAddr); err != nil {
		return nil, fmt.Errorf("wait for other work on PF %s: %w", pfAddr, err)
	}
	return release, nil
}

// lockPF locks the VF's PF and then reads its VF table. The caller must call release to unlock the PF.
func (m *Manager) lockPF(ctx context.Context, vf *virtFn) (settings map[int]VFSettings, release func(), err error) {
	if release, err = m.pfs.acquire(ctx, vf.pf.addr); err != nil {
		return nil, nil, err
	}
	if settings, err = m.vfSettings(vf); err != nil {
		release()
		return nil, nil, err
	}
	return settings, release, nil
}

// vfSettings reads the VF table of the VF's PF.
func (m *Manager) vfSettings(vf *virtFn) (map[int]VFSettings, error) {
	settings, parent, err := m.kernel.VFs(vf.pf.ifIndex)
	if err != nil {
		return nil, fmt.Errorf("read the VFs of PF %s: %w", vf.pf.ifName, err)
	}
	if parent != vf.pf.addr {
		return nil, fmt.Errorf("interface %d (%s) belongs to %q, not to the PF %s", vf.pf.ifIndex, vf.pf.ifName, parent, vf.pf.addr)
	}
	return settings, nil
}

// A busy PF gets busyAttempts requests, with a delay that starts at busyDelay and doubles. That takes about 2.5 s in
// total, well within kubelet's timeout.
const (
	busyAttempts = 8
	busyDelay    = 20 * time.Millisecond
)

// retryBusy repeats a request for as long as the PF answers that it is busy.
func retryBusy(ctx context.Context, do func() error) error {
	delay := backoff.New(busyDelay, busyDelay<<busyAttempts)
	for attempt := 1; ; attempt++ {
		err := do()
		if attempt == busyAttempts || !errors.Is(err, unix.EBUSY) && !errors.Is(err, unix.EAGAIN) {
			return err
		}
		if waitErr := delay.Wait(ctx); waitErr != nil {
			return errors.Join(err, waitErr)
		}
	}
}
