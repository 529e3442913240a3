// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command xdpprobe runs in a pod of the end-to-end tests, and prints the results of three system calls. Built for 386,
// it opens and binds its sockets through socketcall.
package main

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

func main() {
	var parameters [120]byte // struct io_uring_params
	_, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(&parameters)), 0)
	// AF_XDP finds a socket without rings invalid, unless the bind is refused before that.
	fmt.Printf("udp: %v, io_uring: errno %d, xdp: %v\n", bind(unix.AF_INET, unix.SOCK_DGRAM, &unix.SockaddrInet4{}),
		int(errno), bind(unix.AF_XDP, unix.SOCK_RAW, &unix.SockaddrXDP{Ifindex: 1}))
}

func bind(family, kind int, address unix.Sockaddr) error {
	fd, err := unix.Socket(family, kind, 0)
	if err != nil {
		return fmt.Errorf("no socket: %w", err)
	}
	return unix.Bind(fd, address)
}
