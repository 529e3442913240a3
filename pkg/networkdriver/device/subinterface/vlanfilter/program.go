// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package vlanfilter

import (
	"slices"

	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
	"golang.org/x/sys/unix"
)

const (
	// The offsets in struct __sk_buff.
	skbVLANPresent, skbVLANTCI, skbVLANProto = 20, 24, 28
	// The verdicts TCX_NEXT and TCX_DROP.
	next, drop = -1, 2
	// These are IFF_802_1Q_VLAN, and IFF_BONDING with IFF_BRIDGE_PORT, in priv_flags.
	isVLANInterface, isPort = 1, 1<<2 | 1<<9
	// maxInterfaces limits the search among the parent and the interfaces on it.
	maxInterfaces = 1 << 16
)

// The offsets in the state of the search, which is on the program's stack.
const (
	stateParent  = iota * 8 // the parent's net_device
	stateCursor             // the list entry of the last interface on the parent that was searched
	statePart               // the offset of the VLAN's part in vlan_info
	stateEntry              // the offset of the VLAN's entry in that part
	stateVerdict            // what the program returns
	stateSize
)

// program drops a frame with a VLAN ID other than 0, unless the parent or one of its subinterfaces has an interface for
// that VLAN, or the parent has a macvtap. After any failed read, the frame passes. The program only holds the map with the
// descriptor users, and counts its drops in the map drops.
func (l layout) program(name string, users, drops int) asm.Instructions {
	const state = -stateSize
	tagged := asm.Instructions{
		function(asm.Mov.Reg(asm.R6, asm.R1), name), // The library reports this name for a program with a long one.
		asm.LoadMapPtr(asm.R1, users),
		asm.LoadMem(asm.R1, asm.R6, skbVLANPresent, asm.Word),
		asm.JEq.Imm(asm.R1, 0, "pass"),
		asm.LoadMem(asm.R7, asm.R6, skbVLANTCI, asm.Word),
		asm.And.Imm(asm.R7, parts*partLen-1),
		asm.JEq.Imm(asm.R7, 0, "pass"),
	}
	pass := asm.Instructions{asm.Mov.Imm(asm.R0, next).WithSymbol("pass"), asm.Return()}
	return slices.Concat(tagged, asm.Instructions{
		asm.Mov.Reg(asm.R8, asm.R7),
		asm.Div.Imm(asm.R8, partLen),
		asm.LoadMem(asm.R1, asm.R6, skbVLANProto, asm.Word),
		asm.HostTo(asm.BE, asm.R1, asm.Half),
		asm.JNE.Imm(asm.R1, unix.ETH_P_8021AD, "offsets"),
		asm.Add.Imm(asm.R8, parts),
		asm.Mul.Imm(asm.R8, pointerSize).WithSymbol("offsets"),
		asm.Add.Imm(asm.R8, l.table),
		asm.StoreMem(asm.RFP, state+statePart, asm.R8, asm.DWord),
		asm.And.Imm(asm.R7, partLen-1),
		asm.Mul.Imm(asm.R7, pointerSize),
		asm.StoreMem(asm.RFP, state+stateEntry, asm.R7, asm.DWord),
		asm.Mov.Reg(asm.R0, asm.R6),
		asm.Add.Imm(asm.R0, l.skbDev),
	}, dereference(state-pointerSize, "pass"), asm.Instructions{
		asm.StoreMem(asm.RFP, state+stateParent, asm.R0, asm.DWord),
		asm.Add.Imm(asm.R0, l.uppers),
		asm.StoreMem(asm.RFP, state+stateCursor, asm.R0, asm.DWord),
		asm.Mov.Imm(asm.R0, next),
		asm.StoreMem(asm.RFP, state+stateVerdict, asm.R0, asm.DWord),
		asm.Mov.Imm(asm.R1, maxInterfaces),
		asm.Instruction{OpCode: asm.LoadImmOp(asm.DWord), Dst: asm.R2, Src: asm.PseudoFunc, Constant: -1}.
			WithReference("search"),
		asm.Mov.Reg(asm.R3, asm.RFP),
		asm.Add.Imm(asm.R3, state),
		asm.Mov.Imm(asm.R4, 0),
		asm.FnLoop.Call(),
		asm.LoadMem(asm.R0, asm.RFP, state+stateVerdict, asm.DWord),
		asm.JNE.Imm(asm.R0, drop, "pass"),
		asm.LoadMapValue(asm.R1, drops, 0),
		asm.Mov.Imm(asm.R2, 1),
		asm.StoreXAdd(asm.R1, asm.R2, asm.DWord),
		asm.Return(),
	}, pass, l.search())
}

