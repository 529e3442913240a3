// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Check implements [device.Manager]. The node may have started to use a NIC while it was on the host, before its pod's
// first sandbox or between two sandboxes.
func (m *Manager) Check(ctx context.Context, devices []types.Prepared) []error {
	errs := make([]error, len(devices))
	view := sync.OnceValues(m.quickView) // read once for all NICs of a pod, because the runtime is waiting
	for i, p := range devices {
		if d, ok := p.Device.(*NIC); ok {
			errs[i] = d.checkUnusedByNode(ctx, view)
		} else if b, ok := p.Device.(*boundNIC); ok {
			errs[i] = m.binder().CheckBound(b.snapshot.Addr)
		}
	}
	return errs
}

func (d *NIC) checkUnusedByNode(ctx context.Context, view func() (*hostnet.View, error)) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	host, link, err := d.onHost()
	if err != nil {
		return err
	}
	defer host.Close()
	if link == nil {
		return nil
	}
	return d.refuse(link, view)
}

func (m *Manager) view() (*hostnet.View, error) {
	_, view, err := m.readHost(m.nodeIPs())
	return view, err
}

// quickView considers only default routes, the Node's addresses and upper devices. Listing the connections of a busy
// node takes longer than the runtime waits, and Setup has just checked the connections.
func (m *Manager) quickView() (*hostnet.View, error) {
	host, err := m.open()
	if err != nil {
		return nil, err
	}
	defer host.Close()
	return hostnet.Scan(hostnet.Kernel{Conn: host.Conn}, m.nodeIPs())
}

// refuse repeats the checks of the scan, because the node may have started to use the NIC since then.
func (d *NIC) refuse(link netlink.Link, readHost func() (*hostnet.View, error)) error {
	c, err := d.manager.sysfs.card(d.Addr)
	if err != nil {
		return err
	}
	view, err := readHost()
	if err != nil {
		return fmt.Errorf("read the node's own network: %w", err)
	}
	attrs := link.Attrs()
	if reason := d.manager.refuse(c, attrs, view.Need); reason != "" {
		return errors.New(reason)
	}
	if reason := view.Reason(attrs.Index); reason != "" && !d.PolicyRouted {
		return fmt.Errorf("its interface %s is part of the node's own network: it %s", attrs.Name, reason)
	}
	if reason := refuseLoss(attrs, view); reason != "" {
		return errors.New(reason)
	}
	return nil
}
