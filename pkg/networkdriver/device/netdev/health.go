// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// linkTrainingTime is how long a NIC may take to get a carrier after it returns from a pod. Each move takes the link
// down, and a taint for that would block or evict the next pod.
const linkTrainingTime = 30 * time.Second

// Examine implements [device.Manager] for unprepared NICs on the host, and for NICs on vfio-pci. It reports nothing
// for a NIC that is down, because unused NICs normally are.
func (m *Manager) Examine(_ context.Context, devices []types.Prepared, _ bool) ([][]types.Fault, []error) {
	faults := make([][]types.Fault, len(devices))
	errs := make([]error, len(devices))
	host, err := m.open()
	if err != nil {
		return faults, slices.Repeat([]error{err}, len(devices))
	}
	defer host.Close()
	for i, p := range devices {
		if b, ok := p.Device.(*boundNIC); ok {
			m.idleTracker.linkTrained(b.snapshot.Addr, false)
			if err := m.binder().CheckBound(b.snapshot.Addr); err != nil {
				faults[i] = []types.Fault{{Cause: types.CauseDriverGone, Of: types.OfVF, Message: err.Error()}}
			}
		}
		d, ok := p.Device.(*NIC)
		if !ok || !d.hasLink() {
			continue
		}
		var link netlink.Link
		if d.Original == nil {
			link, err = host.Find(d.Link(), nil)
			if err != nil {
				errs[i] = fmt.Errorf("inspect NIC %s: %w", d.Addr, err)
				continue
			}
		}
		idle := link != nil && link.Attrs().RawFlags&unix.IFF_UP != 0
		if m.idleTracker.linkTrained(d.Addr, idle) && link.Attrs().RawFlags&unix.IFF_LOWER_UP == 0 {
			faults[i] = []types.Fault{{Cause: types.CauseNoCarrier, Of: types.OfPF,
				Message: problem.Sprintf("its interface %s has no carrier", link.Attrs().Name).
					Fix("check the cable and the switch")}}
		}
	}
	return faults, errs
}

// ReportsHealth implements [device.Manager].
func (m *Manager) ReportsHealth() bool { return true }

// WatchLinks implements [device.Manager].
func (m *Manager) WatchLinks(ctx context.Context, notify func()) error { return m.watch(ctx, notify) }

// idleTracker records, by PCI address, when each NIC was last seen prepared, missing or down.
type idleTracker struct {
	mu   sync.Mutex // guards busy
	busy map[string]time.Time
}

// linkTrained records whether the NIC is idle, that is, up on the host and not prepared. It reports whether the NIC has
// been idle for long enough to have a carrier.
func (r *idleTracker) linkTrained(addr string, idle bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if idle {
		return time.Since(r.busy[addr]) >= linkTrainingTime
	}
	r.busy[addr] = time.Now()
	return false
}
