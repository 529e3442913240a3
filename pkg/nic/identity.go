// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
)

// busPCI is the name of the PCI bus in IFLA_PARENT_DEV_BUS_NAME.
const busPCI = "pci"

// Identity recognizes a NIC in any namespace. It is comparable.
type Identity struct {
	// Bus and Device are the bus of the NIC's parent device and that device's name, such as pci and 0000:03:00.1. The
	// kernel reports them in every namespace.
	Bus    string `json:"bus,omitempty"`
	Device string `json:"device,omitempty"`
	// PermMAC is the permanent MAC address of a hardware NIC. It distinguishes the links of a device that has several.
	// If it is empty, the identity refers to the device's only link, whatever its address.
	PermMAC string `json:"permanentMAC,omitempty"`
	// Kind is the rtnetlink kind of a virtual NIC, such as dummy.
	Kind string `json:"kind,omitempty"`
	// Alias is the text (IFLA_IFALIAS) that marks a virtual NIC. A link keeps its alias when it moves.
	Alias string `json:"alias,omitempty"`
	// MAC and Name are the NIC's MAC address and name on the host. Together they identify a virtual NIC that has no
	// Alias to mark it, and whose alias holds its name on the host while the NIC is in a pod.
	MAC  string `json:"mac,omitempty"`
	Name string `json:"name,omitempty"`
	// Index is the NIC's interface index on the host. The kernel keeps the index across a move unless it is taken in
	// the other namespace.
	Index int `json:"index,omitempty"`
}

// PCI returns the identity of the only link of a PCI function.
func PCI(addr string) Identity { return Identity{Bus: busPCI, Device: addr} }

// identify returns the identity of a link with every property that can distinguish it from other links.
func identify(link netlink.Link) Identity {
	attrs := link.Attrs()
	id := Identity{Name: attrs.Name, Index: attrs.Index, MAC: attrs.HardwareAddr.String()}
	if attrs.ParentDev != "" {
		id.Bus = attrs.ParentDevBus
		id.Device = attrs.ParentDev
	}
	id.Kind = kindOf(link)
	id.PermMAC = permMAC(link)
	return id
}

// kindIPoIB is the kind of InfiniBand interfaces. Those with a parent device are the ports of a card, and the others are
// virtual links for partitions.
const kindIPoIB = "ipoib"

// kindOf returns a link's kind, or "" for a hardware link, whose type the library reports as "device".
func kindOf(link netlink.Link) string {
	if kind := link.Type(); kind != "device" && (kind != kindIPoIB || link.Attrs().ParentDev == "") {
		return kind
	}
	return ""
}

// kind returns the identity's kind as [kindOf] reports it. A stored identity of an InfiniBand port may have a kind.
func (id Identity) kind() string {
	if id.Kind == kindIPoIB && id.Device != "" {
		return ""
	}
	return id.Kind
}

// permMAC returns the permanent address of a hardware link. It ignores the address that the kernel reports for a
// virtual link, which is not unique: all ipvlan links of a NIC report that NIC's address. It also ignores the address
// of an IPoIB link, which changes when the link is recreated.
func permMAC(link netlink.Link) string {
	if mac := link.Attrs().PermHWAddr; link.Type() == "device" && len(bytes.Trim(mac, "\x00")) != 0 {
		return mac.String()
	}
	return ""
}

// IsZero reports whether the device has no link, as with a VF that is bound to a userspace driver.
func (id Identity) IsZero() bool { return id == Identity{} }

// Physical reports whether the NIC is hardware, which the kernel keeps when the NIC's namespace is destroyed.
func (id Identity) Physical() bool { return id.kind() == "" }

// Matches reports whether a link in any namespace is this NIC.
func (id Identity) Matches(link netlink.Link) bool {
	attrs := link.Attrs()
	switch {
	case id.kind() != kindOf(link):
		return false
	case id.Device != "":
		return id.Bus == attrs.ParentDevBus && id.Device == attrs.ParentDev &&
			(id.PermMAC == "" || id.PermMAC == permMAC(link))
	case id.Alias != "":
		return id.Alias == attrs.Alias
	case attrs.ParentDev != "" || id.PermMAC != permMAC(link):
		return false
	case id.PermMAC != "":
		return true
	case id.MAC == "":
		return id.Index == attrs.Index
	}
	return id.MAC == attrs.HardwareAddr.String() &&
		(id.Name == attrs.Alias || id.Name == attrs.Name || id.Index == attrs.Index)
}

// MatchesInKnownNamespace is like [Identity.Matches], but accepts a virtual NIC whose MAC address has changed. It is
// reliable only on the host and in the namespace that the NIC was moved to. Elsewhere, another link could match by
// chance.
func (id Identity) MatchesInKnownNamespace(link netlink.Link) bool {
	if id.Matches(link) {
		return true
	}
	attrs := link.Attrs()
	return id.Kind != "" && id.Kind == kindOf(link) && id.Device == "" && id.Alias == "" && attrs.ParentDev == "" &&
		id.Name == attrs.Alias && id.Index == attrs.Index
}

// Key returns a name for locking the NIC. Every program that sees the NIC on the host computes the same key.
func (id Identity) Key() string {
	switch {
	case id.Device != "":
		return id.Bus + "-" + id.Device
	case id.PermMAC != "":
		return "mac-" + id.PermMAC
	case id.MAC != "":
		return "mac-" + id.MAC
	}
	return fmt.Sprint("index-", id.Index)
}

// String describes the NIC for messages.
func (id Identity) String() string {
	switch {
	case id.Device != "" && id.Name != "":
		return fmt.Sprintf("%s (%s %s)", id.Name, id.Bus, id.Device)
	case id.Device != "":
		return id.Bus + " " + id.Device
	case id.Alias != "":
		return fmt.Sprintf("%s link %q", id.Kind, id.Alias)
	case id.MAC != "":
		return fmt.Sprintf("%s (%s)", id.Name, id.MAC)
	}
	return fmt.Sprintf("%s link with index %d", id.Kind, id.Index)
}

// PCIAddrs lists the PCI devices in the sysfs at root. A missing PCI directory is no error if sysfs has other buses.
func PCIAddrs(root string) ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(root, "bus/pci/devices"))
	if errors.Is(err, fs.ErrNotExist) {
		if _, noBuses := os.Stat(filepath.Join(root, "bus")); noBuses == nil {
			return nil, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("list PCI devices: %w", err)
	}
	addrs := make([]string, 0, len(entries))
	for _, e := range entries {
		if IsPCIAddr(e.Name()) {
			addrs = append(addrs, e.Name())
		}
	}
	return addrs, nil
}
