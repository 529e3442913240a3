// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package netdev

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"

	"github.com/prometheus/procfs"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/ciliumbpf"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// States of TCP sockets (linux/tcp_states.h).
const (
	tcpEstablished = 1
	tcpListen      = 10
)

// addConnections marks the interfaces that carry a TCP connection that the node opened, such as kubelet's connection to
// the API server or to a storage server. Inbound connections do not count. Otherwise, anyone who can reach the node
// could prevent pods from getting its NICs. proc is the procfs directory of a process or thread.
func addConnections(view *hostnet.View, src hostnet.Source, proc string) error {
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
			view.Add(a.Index, fmt.Sprintf("carries a connection of the node to %s", to))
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

// addCilium marks the NICs that have Cilium's BPF programs attached. The programs would move into the pod with the NIC.
func addCilium(view *hostnet.View, conn *rtlink.Conn, links []netlink.Link) error {
	for _, l := range links {
		a := l.Attrs()
		if l.Type() != "device" || a.ParentDev == "" || view.Need(a.Index) != "" {
			continue
		}
		program, err := ciliumbpf.ProgramOn(conn, a.Index)
		if err != nil {
			return fmt.Errorf("list the programs on %s: %w", a.Name, err)
		}
		if program != "" {
			view.Add(a.Index, "is one of Cilium's devices, with its program "+program+
				" (exclude it in Cilium's Helm value devices"+ciliumbpf.AndRestart+")")
		}
	}
	return nil
}
