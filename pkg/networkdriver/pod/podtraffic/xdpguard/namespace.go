// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package xdpguard

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// inNamespace calls fn on a thread in the network namespace at the path, with that namespace's cookie.
func inNamespace(path string, fn func(cookie uint64) error) error {
	ns, err := netnamespace.Open(path)
	if err != nil {
		return err
	}
	defer ns.Close()
	return ns.Do(func() error {
		fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("open a socket: %w", err)
		}
		defer unix.Close(fd)
		cookie, err := unix.GetsockoptUint64(fd, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE)
		if err != nil {
			return fmt.Errorf("read the cookie of the network namespace: %w", err)
		}
		return fn(cookie)
	})
}

// xdpSockets reports whether the kernel has AF_XDP, and whether the thread's network namespace has such a socket.
func xdpSockets() (supported, open bool, _ error) {
	table, err := os.ReadFile("/proc/thread-self/net/protocols")
	for line := range strings.Lines(string(table)) {
		// The first columns are the protocol, the size of a socket, and the number of sockets.
		if columns := strings.Fields(line); len(columns) > 2 && columns[0] == "XDP" {
			return true, columns[2] != "0", err
		}
	}
	return false, false, err
}
