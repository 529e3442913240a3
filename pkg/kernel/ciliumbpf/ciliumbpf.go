// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package ciliumbpf finds the BPF programs that Cilium attaches to the node's interfaces.
package ciliumbpf

import (
	"errors"
	"io/fs"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// AndRestart ends a fix that changes a value of Cilium's chart, which by default restarts no agent.
const AndRestart = ", and then run: kubectl -n kube-system rollout restart daemonset/cilium"

// prefix starts the names of Cilium's programs.
const prefix = "cil_"

// ProgramOn returns the name of Cilium's program on the ingress of an interface, or "" if there is none. Cilium
// attaches programs with tcx or, before Linux 6.6, as tc filters. conn must be in the calling thread's network
// namespace.
func ProgramOn(conn *rtlink.Conn, index int) (string, error) {
	filters, err := conn.Filters(index, netlink.HANDLE_MIN_INGRESS)
	if err != nil {
		return "", err
	}
	for _, f := range filters {
		if f, ok := f.(*netlink.BpfFilter); ok && strings.HasPrefix(f.Name, prefix) {
			return f.Name, nil
		}
	}
	found, err := link.QueryPrograms(link.QueryOptions{Target: index, Attach: ebpf.AttachTCXIngress})
	switch {
	case errors.Is(err, link.ErrNotSupported) || errors.Is(err, unix.EINVAL): // a kernel without tcx
		return "", nil
	case errors.Is(err, unix.ENODEV): // the interface was just deleted
		return "", nil
	case errors.Is(err, unix.EPERM): // without the capabilities for this call, no interface can be moved either
		return "", nil
	case err != nil:
		return "", err
	}
	for _, p := range found.Programs {
		name, err := programName(p.ID)
		if errors.Is(err, fs.ErrNotExist) { // the program was just unloaded
			continue
		}
		if err != nil || strings.HasPrefix(name, prefix) {
			return name, err
		}
	}
	return "", nil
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
