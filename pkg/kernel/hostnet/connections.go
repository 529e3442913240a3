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

// Connections holds the TCP connections that the node opened, such as kubelet's connection to the API server or to a
// storage server. Inbound connections do not count. Otherwise, anyone who can reach the node could prevent pods from
// getting its NICs.
type Connections struct {
	// far maps each local address to the remote end of one connection from that address.
	far map[netip.Addr]netip.AddrPort
}

// ReadConnections reads every TCP socket of the node, which is slow on a busy one. proc is the procfs directory of a
// process or thread.
func ReadConnections(proc string) (Connections, error) {
	far, err := connections(proc)
	if err != nil {
		return Connections{}, fmt.Errorf("list the node's connections: %w", err)
	}
	return Connections{far}, nil
}

// Reason is like [View.Reason] for the link that has this address.
func (c Connections) Reason(local netip.Addr) string {
	to, found := c.far[local]
	if !found {
		return ""
	}
	return fmt.Sprintf("carries a connection of the node to %s", to)
}

// AddConnections marks the interfaces that carry one of the node's [Connections].
func (v *View) AddConnections(src Source, proc string) error {
	outbound, err := ReadConnections(proc)
	if err != nil {
		return err
	}
	addrs, err := src.Addresses()
	if err != nil {
		return fmt.Errorf("list addresses: %w", err)
	}
	for _, a := range addrs {
		if reason := outbound.Reason(a.Addr); reason != "" {
			v.Add(a.Index, reason)
		}
	}
	return nil
}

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
		if s.St != tcpEstablished || listening[s.LocalPort] {
			continue
		}
		// The choice must not depend on the order of the sockets, because each new message rewrites the node's status.
		remote := netip.AddrPortFrom(to.Unmap(), uint16(s.RemPort))
		if known, found := far[near.Unmap()]; !found || remote.Compare(known) < 0 {
			far[near.Unmap()] = remote
		}
	}
	return far, nil
}
