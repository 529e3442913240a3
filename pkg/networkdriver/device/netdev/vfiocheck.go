// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

// This file decides which NICs a pod may get through vfio-pci.

// isPrebound reports whether the node itself has bound the NIC to vfio-pci.
func (d *NIC) isPrebound() bool { return d.Driver == v2alpha1.DriverVFIO }

func (m *Manager) allowsVFIO(d *NIC) bool { return device.PoolOf(d.Info(), m.pools()).AllowVFIO }

// checkConfig refuses a configuration that does not fit the driver that the NIC has or is going to get.
func (d *NIC) checkConfig(cfg types.DeviceConfig) error {
	switch {
	case cfg.Vhost && cfg.Driver == "":
		return problem.Errorf("vhost: a physical NIC supports it only with a userspace driver").
			Fix("also set the parameter driver: %s", v2alpha1.DriverVFIO)
	case d.rdmaOnly:
		return device.CheckRDMAOnly(d.name(), cfg)
	case cfg.Driver == "" && d.isPrebound():
		return problem.Errorf("driver: %s is bound to %s and has no interface", d.name(), d.Driver).
			Fix("set the parameter driver: %s", v2alpha1.DriverVFIO)
	case cfg.Driver == "":
		return nil
	case d.Original != nil:
		return errors.New("driver: the NIC was prepared for its kernel driver")
	case cfg.MAC != "":
		return problem.Errorf("mac: nothing can enforce the MAC address of a physical NIC on %s", cfg.Driver).
			Fix("remove the parameter, or request a VF")
	}
	return nil
}

// checkFunction returns why a userspace driver must not get the card's PCI function.
func (m *Manager) checkFunction(c card) error {
	if reason := refuseWithVFs(c); reason != "" {
		return errors.New(reason)
	}
	if isOpen, _ := nicsysfs.IsOpen(m.sysfs.dir(c.addr)); isOpen && c.driver == v2alpha1.DriverVFIO {
		return errors.New("a program on the node has it open")
	}
	switch err := m.binder().CheckUsable(c.addr); {
	case err != nil || c.vendor != virtioVendor || m.sysfs.virtioUsesIOMMU(c):
		return err
	case c.driver == v2alpha1.DriverVFIO:
		return problem.Errorf("a virtio NIC can bypass the IOMMU, and only its kernel driver shows whether it does").
			Fix("leave the NIC on %s, and select it by pciAddrs instead of drivers", virtioDriver)
	}
	return problem.Errorf("this virtio NIC bypasses the IOMMU, so a userspace driver could access all memory").
		Fix("set iommu_platform=on and disable-legacy=on for it in the hypervisor")
}

// checkInterface is [Manager.checkFunction] for a card with an interface on the host.
func (m *Manager) checkInterface(c card, link *netlink.LinkAttrs, view *hostnet.View) error {
	if address := view.AddressOf(link.Index); address.IsValid() {
		return problem.Errorf("the node has the address %s on it", address).
			Fix("if the node does not need %s, remove its addresses, and turn off DHCP and accept_ra for it", link.Name)
	}
	return m.checkFunction(c)
}

// cardsInUse returns a notice for each card of the driver i40e that has both a port for pods with vfio-pci and a port
// of the node. DPDK's driver writes the registers that all ports of such a card share.
func (m *Manager) cardsInUse(published []types.Device, cards []card, links []netlink.Link, view *hostnet.View,
) (notices []v2alpha1.Problem) {
	slotOf := func(addr string) string { return strings.TrimSuffix(addr, filepath.Ext(addr)) }
	for _, c := range cards {
		own := slices.IndexFunc(links, func(l netlink.Link) bool {
			return c.id.Matches(l) && view.Need(l.Attrs().Index) != ""
		})
		if c.driver != "i40e" || own < 0 {
			continue
		}
		for _, dev := range published {
			info := device.InfoOf(dev)
			name := links[own].Attrs().Name
			if pool := device.PoolOf(info, m.pools()); pool.AllowVFIO && slotOf(info.PCI.Address) == slotOf(c.addr) {
				notices = append(notices, v2alpha1.Problem{
					Reason: problem.ReasonCardInUse, Impact: v2alpha1.ImpactNotice, Manager: Type.String(), Interface: name,
					Pools: []string{pool.PoolName}, Message: problem.Sprintf(
						"DPDK on %s can disturb the node's interface %s, which is on the same card", info.Name, name).
						Fix("give DPDK the device argument support-multi-driver=1, or use another card"),
				})
			}
		}
	}
	return notices
}

// owns reports whether the agent has taken the PCI function for a claim.
func (m *Manager) owns(addr string) bool {
	owner, _ := m.owners.Owner(nic.PCI(addr).Key())
	return owner != nil && owner.Program == ownership.Program
}

// scanLinkless returns a network controller without an interface as a device, or why it is not published.
func (m *Manager) scanLinkless(addr string) (_ *NIC, reason string) {
	c, err := m.sysfs.function(addr)
	if err != nil {
		return nil, m.sysfs.whyNoCard(addr)
	}
	d := m.device(c)
	snapshot := m.drivers.originals.Of(addr)
	switch isHeld := m.owns(addr); {
	case isHeld && snapshot != nil:
		return d.withAttributesOf(snapshot), ""
	case isHeld || !d.isPrebound():
		return nil, m.sysfs.whyNoCard(addr)
	case !m.allowsVFIO(d):
		return nil, m.sysfs.whyNoCard(addr) + ", and no pool with allowVFIO selects it by that driver"
	}
	if err := m.checkFunction(c); err != nil {
		return nil, err.Error()
	}
	d.isBindable = true
	return d, ""
}

// checkCanUnbind repeats the checks of the scan just before the node loses the interface.
func (d *NIC) checkCanUnbind() error {
	host, link, err := d.onHost()
	if err != nil {
		return err
	}
	defer host.Close()
	if link == nil {
		return errors.New("its interface is not in the host's network namespace")
	}
	c, err := d.manager.sysfs.card(d.Addr)
	if err != nil {
		return err
	}
	view, err := d.manager.view()
	if err := d.refuse(link, func() (*hostnet.View, error) { return view, err }); err != nil {
		return err
	}
	if err := d.manager.checkInterface(c, link.Attrs(), view); err != nil {
		return problem.Unsupported(fmt.Errorf("driver: %w", err))
	}
	return nil
}
