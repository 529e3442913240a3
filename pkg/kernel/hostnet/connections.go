// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnet

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"

	"github.com/prometheus/procfs"
)

// States of TCP sockets (linux/tcp_states.h).
const (
	tcpEstablished = 1
	tcpListen      = 10
)

// AddConnections marks the interfaces that carry a TCP connection that the node opened, such as kubelet's connection to
// the API server or to a storage server. Inbound connections do not count. Otherwise, anyone who can reach the node
// could prevent pods from getting its NICs. proc is the procfs directory of a process or thread.
func (v *View) AddConnections(src Source, proc string) error {
	far, err := connections(proc)
	if err != nil {
		return fmt.Errorf("list the node's connections: %w", err)
	}
	addrs, err := src.Addresses()
	if err != nil {
		return fmt.Errorf("list addresses: %w", err)
	}
	for _, a := range addrs {
		if to, ok := far[a.Addr]; ok {
			v.Add(a.Index, fmt.Sprintf("carries a connection of the node to %s", to))
		}
	}
	return nil
}

// connections maps each local address to the remote end of one outbound connection from that address.
func connections(proc string) (map[netip.Addr]netip.AddrPort, error) {
	dir, err := procfs.NewFS(proc)
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 The replacement, sock_diag, needs a kernel module that not every node has.
	sockets, err := dir.NetTCP()
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 The reason is the same as for NetTCP.
	six, err := dir.NetTCP6()
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6
		return nil, err
	}
	sockets = append(sockets, six...)
	listening := map[uint64]bool{}
	for _, s := range sockets {
		if s.St == tcpListen {
			listening[s.LocalPort] = true
		}
	}
	far := map[netip.Addr]netip.AddrPort{}
	for _, s := range sockets {
		near, _ := netip.AddrFromSlice(s.LocalAddr)
		to, _ := netip.AddrFromSlice(s.RemAddr)
		if s.St == tcpEstablished && !listening[s.LocalPort] {
			far[near.Unmap()] = netip.AddrPortFrom(to.Unmap(), uint16(s.RemPort))
		}
	}
	return far, nil
}
