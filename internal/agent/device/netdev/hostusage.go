// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package netdev

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/prometheus/procfs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// States of TCP sockets (linux/tcp_states.h).
const (
	tcpEstablished = 1
	tcpListen      = 10
)

// addConnections marks the interfaces that carry a TCP connection that the node opened, such as kubelet's connection to
// the API server or one to storage. Inbound connections do not count, or anyone who can reach the node could keep its
// NICs from pods. proc is the procfs directory of a process or thread.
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
	//lint:ignore SA1019 sock_diag, which is to be used instead, is a kernel module that not every node has
	sockets, err := dir.NetTCP()
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 the same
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

// ciliumPrefix starts the names of Cilium's BPF programs.
const ciliumPrefix = "cil_"

// addCilium marks the NICs that have Cilium's BPF programs attached. The programs would move into the pod with the NIC.
func addCilium(view *hostnet.View, conn *rtlink.Conn, links []netlink.Link) error {
	for _, l := range links {
		a := l.Attrs()
		if l.Type() != "device" || a.ParentDev == "" || view.Need(a.Index) != "" {
			continue
		}
		names, err := programs(conn, a.Index)
		if err != nil {
			return fmt.Errorf("list the programs on %s: %w", a.Name, err)
		}
		for _, name := range names {
			if strings.HasPrefix(name, ciliumPrefix) {
				view.Add(a.Index, fmt.Sprintf("is one of Cilium's devices, with its program %s", name))
			}
		}
	}
	return nil
}

// programs returns the names of the BPF programs on the ingress of an interface, attached with tcx or, before Linux
// 6.6, as tc filters.
func programs(conn *rtlink.Conn, index int) ([]string, error) {
	filters, err := conn.Filters(index, netlink.HANDLE_MIN_INGRESS)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, f := range filters {
		if f, ok := f.(*netlink.BpfFilter); ok {
			names = append(names, f.Name)
		}
	}
	found, err := link.QueryPrograms(link.QueryOptions{Target: index, Attach: ebpf.AttachTCXIngress})
	switch {
	case errors.Is(err, link.ErrNotSupported) || errors.Is(err, unix.EINVAL): // a kernel without tcx
		return names, nil
	case errors.Is(err, unix.ENODEV): // the interface was just deleted
		return names, nil
	case err != nil:
		return nil, err
	}
	for _, p := range found.Programs {
		name, err := programName(p.ID)
		if errors.Is(err, fs.ErrNotExist) { // the program was just unloaded
			continue
		}
		if err != nil {
			return nil, err
		}
		names = append(names, name)
	}
	return names, nil
}

func programName(id ebpf.ProgramID) (string, error) {
	program, err := ebpf.NewProgramFromID(id)
	if err != nil {
		return "", err
	}
	defer program.Close()
	info, err := program.Info()
	if err != nil {
		return "", err
	}
	return info.Name, nil
}
