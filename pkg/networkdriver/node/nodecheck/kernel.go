// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodecheck

import (
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// Kernel answers what sysfs does not show. An empty answer means that the kernel does not report the value.
type Kernel interface {
	Release() string
	// RDMAMode is [rdma.Mode].
	RDMAMode() (string, error)
	Firmware(ifName string) string
	EswitchMode(pciAddr string) string
}

// RunningKernel is the [Kernel] that the process runs on.
type RunningKernel struct{}

// Release implements [Kernel].
func (RunningKernel) Release() string {
	var name unix.Utsname
	_ = unix.Uname(&name) // This fails only for an invalid pointer.
	return unix.ByteSliceToString(name.Release[:])
}

// RDMAMode implements [Kernel].
func (RunningKernel) RDMAMode() (string, error) { return rdma.Mode() }

// Firmware implements [Kernel].
func (RunningKernel) Firmware(ifName string) string {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer func() { _ = unix.Close(fd) }()
	info, err := unix.IoctlGetEthtoolDrvinfo(fd, ifName)
	if err != nil {
		return ""
	}
	return unix.ByteSliceToString(info.Fw_version[:])
}

// EswitchMode implements [Kernel].
func (RunningKernel) EswitchMode(pciAddr string) string {
	card, err := netlink.DevLinkGetDeviceByName("pci", pciAddr) // fails if the driver has no devlink
	if err != nil {
		return ""
	}
	return card.Attrs.Eswitch.Mode
}
