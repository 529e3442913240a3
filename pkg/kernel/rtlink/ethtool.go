// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ethtoolRequest is struct ifreq of linux/if.h as SIOCETHTOOL takes it.
type ethtoolRequest struct {
	name [unix.IFNAMSIZ]byte
	data unsafe.Pointer
	_    [16]byte
}

// Ethtool sends an ethtool request (linux/ethtool.h) for the named link. data holds the request's structure and
// receives the reply. It must be as large as the request states. The error is the kernel's errno, unwrapped.
func (c *Conn) Ethtool(name string, data []byte) error {
	if c.model != nil {
		return c.model.Ethtool(name, data)
	}
	if len(name) >= unix.IFNAMSIZ {
		return unix.ENODEV
	}
	req := ethtoolRequest{data: unsafe.Pointer(unsafe.SliceData(data))}
	copy(req.name[:], name)
	// The kernel accepts link ioctls on any kind of socket, and looks up the link in the socket's namespace.
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(c.socket.Socket.GetFd()), unix.SIOCETHTOOL,
		uintptr(unsafe.Pointer(&req)))
	runtime.KeepAlive(data)
	if errno != 0 {
		return errno
	}
	return nil
}
