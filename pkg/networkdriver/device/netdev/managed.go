// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"context"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// leaseWait is how long a claim with keepAddresses waits for a network manager. Kubelet allows Prepare 45 seconds.
const leaseWait, leasePoll = 20 * time.Second, 250 * time.Millisecond

// awaitAddress gives a network manager time to configure a NIC without an address, as after a boot. The NIC may be meant
// to have none, so the end of that time is no error.
func (d *NIC) awaitAddress(ctx context.Context) error {
	host, link, err := d.onHost()
	if err != nil {
		return err
	}
	defer host.Close()
	ctx, cancel := context.WithTimeout(ctx, leaseWait)
	defer cancel()
	for link != nil && d.manager.managers.Of(link.Attrs().Index) != "" {
		addrs, err := host.Addresses(link.Attrs().Index)
		if err != nil || slices.ContainsFunc(addrs, nic.Address.ForPod) {
			return err
		}
		if !concurrency.Sleep(ctx, leasePoll) {
			break
		}
	}
	return nil
}

// blameManager continues the reason for skipping a NIC that only a manager's further default route keeps on the host.
func (m *Manager) blameManager(c card, link *netlink.LinkAttrs, view *hostnet.View) string {
	manager := m.managers.Of(link.Index)
	if manager == "" || m.refuse(c, link, view.Configured) != "" || !view.HasDefaultWithout(link.Index) {
		return ""
	}
	return problem.Sprintf(", which %s has added", manager).
		Fix("if the node does not need %s, %s", link.Name, netmanager.ManualFix)
}
