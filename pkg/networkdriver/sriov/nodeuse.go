// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// This file decides whether the node itself uses a VF, for a scan, for Prepare and for a reset of the PF. A release
// asks none of this, because a VF that returns from a pod may have learned anything in its tenant's VLAN.

// connectionReader reads the node's connections. That is slow, so it is called only for a VF with an address.
type connectionReader func() (hostnet.Connections, error)

func readConnections() (hostnet.Connections, error) {
	return hostnet.ReadConnections("/proc/thread-self")
}

// usedByNode returns why a scan must leave the VF to the node, or "". A default route of a policy routing table does
// not count if a pool selects the VF anyway.
func (m *Manager) usedByNode(vf *reading, d *VFDevice, view *hostnet.View) string {
	if vf.netdev == nil || m.isLearnedWhileHeld(vf.virtFn, view) {
		return ""
	}
	reason := view.Reason(vf.netdev.index)
	d.PolicyRouted = reason != "" && view.Need(vf.netdev.index) == ""
	if reason != "" && !(d.PolicyRouted && m.selected != nil && m.selected(d)) {
		return describeNodeUse(vf.netdev, reason)
	}
	if m.isPrepared(vf.virtFn) {
		return ""
	}
	if err := m.checkAddressesUnused(vf, d, view); err != nil {
		return err.Error()
	}
	return ""
}

// refuseNodeInterface repeats the check of the scan, because the node may have started to use the interface since then.
func (m *Manager) refuseNodeInterface(vf *virtFn, d *VFDevice) error {
	view, err := m.hostNetwork()
	if err != nil {
		return fmt.Errorf("read the node's own network: %w", err)
	}
	reason := view.Reason(vf.netdev.index)
	if d.PolicyRouted {
		reason = view.Need(vf.netdev.index)
	}
	if reason != "" && !m.isLearnedWhileHeld(vf, view) {
		return errors.New(describeNodeUse(vf.netdev, reason))
	}
	if d.Original == nil {
		if err := m.checkAddressesUnused(m.readingOf(vf, sync.OnceValues(readConnections)), d, view); err != nil {
			return err
		}
	}
	return m.checkNotCiliums(vf.netdev)
}

func describeNodeUse(dev *netdev, reason string) string {
	return fmt.Sprintf("its interface %s is part of the node's own network: it %s", dev.name, reason)
}

// isLearnedWhileHeld reports whether a claim's VF has learned a default route while it waits on the host for its next
// sandbox or its release. That does not make the VF the node's own.
func (m *Manager) isLearnedWhileHeld(vf *virtFn, view *hostnet.View) bool {
	return vf.netdev != nil && view.IsOnlyLearned(vf.netdev.index) && m.isPrepared(vf)
}

// checkAddressesUnused returns an error if a free VF has a connection or a static address, such as that of the node's
// storage. A move into a pod would end the one and remove the other. It reads nothing for a VF without an address.
func (m *Manager) checkAddressesUnused(vf *reading, d *VFDevice, view *hostnet.View) error {
	if !view.AddressOf(vf.netdev.index).IsValid() {
		return nil
	}
	addresses, err := vf.addresses()
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(addresses, isConfigured); i >= 0 && !m.admitsStaticAddress(vf.virtFn, d, view) {
		reason := "has the static address " + addresses[i].Local.String()
		return problem.Errorf("%s", describeNodeUse(vf.netdev, reason)).
			Fix("if the node does not need that address, remove it from the node's network configuration")
	}
	reason, err := connectionOf(addresses, vf.connections)
	if reason == "" {
		return err
	}
	return errors.New(describeNodeUse(vf.netdev, reason))
}

// admitsStaticAddress reports whether the VF's pool expects addresses on its VFs. A CNI plugin may hand them on to the
// pod, and the VFs of a routed fabric have them for their policy routes.
func (m *Manager) admitsStaticAddress(vf *virtFn, d *VFDevice, view *hostnet.View) bool {
	if m.hider.pools == nil {
		return false
	}
	described := *d // A device from the journal lacks some of what a filter compares.
	described.facts = filterFactsOf(vf, view)
	pool := device.PoolOf(described.Info(), m.hider.pools())
	return pool.PoolName != "" && (pool.Mode == v2alpha1.ModeAllocateOnly || pool.Filter.PolicyRouted)
}

// connectionOf describes a connection that the node has opened from one of the addresses, or returns "". It ignores the
// IPv6 link-local address, which every interface has while it is up.
func connectionOf(addresses []nic.Address, connections connectionReader) (string, error) {
	for _, a := range addresses {
		if a.Local.Is6() && a.Local.IsLinkLocalUnicast() {
			continue
		}
		outbound, err := connections()
		if err != nil {
			return "", err
		}
		if reason := outbound.Reason(a.Local); reason != "" {
			return reason, nil
		}
	}
	return "", nil
}

// checkSafeToReset returns an error if a reset of the VF could disturb the node. Any global address counts, whatever
// its origin and its pool, because the reset also hits the VFs that nobody has offered to pods.
func (m *Manager) checkSafeToReset(vf *virtFn, view *hostnet.View) error {
	reason := view.Reason(vf.netdev.index)
	addresses, err := m.addressesOf(vf.netdev)
	if err != nil {
		return err
	}
	for _, a := range addresses {
		if reason == "" && a.Local.IsGlobalUnicast() {
			reason = "has the address " + a.Local.String()
		}
	}
	if reason == "" {
		return nil
	}
	return problem.Errorf("the node uses VF %d: %s %s", vf.id, vf.netdev.name, reason).
		Fix("remove that configuration first")
}

func (m *Manager) addressesOf(dev *netdev) ([]nic.Address, error) {
	addressing, err := m.kernel.Addressing(dev.index)
	if err != nil {
		return nil, fmt.Errorf("read the addresses of %s: %w", dev.name, err)
	}
	return addressing.Addresses, nil
}
