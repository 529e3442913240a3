// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"fmt"
	"sync"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// ReportsHealth implements [device.Manager].
func (m *Manager) ReportsHealth() bool { return true }

// Examine implements [device.Manager]. It examines prepared subinterfaces. The scan reports the health of parents.
func (m *Manager) Examine(_ context.Context, devices []types.Prepared, _ bool) ([][]types.Fault, []error) {
	seen, errs := m.observeAll(devices)
	faults := make([][]types.Fault, len(devices))
	watched := map[int]bool{}
	for i, o := range seen {
		if o == nil {
			continue
		}
		watched[o.parent.Attrs().Index], watched[o.lower().Attrs().Index] = true, true
		faults[i] = o.faults(o.config.MTU())
		if fault, found := o.partitionFault(); found {
			faults[i] = append(faults[i], fault)
		}
		if fault, found := o.parentFault(); found {
			faults[i] = append(faults[i], fault)
		}
		if fault, found := o.modeFault(); found {
			faults[i] = append(faults[i], fault)
		}
	}
	m.kernel.state.watched.Store(&watched)
	return faults, errs
}

// WatchLinks implements [device.Manager].
func (m *Manager) WatchLinks(ctx context.Context, notify func()) error {
	return rtlink.Subscribe(ctx, m.kernel.netns, notify, func(l netlink.Link) {
		if watched := m.kernel.state.watched.Load(); watched != nil && (*watched)[l.Attrs().Index] {
			notify()
		}
	})
}

// observeAll calls [share.observe] for those devices that are subinterfaces.
func (m *Manager) observeAll(devices []types.Prepared) ([]*observed, []error) {
	var h *rtlink.Conn
	dial := sync.OnceValue(func() (err error) {
		h, err = m.kernel.open()
		return err
	})
	seen := make([]*observed, len(devices))
	errs := make([]error, len(devices))
	below := sharedLinks{}
	for i, p := range devices {
		l, ok := p.Device.(*link)
		if !ok {
			continue
		}
		err := dial()
		if err == nil {
			seen[i], err = share{l, p.Config, p.Attachment}.observe(h, below)
		}
		if err != nil {
			errs[i] = fmt.Errorf("read the interfaces below %s: %w", l.name, err)
		}
	}
	if h != nil {
		h.Close()
	}
	return seen, errs
}
