// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package xdpguard

import (
	"bytes"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"
	kubetypes "k8s.io/apimachinery/pkg/types"
)

const (
	// hook is the kernel function that every bind passes, also one through socketcall or io_uring. A program may change
	// its result without the BPF security module.
	hook        = "security_socket_bind"
	programName = "ndev_deny_xdp"
	mapName     = "ndev_namespaces"
	// maxNamespaces costs little, because the map allocates only the entries that it has.
	maxNamespaces = 4096
)

// program is the attached BPF program. It stays attached while a process or a pin holds its link.
type program struct {
	link link.Link
	// namespaces maps the cookie of a network namespace to a [listing]. The kernel never reuses a cookie.
	namespaces *ebpf.Map
}

// listing is what the next agent needs to know about a namespace. Another layout needs other names for the pins.
type listing struct {
	Pod [63]byte
	// Unverified is true until the namespace has been seen without AF_XDP sockets, which may have been bound before.
	Unverified bool
}

func listingOf(pod kubetypes.UID, unverified bool) listing {
	l := listing{Unverified: unverified}
	copy(l.Pod[:], pod)
	return l
}

func (l listing) pod() kubetypes.UID { return kubetypes.UID(bytes.TrimRight(l.Pod[:], "\x00")) }

func (p *program) close() {
	_ = p.link.Close()
	_ = p.namespaces.Close()
}

// instructions returns the program for this kernel's structures. In C, it would be:
//
//	sk = socket->sk;
//	return sk->sk_family == AF_XDP && lookup(namespaces, sock_net(sk)->net_cookie) ? -EPERM : 0;
func (l layout) instructions() asm.Instructions {
	const allow, key = "allow", -8
	return asm.Instructions{
		asm.LoadMem(asm.R1, asm.R1, 0, asm.DWord), // the hook's first argument
		asm.LoadMem(asm.R1, asm.R1, l.sk, asm.DWord),
		asm.JEq.Imm(asm.R1, 0, allow),
		asm.LoadMem(asm.R2, asm.R1, l.family, asm.Half),
		asm.JNE.Imm(asm.R2, unix.AF_XDP, allow),
		asm.LoadMem(asm.R1, asm.R1, l.net, asm.DWord),
		asm.LoadMem(asm.R1, asm.R1, l.cookie, asm.DWord),
		asm.StoreMem(asm.RFP, key, asm.R1, asm.DWord),
		asm.LoadMapPtr(asm.R1, 0).WithReference(mapName),
		asm.Mov.Reg(asm.R2, asm.RFP),
		asm.Add.Imm(asm.R2, key),
		asm.FnMapLookupElem.Call(),
		asm.JEq.Imm(asm.R0, 0, allow),
		asm.Mov.Imm(asm.R0, -int32(unix.EPERM)),
		asm.Return(),
		asm.Mov.Imm(asm.R0, 0).WithSymbol(allow),
		asm.Return(),
	}
}
