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

// addConnections adds to the view which links have the near end of a TCP connection that the node has opened, such as kubelet's to the API server
// or a storage's. Those that others have opened do not count: else who reaches the node could keep its NICs from the pods. proc is
// the directory of a process or thread in procfs.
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

// connections returns by the near ends' addresses one far end each of the connections that were opened here.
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

// ciliumPrefix is what the names of Cilium's programs begin with.
const ciliumPrefix = "cil_"

// addCilium adds to the view which NICs are Cilium's devices: it has its programs on them, which would go along into the pod.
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

// programs returns the names of the BPF programs that see what a link receives, by tcx or, on kernels before 6.6, as filters of tc.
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
	case errors.Is(err, unix.ENODEV): // the link went away meanwhile
		return names, nil
	case err != nil:
		return nil, err
	}
	for _, p := range found.Programs {
		name, err := programName(p.ID)
		if errors.Is(err, fs.ErrNotExist) { // it went away meanwhile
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