// search is the body of the program's loop. It looks for the VLAN interface on the parent in round 0, and then on one
// upper interface in each round. A VLAN interface does not count as such, because it gets only frames with its own tag.
func (l layout) search() asm.Instructions {
	read := dereference(-pointerSize, "stop")
	return slices.Concat(asm.Instructions{
		function(asm.Mov.Reg(asm.R6, asm.R2), "search"),
		asm.LoadMem(asm.R7, asm.R6, stateParent, asm.DWord),
		asm.JEq.Imm32(asm.R1, 0, "look up"),
		asm.LoadMem(asm.R0, asm.R6, stateCursor, asm.DWord),
	}, read, asm.Instructions{
		asm.Add.Imm(asm.R7, l.uppers),
		asm.JEq.Reg(asm.R0, asm.R7, "not found"), // The list has returned to its head.
		asm.StoreMem(asm.R6, stateCursor, asm.R0, asm.DWord),
		asm.Add.Imm(asm.R0, l.adjacentDev-l.adjacentList),
	}, read, asm.Instructions{
		asm.Mov.Reg(asm.R7, asm.R0),
		asm.Add.Imm(asm.R0, l.privFlags),
	}, read, asm.Instructions{
		asm.JSet.Imm(asm.R0, isVLANInterface, "continue"),
		// A virtual machine of the node can have any VLAN behind its macvtap. That is a receive handler, like the bond or
		// bridge that a tenant can cause, and that must not open the filter.
		asm.JSet.Imm(asm.R0, isPort, "look up"),
		asm.Mov.Reg(asm.R0, asm.R7),
		asm.Add.Imm(asm.R0, l.rxHandler),
	}, read, asm.Instructions{
		asm.JNE.Imm(asm.R0, 0, "stop"),
		asm.Mov.Reg(asm.R0, asm.R7).WithSymbol("look up"),
	}, l.lookUp(), asm.Instructions{
		asm.Mov.Imm(asm.R0, 0).WithSymbol("continue"),
		asm.Return(),
		asm.Mov.Imm(asm.R0, drop).WithSymbol("not found"),
		asm.StoreMem(asm.R6, stateVerdict, asm.R0, asm.DWord),
		asm.Mov.Imm(asm.R0, 1).WithSymbol("stop"),
		asm.Return(),
	})
}

// lookUp stops the search if the interface in R0 has an interface for the VLAN.
func (l layout) lookUp() asm.Instructions {
	if !l.hasVLANs {
		return nil
	}
	read := dereference(-pointerSize, "stop")
	return slices.Concat(asm.Instructions{
		asm.Add.Imm(asm.R0, l.vlanInfo),
	}, read, asm.Instructions{
		asm.JEq.Imm(asm.R0, 0, "continue"),
		asm.LoadMem(asm.R1, asm.R6, statePart, asm.DWord),
		asm.Add.Reg(asm.R0, asm.R1),
	}, read, asm.Instructions{
		asm.JEq.Imm(asm.R0, 0, "continue"),
		asm.LoadMem(asm.R1, asm.R6, stateEntry, asm.DWord),
		asm.Add.Reg(asm.R0, asm.R1),
	}, read, asm.Instructions{
		asm.JNE.Imm(asm.R0, 0, "stop"),
	})
}

// dereference replaces the kernel address in R0 with the 8 bytes at that address. scratch is a free place on the stack.
func dereference(scratch int16, onFailure string) asm.Instructions {
	return asm.Instructions{
		asm.Mov.Reg(asm.R3, asm.R0),
		asm.Mov.Reg(asm.R1, asm.RFP),
		asm.Add.Imm(asm.R1, int32(scratch)),
		asm.Mov.Imm(asm.R2, pointerSize),
		asm.FnProbeReadKernel.Call(),
		asm.JNE.Imm(asm.R0, 0, onFailure),
		asm.LoadMem(asm.R0, asm.RFP, scratch, asm.DWord),
	}
}

// function makes an instruction the first of a function. The kernel accepts a loop's body only with such a description.
func function(first asm.Instruction, name string) asm.Instruction {
	prototype := &btf.FuncProto{Return: &btf.Int{Name: "int", Size: 4, Encoding: btf.Signed}}
	return btf.WithFuncMetadata(first.WithSymbol(name), &btf.Func{Name: name, Type: prototype, Linkage: btf.StaticFunc})
}
