// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package netdev

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/cilium/networkdriver/pkg/nic"
)

// sysfs is where the node's sysfs is mounted.
type sysfs string

// card is a PCI function with a network interface, wherever that is.
type card struct {
	// addr is its PCI address.
	addr string
	// id is what its interface is known by. The interface of a virtio NIC belongs to the virtio device.
	id               nic.Identity
	vendor, deviceID string
	driver           string
	// vfs is the number of VFs that it has.
	vfs int
}

// virtioVendor is that of all PCI functions that are virtio devices, virtioDriver the driver of those functions.
const virtioVendor, virtioDriver = "0x1af4", "virtio-pci"

var (
	errNoCard = errors.New("the PCI device has no network interface")
	errVF     = errors.New("the PCI device is a VF")
)

// cards finds all of them. A VF is none: it is its PF's.
func (s sysfs) cards() ([]card, error) {
	entries, err := os.ReadDir(filepath.Join(string(s), "bus/pci/devices"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a machine without a PCI bus has none
		return nil, fmt.Errorf("list PCI devices: %w", err)
	}
	var found []card
	for _, e := range entries {
		if !nic.IsPCIAddr(e.Name()) {
			continue
		}
		c, err := s.card(e.Name())
		if errors.Is(err, errNoCard) || errors.Is(err, errVF) || errors.Is(err, fs.ErrNotExist) { // the latter went away meanwhile
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read PCI device %s: %w", e.Name(), err)
		}
		found = append(found, c)
	}
	return found, nil
}

// card reads one. As long as a device has an interface, be it in a pod, it has a directory net.
func (s sysfs) card(addr string) (card, error) {
	dir := filepath.Join(string(s), "bus/pci/devices", addr)
	if _, err := os.Lstat(filepath.Join(dir, "physfn")); err == nil {
		return card{}, errVF
	}
	c := card{addr: addr, id: nic.PCI(addr)}
	of := dir
	if _, err := os.Stat(filepath.Join(dir, "net")); err != nil {
		virtio, _ := filepath.Glob(filepath.Join(dir, "virtio*", "net"))
		if len(virtio) != 1 {
			return card{}, errNoCard
		}
		of = filepath.Dir(virtio[0])
		c.id = nic.Identity{Bus: "virtio", Device: filepath.Base(of)}
	}
	if driver, err := os.Readlink(filepath.Join(of, "driver")); err == nil {
		c.driver = filepath.Base(driver)
	}
	var err error
	if c.vendor, err = readTrimmed(filepath.Join(dir, "vendor")); err != nil {
		return card{}, err
	}
	if c.deviceID, err = readTrimmed(filepath.Join(dir, "device")); err != nil {
		return card{}, err
	}
	switch vfs, err := readTrimmed(filepath.Join(dir, "sriov_numvfs")); {
	case errors.Is(err, fs.ErrNotExist): // it cannot have any
	case err != nil:
		return card{}, err
	default:
		if c.vfs, err = strconv.Atoi(vfs); err != nil {
			return card{}, err
		}
	}
	return c, nil
}

// virtioID returns what the interface of a virtio NIC is known by now, which was last: a virtio device gets its number when the function is
// bound to its driver.
func (s sysfs) virtioID(addr string, last nic.Identity) nic.Identity {
	if _, err := os.Lstat(filepath.Join(string(s), "bus/pci/devices", addr, last.Device)); err == nil {
		return last
	}
	if c, err := s.card(addr); err == nil {
		return c.id
	}
	return nic.PCI(addr)
}

// speed reads how fast the link of an interface is in Mbit/s; 0 when that is unknown, as without a carrier.
func (s sysfs) speed(ifName string) int {
	text, err := readTrimmed(filepath.Join(string(s), "class/net", ifName, "speed"))
	if err != nil {
		return 0
	}
	mbit, _ := strconv.Atoi(text)
	return max(mbit, 0)
}

func readTrimmed(path string) (string, error) {
	data, err := os.ReadFile(path)
	return strings.TrimSpace(string(data)), err
}
