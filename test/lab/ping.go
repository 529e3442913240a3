// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import "path/filepath"

// StartPing pings an address five times a second from the uplinks' switch, as a host with the address 10.77.9.250. The
// log has a line for each reply.
func (l *Lab) StartPing(dir, address string) (*Server, error) {
	return l.startServer(dir, uplinkBridge, "10.77.9.250", 24,
		l.Busybox(), "ping", "-i", "0.2", address)
}

// StartLANPing is [Lab.StartPing] for a host on the nodes' own network.
func (l *Lab) StartLANPing(dir, address string) (*Server, error) {
	return l.startServer(dir, managementBridge, "10.88.0.250", 24,
		l.Busybox(), "ping", "-i", "0.2", address)
}

// Busybox returns the path of a busybox that runs on this machine.
func (l *Lab) Busybox() string { return filepath.Join(l.arts.Node.QEMU, busyboxPath) }
