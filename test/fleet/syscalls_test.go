// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// syscallNumbers is more than any architecture has.
const syscallNumbers = 1024

// syscallCounter counts the system calls of one process in the kernel. Unlike strace, it hardly slows the process.
type syscallCounter struct {
	tb     testing.TB
	counts *ebpf.Map
}

// countSyscalls counts until the test ends.
func countSyscalls(tb testing.TB, pid int) syscallCounter {
	counts, err := ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.Array, KeySize: 4, ValueSize: 8, MaxEntries: syscallNumbers})
	require.NoError(tb, err)
	var pids unix.Stat_t
	require.NoError(tb, unix.Stat("/proc/self/ns/pid", &pids))
	// The stack has a struct bpf_pidns_info and the map's key. The tracepoint's second argument is the call's number.
	const thread, process, key, number = -8, -4, -12, 8
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.RawTracepoint, Instructions: asm.Instructions{
		asm.LoadMem(asm.R1, asm.R1, number, asm.DWord),
		asm.StoreMem(asm.RFP, key, asm.R1, asm.Word),
		asm.LoadImm(asm.R1, int64(pids.Dev), asm.DWord),
		asm.LoadImm(asm.R2, int64(pids.Ino), asm.DWord),
		asm.Mov.Reg(asm.R3, asm.RFP),
		asm.Add.Imm(asm.R3, thread),
		asm.Mov.Imm(asm.R4, 8),
		asm.FnGetNsCurrentPidTgid.Call(),
		asm.LoadMem(asm.R1, asm.RFP, process, asm.Word),
		asm.JNE.Imm(asm.R1, int32(pid), "end"),
		asm.LoadMapPtr(asm.R1, counts.FD()),
		asm.Mov.Reg(asm.R2, asm.RFP),
		asm.Add.Imm(asm.R2, key),
		asm.FnMapLookupElem.Call(),
		asm.JEq.Imm(asm.R0, 0, "end"),
		asm.Mov.Imm(asm.R1, 1),
		asm.StoreXAdd(asm.R0, asm.R1, asm.DWord),
		asm.Mov.Imm(asm.R0, 0).WithSymbol("end"),
		asm.Return(),
	}})
	require.NoError(tb, err)
	defer program.Close()
	attached, err := link.AttachRawTracepoint(link.RawTracepointOptions{Name: "sys_enter", Program: program})
	require.NoError(tb, err)
	tb.Cleanup(func() {
		_ = attached.Close()
		_ = counts.Close()
	})
	return syscallCounter{tb, counts}
}

// of returns how often the process has made these calls.
func (c syscallCounter) of(numbers ...uint32) (sum float64) {
	for _, number := range numbers {
		var count uint64
		require.NoError(c.tb, c.counts.Lookup(number, &count))
		sum += float64(count)
	}
	return sum
}

// ofWork leaves out the calls with which Go's scheduler waits, wakes and preempts, whose number depends on the machine.
func (c syscallCounter) ofWork() (sum float64) {
	for number := range uint32(syscallNumbers) {
		sum += c.of(number)
	}
	return sum - c.of(unix.SYS_FUTEX, unix.SYS_NANOSLEEP, unix.SYS_EPOLL_PWAIT, unix.SYS_SCHED_YIELD, unix.SYS_GETPID,
		unix.SYS_TGKILL, unix.SYS_RT_SIGRETURN, unix.SYS_MADVISE, unix.SYS_SCHED_GETAFFINITY)
}

// newThreads includes clone3, which a program with cgo uses.
func (c syscallCounter) newThreads() float64 { return c.of(unix.SYS_CLONE, unix.SYS_CLONE3) }
