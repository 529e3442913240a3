// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/linkconfig"
)

// selector finds the NIC that a configuration selects.
type selector struct {
	host  *nic.Place
	sysfs string
}

// choice is the device that a configuration selects.
type choice struct {
	// link is the NIC's link, or nil for a PCI device without a network interface.
	link netlink.Link
	// driver is the userspace driver of such a device.
	driver string
}

// choose finds the NIC on the host. If the configuration has several selectors, all must select the same NIC, because
// the plugin does not guess.
func (s selector) choose(c *config) (choice, error) {
	if !c.hasSelector() {
		return choice{}, errorf(types.ErrInvalidNetworkConfig,
			"network %q selects no NIC: set one of runtimeConfig.deviceID, deviceID, pciBusID, device, "+
				"hwaddr and kernelpath", c.name)
	}
	var chosen choice
	var chosenBy string
	for _, by := range []struct {
		field string
		given bool
		find  func() (choice, error)
	}{
		{fmt.Sprintf("%s %s",
			c.deviceField, c.deviceID), c.deviceID != "", func() (choice, error) { return s.byDeviceID(c.deviceID) }},
		{"device " + c.device, c.device != "", func() (choice, error) { return s.byName(c.device) }},
		{"hwaddr " + c.hwAddr.String(), c.hwAddr != nil, func() (choice, error) { return s.byMAC(c.hwAddr) }},
		{"kernelpath " + c.kernelPath, c.kernelPath != "", func() (choice, error) {
			return s.inDirectory(filepath.Join(s.sysfs, strings.TrimPrefix(c.kernelPath, "/sys"), "net"))
		}},
	} {
		if !by.given {
			continue
		}
		found, err := by.find()
		if err != nil {
			return choice{}, errorf(types.ErrInvalidNetworkConfig, "network %q: %s: %w", c.name, by.field, err)
		}
		switch {
		case chosenBy == "":
			chosen = found
			chosenBy = by.field
		case chosen.link == nil || found.link == nil || chosen.link.Attrs().Index != found.link.Attrs().Index:
			return choice{}, errorf(types.ErrInvalidNetworkConfig, "network %q: %s and %s are not the same NIC",
				c.name, chosenBy, by.field)
		}
	}
	return chosen, nil
}

var errNotOnHost = errors.New("no such NIC on the host; it may be in a pod")

func (s selector) byName(name string) (choice, error) {
	link, err := s.host.ByName(name)
	if err == nil && link == nil {
		err = errNotOnHost
	}
	return choice{link: link}, err
}

func (s selector) byMAC(mac []byte) (choice, error) {
	links, err := s.host.List()
	if err != nil {
		return choice{}, err
	}
	var found []netlink.Link
	for _, link := range links {
		if bytes.Equal(link.Attrs().HardwareAddr, mac) {
			found = append(found, link)
		}
	}
	return onlyOne(found)
}

func (s selector) byDeviceID(id string) (choice, error) {
	pci := filepath.Join(s.sysfs, "bus/pci/devices", id)
	if _, err := os.Stat(pci); errors.Is(err, fs.ErrNotExist) {
		auxiliary := filepath.Join(s.sysfs, "bus/auxiliary/devices", id)
		if _, err := os.Stat(auxiliary); err != nil {
			return choice{}, errors.New("there is no such device on the PCI bus or the auxiliary bus")
		}
		return s.inDirectory(filepath.Join(auxiliary, "net"))
	} else if err != nil {
		return choice{}, err
	}
	driver, err := os.Readlink(filepath.Join(pci, "driver"))
	if errors.Is(err, fs.ErrNotExist) {
		return choice{}, errors.New("the device has no driver")
	} else if err != nil {
		return choice{}, err
	}
	if name := filepath.Base(driver); nic.IsUserspaceDriver(name) {
		return choice{driver: name}, nil
	}
	dir := filepath.Join(pci, "net")
	if _, err := os.Stat(dir); err != nil {
		// The network interface of a virtio PCI device is listed under its virtio child device.
		if virtio, err := filepath.Glob(filepath.Join(pci, "virtio*", "net")); err == nil && len(virtio) == 1 {
			dir = virtio[0]
		}
	}
	return s.inDirectory(dir)
}

// inDirectory returns the NIC that a net directory in sysfs lists.
func (s selector) inDirectory(dir string) (choice, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return choice{}, err
	}
	var found []netlink.Link
	for _, e := range entries {
		link, err := s.host.ByName(e.Name())
		if err != nil {
			return choice{}, err
		}
		if link != nil {
			found = append(found, link)
		}
	}
	return onlyOne(found)
}

// onlyOne returns the single link in the list. It refuses to pick among several, because the first could be a port
// representor.
func onlyOne(links []netlink.Link) (choice, error) {
	switch len(links) {
	case 0:
		return choice{}, errNotOnHost
	case 1:
		return choice{link: links[0]}, nil
	}
	var names []string
	for _, link := range links {
		names = append(names, link.Attrs().Name)
	}
	return choice{}, fmt.Errorf("it matches several NICs, %s: select one with the field device",
		strings.Join(names, ", "))
}

// refuseNodeNetwork returns an error if the node's own traffic needs the NIC, or if the node would lose configuration
// that the plugin cannot restore. The agent publishes no such NIC either.
func refuseNodeNetwork(host *nic.Place, link netlink.Link, node *nodeConfig) error {
	name := link.Attrs().Name
	index := link.Attrs().Index
	kernel := hostnet.Kernel{Conn: host.Conn}
	view, err := hostnet.Scan(kernel, nil)
	if err == nil {
		err = view.AddConnections(kernel, "/proc/thread-self")
	}
	if err != nil {
		return fmt.Errorf("check whether the node itself needs NIC %s: %w", name, err)
	}
	refusal := func(what, reason string) error {
		return errorf(types.ErrInvalidNetworkConfig, "NIC %s %s: it %s. To move it into a pod, set %s to true in the "+
			"network configuration and in %s on the node", name, what, reason, fieldAllow, node.file)
	}
	reason := view.Need(index)
	if link.Type() == "loopback" || name == "lo" {
		reason = "is the loopback interface"
	}
	if reason != "" {
		return refusal("is part of the node's own network", reason)
	}
	links, err := host.List()
	if err != nil {
		return fmt.Errorf("list the node's interfaces: %w", err)
	}
	isChosen := func(l netlink.Link) bool { return l.Attrs().Index == index }
	found, err := linkconfig.Survey(host.Conn, links, isChosen, netSysctls)
	if err != nil {
		return fmt.Errorf("check what NIC %s would lose: %w", name, err)
	}
	if loss := found.Losses[index]; loss != "" {
		return refusal("has configuration that could not be restored after a pod", loss)
	}
	return nil
}
