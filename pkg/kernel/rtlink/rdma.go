// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/problem"
)

// softRoCE is the kernel's link type for RDMA devices that are emulated on top of an interface.
const softRoCE = "rxe"

// RDMA is a netlink socket that manages the RDMA devices of one network namespace, as rdma(8) does. Opening one makes
// the kernel load its RDMA module.
type RDMA struct {
	handle *netlink.Handle
	netns  string
	// ns keeps the namespace open for [RDMA.Move].
	ns netns.NsHandle
}

// DialRDMA opens a socket in the namespace. The caller may close the namespace afterwards.
func DialRDMA(ns *netnamespace.Namespace) (*RDMA, error) {
	own, err := unix.FcntlInt(uintptr(ns.FD), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("keep %s open: %w", ns.Path, err)
	}
	handle, err := netlink.NewHandleAt(netns.NsHandle(own), unix.NETLINK_RDMA)
	if err != nil {
		_ = unix.Close(own)
		return nil, fmt.Errorf("open a socket for RDMA devices in %s: %w", ns.Path, err)
	}
	return &RDMA{handle, ns.Path, netns.NsHandle(own)}, nil
}

// Close closes the socket.
func (r *RDMA) Close() {
	r.handle.Close()
	if r.ns.IsOpen() {
		_ = r.ns.Close()
	}
}

// Exclusive reports whether each RDMA device belongs to one network namespace, instead of being shared by all.
func (r *RDMA) Exclusive() (bool, error) {
	mode, err := r.handle.RdmaSystemGetNetnsMode()
	if err != nil {
		return false, fmt.Errorf("read whether network namespaces share RDMA devices: %w", err)
	}
	return mode == "exclusive", nil
}

// Find returns the named RDMA device, or nil if it is not visible in the namespace.
func (r *RDMA) Find(name string) (found *netlink.RdmaLink, err error) {
	err = retry(func() error {
		devices, err := r.handle.RdmaLinkList()
		for _, d := range devices {
			if d.Attrs.Name == name {
				found = d
			}
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list RDMA devices in %s: %w", r.netns, err)
	}
	return found, nil
}

// Move moves the device to another namespace. The kernel refuses that in shared mode.
func (r *RDMA) Move(device *netlink.RdmaLink, to *netnamespace.Namespace) error {
	return r.move(device.Attrs.Name, to.Path, func() error { return r.handle.RdmaLinkSetNsFd(device, uint32(to.FD)) })
}

// move sends the request from a thread in the socket's namespace. The kernel answers ENODEV unless the device is in the
// namespace of the calling thread (ib_device_set_netns_put).
func (r *RDMA) move(name, to string, request func() error) error {
	err := kernel.OnOwnThread(func() error {
		if err := netns.Set(r.ns); err != nil {
			return err
		}
		return request()
	})
	if err == nil {
		return nil
	}
	advice := ""
	if errors.Is(err, unix.EOPNOTSUPP) {
		advice = problem.Sprintf("; its kernel driver cannot change network namespaces").
			Fix("use a newer kernel, or shared RDMA mode with allowSharedRDMA: true in the pool")
	}
	return fmt.Errorf("move RDMA device %s from %s to %s: %w%s", name, r.netns, to, err, advice)
}

// Rename changes the device's name.
func (r *RDMA) Rename(device *netlink.RdmaLink, name string) error {
	if err := r.handle.RdmaLinkSetName(device, name); err != nil {
		return fmt.Errorf("rename RDMA device %s in %s to %s: %w", device.Attrs.Name, r.netns, name, err)
	}
	return nil
}

// MakeSoft creates a Soft-RoCE device on an interface in the namespace.
func (r *RDMA) MakeSoft(name, ifName string) error {
	if err := r.handle.RdmaLinkAdd(name, softRoCE, ifName); err != nil {
		return fmt.Errorf("create Soft-RoCE device %s on interface %s in %s: %w", name, ifName, r.netns, err)
	}
	return nil
}

// RemoveSoft removes a Soft-RoCE device.
func (r *RDMA) RemoveSoft(name string) error {
	if err := r.handle.RdmaLinkDel(name); err != nil {
		return fmt.Errorf("remove Soft-RoCE device %s in %s: %w", name, r.netns, err)
	}
	return nil
}

// RDMAUsers returns the number of user contexts of each RDMA device in the calling thread's namespace, by name.
func RDMAUsers() (map[string]uint64, error) {
	users := map[string]uint64{}
	return users, retry(func() error {
		devices, err := netlink.RdmaResourceList()
		for _, d := range devices {
			users[d.Name] = d.RdmaResourceSummaryEntries["ctx"]
		}
		return err
	})
}
