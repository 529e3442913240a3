// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package devicematch compares the values that people type into a node config with the properties of devices. All
// spellings of a value match the same devices.
package devicematch

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// PCIAddress is the address of a PCI function.
type PCIAddress struct{ domain, bus, slot, function uint64 }

// String returns the address as the kernel writes it.
func (a PCIAddress) String() string {
	return fmt.Sprintf("%04x:%02x:%02x.%d", a.domain, a.bus, a.slot, a.function)
}

// ParsePCIAddress accepts an address in any letter case, as these tools print it: the kernel (0000:03:00.1), lspci
// (03:00.1), devlink (pci/0000:03:00.1), lshw (pci@0000:03:00.1), virsh (pci_0000_03_00_1) and this driver
// (0000-03-00-1).
func ParsePCIAddress(text string) (a PCIAddress, ok bool) {
	if len(text) > 4 && strings.EqualFold(text[:3], "pci") && strings.ContainsAny(text[3:4], "@/_-") {
		text = text[4:]
	}
	text, function, _ := cutLast(text, "._-")
	text, slot, _ := cutLast(text, ":_-")
	domain, bus, hasDomain := cutLast(text, ":_-")
	if !hasDomain {
		domain = "0"
	}
	ok = parseHex(domain, 8, &a.domain) && parseHex(bus, 2, &a.bus) && parseHex(slot, 2, &a.slot) &&
		parseHex(function, 1, &a.function)
	return a, ok && a.slot <= 0x1f && a.function <= 7
}

// PCIID is a PCI vendor or device ID.
type PCIID uint64

// String returns the ID as sysfs has it.
func (id PCIID) String() string { return fmt.Sprintf("0x%04x", uint64(id)) }

// ParsePCIID accepts four hexadecimal digits, or 0x followed by up to four digits, in any letter case. A shorter number
// without the prefix could be decimal.
func ParsePCIID(text string) (PCIID, bool) {
	var id uint64
	if len(text) > 2 && strings.EqualFold(text[:2], "0x") {
		text = text[2:]
	} else if len(text) != 4 {
		return 0, false
	}
	ok := parseHex(text, 4, &id)
	return PCIID(id), ok
}

// cutLast splits text at the last of the separators. If text has no separator, all of it is returned in the result
// after.
func cutLast(text, separators string) (before, after string, found bool) {
	i := strings.LastIndexAny(text, separators)
	return text[:max(i, 0)], text[i+1:], i >= 0
}

func parseHex(text string, maxDigits int, into *uint64) bool {
	var err error
	*into, err = strconv.ParseUint(text, 16, 32)
	return err == nil && len(text) <= maxDigits
}

// HasPCIAddress reports whether the list has the address in any spelling.
func HasPCIAddress(list []string, address string) bool { return has(list, address, ParsePCIAddress) }

// HasPCIID reports whether the list has the ID in any spelling.
func HasPCIID(list []string, id string) bool { return has(list, id, ParsePCIID) }

// HasDriver reports whether the list has the kernel driver. Like modprobe, it does not distinguish '-' from '_'.
func HasDriver(list []string, driver string) bool {
	return has(list, driver, func(name string) (string, bool) { return strings.ReplaceAll(name, "-", "_"), name != "" })
}

func has[T comparable](list []string, text string, parse func(string) (T, bool)) bool {
	want, ok := parse(text)
	return ok && slices.ContainsFunc(list, func(item string) bool {
		value, ok := parse(item)
		return ok && value == want
	})
}
