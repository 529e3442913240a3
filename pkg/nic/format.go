// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"regexp"
	"strings"

	"github.com/cilium/networkdriver/pkg/ifname"
)

const (
	// MaxNameLen is the longest interface name in bytes (IFNAMSIZ without the terminating zero).
	MaxNameLen = ifname.MaxLen
	// MaxAltNameLen is the longest alternative name in bytes (ALTIFNAMSIZ without the terminating zero).
	MaxAltNameLen = ifname.MaxAltLen
	// MaxAliasLen is the longest alias in bytes (IFALIASZ without the terminating zero).
	MaxAliasLen = 255
)

// ValidateName checks an interface name against the kernel's rules (dev_valid_name in net/core/dev.c). It also rejects
// unprintable characters, and %, which the kernel treats as a pattern.
func ValidateName(name string) error { return ifname.Validate(name) }

// ValidateAltName checks an alternative name, which may be longer than an interface name and may contain %.
func ValidateAltName(name string) error { return ifname.ValidateAlt(name) }

// pciAddrFormat matches a PCI address in the kernel's format. A domain has more than four digits only above 0xffff.
var pciAddrFormat = regexp.MustCompile(`^[0-9a-f]{4,8}:[0-9a-f]{2}:[01][0-9a-f]\.[0-7]$`)

// IsPCIAddr reports whether addr is a PCI address in the kernel's format, such as 0000:03:00.1.
func IsPCIAddr(addr string) bool { return pciAddrFormat.MatchString(addr) }

var deviceFormat = regexp.MustCompile(`^[A-Za-z0-9_-][A-Za-z0-9_.:-]*$`)

// IsDeviceName reports whether name is a valid name of a bus or of a device on a bus. Such a name is safe to use as an
// element of a sysfs path.
func IsDeviceName(name string) bool { return deviceFormat.MatchString(name) }

// IsUserspaceDriver reports whether the driver exposes a PCI device to a process instead of creating an interface. The
// vendors' variants of vfio-pci have vfio in their names (drivers/vfio/pci).
func IsUserspaceDriver(driver string) bool {
	return strings.Contains(driver, "vfio") || driver == "uio_pci_generic" || driver == "igb_uio"
}

const (
	// TempNamePattern names a NIC if another link on the host has taken the NIC's own name. The kernel replaces %d with
	// the lowest free number.
	TempNamePattern = tempNamePrefix + "%d"
	tempNamePrefix  = "netdrv"
)

// IsTempName reports whether the name was generated from [TempNamePattern].
func IsTempName(name string) bool {
	number, ok := strings.CutPrefix(name, tempNamePrefix)
	return ok && number != "" && strings.Trim(number, "0123456789") == ""
}
