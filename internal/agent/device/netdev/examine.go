// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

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
)

// training is how long a NIC may take to get a carrier after a pod had it. Each move takes its link down, and a taint for that would keep
// the next pod away, or end it.
const training = 30 * time.Second

var _ types.Examiner = (*Manager)(nil)

// Examine implements [types.Examiner] for NICs that are on the host and no claim's. Of one that is down nothing can be told, which is how
// nodes keep NICs that they do not use.
func (m *Manager) Examine(_ context.Context, devices []types.Prepared, _ bool) ([][]types.Fault, []error) {
	faults, errs := make([][]types.Fault, len(devices)), make([]error, len(devices))
	host, err := m.open()
	if err != nil {
		return faults, slices.Repeat([]error{err}, len(devices))
	}
	defer host.Close()
	for i, p := range devices {
		d, ok := p.Device.(*Device)
		if !ok {
			continue
		}
		var link netlink.Link
		if d.Original == nil {
			if link, err = host.Find(d.Link(), nil); err != nil {
				errs[i] = fmt.Errorf("look at NIC %s: %w", d.Addr, err)
				continue
			}
		}
		idle := link != nil && link.Attrs().RawFlags&unix.IFF_UP != 0
		if m.rests.settled(d.Addr, idle) && link.Attrs().RawFlags&unix.IFF_LOWER_UP == 0 {
			faults[i] = []types.Fault{{Cause: types.CauseNoCarrier, Of: types.OfPF,
				Message: fmt.Sprintf("its interface %s has no carrier: look at the cable and the switch", link.Attrs().Name)}}
		}
	}
	return faults, errs
}

// WatchLinks implements [types.Examiner].
func (m *Manager) WatchLinks(ctx context.Context, notify func()) error { return m.watch(ctx, notify) }

// rests knows when NICs were last seen prepared, away or down, by their PCI addresses.
type rests struct {
	mu   sync.Mutex // guards busy
	busy map[string]time.Time
}

// settled notes whether the NIC is up on the host and no claim's, and says whether it has been for long enough to have a carrier.
func (r *rests) settled(addr string, idle bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if idle {
		return time.Since(r.busy[addr]) >= training
	}
	r.busy[addr] = time.Now()
	return false
}
