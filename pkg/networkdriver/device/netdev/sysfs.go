// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// sysfs is where the node's sysfs is mounted.
type sysfs string

// card is a PCI function that has a network interface in any namespace, or only an RDMA device.
type card struct {
	// addr is its PCI address.
	addr string
	// id identifies the interface. The interface of a virtio NIC belongs to the virtio device, not to the PCI function.
	id               nic.Identity
	vendor, deviceID string
	driver           string
	// vfs is the number of VFs that the card has.
	vfs int
	// linkType is derived from the PCI class. rdmaOnly is true for a card that has an RDMA device and no interface.
	linkType device.LinkType
	rdmaOnly bool
}

// virtioVendor is the PCI vendor ID of all virtio devices, and virtioDriver is the driver of their PCI functions.
const virtioVendor, virtioDriver = "0x1af4", "virtio-pci"

var (
	errNoCard = errors.New("the PCI device has no network interface")
	errVF     = errors.New("the PCI device is a VF")
)

// cards finds all cards, and the addresses of the network controllers that have no interface. VFs are excluded, because
// package sriov manages them.
func (s sysfs) cards() (found []card, linkless []string, _ error) {
	addrs, err := nic.PCIAddrs(string(s))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	for _, addr := range addrs {
		c, err := s.card(addr)
		if errors.Is(err, errNoCard) && strings.HasPrefix(s.class(addr), nicdriver.ClassNetwork) {
			linkless = append(linkless, addr)
		}
		if errors.Is(err, errNoCard) || errors.Is(err, errVF) || errors.Is(err, fs.ErrNotExist) { // ErrNotExist means that the device was just removed
			continue
		}
		if err != nil {
			return nil, nil, fmt.Errorf("read PCI device %s: %w", addr, err)
		}
		found = append(found, c)
	}
	return found, linkless, nil
}

func (s sysfs) dir(addr string) string { return nicsysfs.DeviceDir(string(s), "pci", addr) }

func (s sysfs) class(addr string) string {
	class, _ := nicsysfs.Attribute(filepath.Join(s.dir(addr), "class"))
	return class
}

// pfOf returns the PCI address of a VF's PF, or "" for any other device.
func (s sysfs) pfOf(addr string) string {
	pf, _ := nicsysfs.Target(filepath.Join(s.dir(addr), "physfn"))
	return pf
}

func (s sysfs) whyNoCard(addr string) string {
	return cmp.Or(nicsysfs.Linkless(s.dir(addr)), "the device has no interface")
}

// card reads one card. A device has a net directory as long as it has an interface, even while the interface is in a
// pod.
func (s sysfs) card(addr string) (card, error) {
	dir := s.dir(addr)
	if _, err := os.Lstat(filepath.Join(dir, "physfn")); err == nil {
		return card{}, errVF
	}
	c := card{addr: addr, id: nic.PCI(addr), linkType: device.LinkEthernet}
	of := dir
	if _, err := os.Stat(filepath.Join(dir, "net")); err != nil {
		virtio, _ := filepath.Glob(filepath.Join(dir, "virtio*", "net"))
		if len(virtio) == 1 {
			of = filepath.Dir(virtio[0])
			c.id = nic.Identity{Bus: "virtio", Device: filepath.Base(of)}
		} else if _, err := os.Stat(filepath.Join(dir, "infiniband")); err == nil {
			c.rdmaOnly = true
			c.linkType = device.LinkOther
		} else {
			return card{}, errNoCard
		}
	}
	return s.complete(c, of)
}

// function reads a PCI function that need not have an interface.
func (s sysfs) function(addr string) (card, error) {
	return s.complete(card{addr: addr, id: nic.PCI(addr), linkType: device.LinkEthernet}, s.dir(addr))
}

// complete adds what the card's PCI function shows, and the driver of the device in deviceDir.
func (s sysfs) complete(c card, deviceDir string) (card, error) {
	dir := s.dir(c.addr)
	if strings.HasPrefix(s.class(c.addr), nicdriver.ClassInfiniBand) {
		c.linkType = device.LinkInfiniBand
	}
	c.driver, _ = nicsysfs.Target(filepath.Join(deviceDir, "driver"))
	var err error
	c.vendor, err = nicsysfs.Attribute(filepath.Join(dir, "vendor"))
	if err != nil {
		return card{}, err
	}
	c.deviceID, err = nicsysfs.Attribute(filepath.Join(dir, "device"))
	if err != nil {
		return card{}, err
	}
	// Reading sriov_numvfs would block for as long as the kernel creates VFs (sriov_numvfs_show).
	vfs, _ := filepath.Glob(filepath.Join(dir, "virtfn*"))
	c.vfs = len(vfs)
	return c, nil
}

// virtioID returns the current identity of a virtio NIC's interface, given the last known one. A virtio device gets a
// new number each time its PCI function is bound.
func (s sysfs) virtioID(addr string, last nic.Identity) nic.Identity {
	if _, err := os.Lstat(filepath.Join(s.dir(addr), last.Device)); err == nil {
		return last
	}
	if c, err := s.card(addr); err == nil {
		return c.id
	}
	return nic.PCI(addr)
}

// virtioUsesIOMMU reports whether a virtio NIC is known to have the feature VIRTIO_F_ACCESS_PLATFORM. Without it, the
// hypervisor ignores the IOMMU for that NIC. sysfs shows the features only while the kernel's driver is bound.
func (s sysfs) virtioUsesIOMMU(c card) bool {
	const accessPlatform = 33
	bits, _ := nicsysfs.Attribute(filepath.Join(s.dir(c.addr), c.id.Device, "features"))
	return len(bits) > accessPlatform && bits[accessPlatform] == '1'
}
