// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"errors"
	"fmt"
)

// virtioModel is QEMU's virtio NIC, which bypasses the IOMMU unless it has the options behindIOMMU.
const virtioModel, behindIOMMU = "virtio-net-pci", ",iommu_platform=on,disable-legacy=on"

// uplink is a NIC of a node that is cabled to the uplinks' switch.
type uplink struct {
	number int    // from 1; also the slot that it is in
	model  string // QEMU's name for the model
	name   string // of its link on the node
	mac    string
	tap    string // the link in the lab's namespace that it is cabled to
}

// uplinks returns the node's PFs, and its virtio NIC if it has one.
func (n *Node) uplinks() []uplink {
	mac := func(number int) string { return fmt.Sprintf("52:54:00:00:%02x:%02x", number, n.index) }
	all := []uplink{
		{1, "igb", Uplink, mac(1), fmt.Sprintf("uplink%d", n.index)},
		{2, "igb", Uplink2, mac(2), fmt.Sprintf("uplink%d-2", n.index)},
	}[:n.lab.nodeOptions.PFs]
	if n.lab.nodeOptions.Virtio {
		all = append(all, uplink{3, virtioModel, Virtio, mac(3), fmt.Sprintf("uplink%d-3", n.index)})
	}
	return all
}

// uplink returns the node's uplink of a name.
func (n *Node) uplink(name string) (uplink, error) {
	for _, u := range n.uplinks() {
		if u.name == name {
			return u, nil
		}
	}
	return uplink{}, fmt.Errorf("node %s has no PF %s", n.Name(), name)
}

// id returns the uplink's name in QEMU.
func (u uplink) id() string     { return fmt.Sprintf("pf%d", u.number) }
func (u uplink) port() string   { return fmt.Sprintf("port%d", u.number) }
func (u uplink) netdev() string { return fmt.Sprintf("uplink%d", u.number) }

// nic describes a NIC to QEMU, on its command line and as arguments of the
// monitor's device_add.
type nic struct {
	Driver string `json:"driver"`
	ID     string `json:"id"`
	Bus    string `json:"bus"`
	Netdev string `json:"netdev"`
	MAC    string `json:"mac"`
}

func (u uplink) nic() nic { return nic{u.model, u.id(), u.port(), u.netdev(), u.mac} }

func (n nic) String() string {
	driver := n.Driver
	if driver == virtioModel {
		driver += behindIOMMU
	}
	return fmt.Sprintf("%s,id=%s,bus=%s,netdev=%s,mac=%s", driver, n.ID, n.Bus, n.Netdev, n.MAC)
}

func (n *Node) deleteUplinkTaps() error {
	var errs []error
	for _, u := range n.uplinks() {
		errs = append(errs, n.lab.network.deleteTap(u.tap))
	}
	return errors.Join(errs...)
}

// SetCarrier plugs the cable of a PF in or pulls it out: Uplink or Uplink2.
func (n *Node) SetCarrier(ctx context.Context, name string, up bool) error {
	u, err := n.uplink(name)
	if err != nil {
		return err
	}
	if n.lab.HasNamespaceNodes() {
		return n.lab.network.setPortUp(u.tap, up)
	}
	_, err = n.Monitor(ctx, "set_link", map[string]any{"name": u.id(), "up": up})
	return err
}

// Unplug hot-unplugs a PF and its VFs, and waits until the node has released it.
func (n *Node) Unplug(ctx context.Context, name string) error {
	u, err := n.uplink(name)
	if err != nil {
		return err
	}
	m, err := n.dialMonitor(ctx)
	if err != nil {
		return err
	}
	defer m.close()
	if _, err := m.execute("device_del", map[string]any{"id": u.id()}); err != nil {
		return err
	}
	return m.waitDeleted(u.id())
}

// Plug puts a PF back after Unplug. Its link gets its name a little later.
func (n *Node) Plug(ctx context.Context, name string) error {
	u, err := n.uplink(name)
	if err != nil {
		return err
	}
	_, err = n.Monitor(ctx, "device_add", u.nic())
	return err
}
