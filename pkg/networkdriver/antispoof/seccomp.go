// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package antispoof

import (
	"runtime"
	"slices"

	"github.com/containerd/nri/pkg/api"
	specs "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// indirect are the system calls that can open a socket without showing seccomp its family. Only 32-bit x86 has
// socketcall. They fail as if the kernel lacked them, so that programs use another way.
func indirect() []string { return []string{"io_uring_setup", "socketcall"} }

const actionErrno = string(specs.ActErrno)

func denials() []*api.LinuxSyscall {
	// The kernel ignores the upper half of the argument.
	isXDP := &api.LinuxSeccompArg{Op: string(specs.OpMaskedEqual), Value: 1<<32 - 1, ValueTwo: unix.AF_XDP}
	return []*api.LinuxSyscall{
		{
			Names: []string{"socket"}, Action: actionErrno, ErrnoRet: api.UInt32(uint32(unix.EAFNOSUPPORT)),
			Args: []*api.LinuxSeccompArg{isXDP},
		},
		{Names: indirect(), Action: actionErrno, ErrnoRet: api.UInt32(uint32(unix.ENOSYS))},
	}
}

// unconfined is the policy that allows everything. A policy kills the programs of an architecture that it omits.
func unconfined() *api.LinuxSeccomp {
	architectures := []string{string(specs.ArchX86_64), string(specs.ArchX86), string(specs.ArchX32)}
	if runtime.GOARCH == "arm64" {
		architectures = []string{string(specs.ArchAARCH64), string(specs.ArchARM)}
	}
	return &api.LinuxSeccomp{DefaultAction: string(specs.ActAllow), Architectures: architectures}
}

// permits reports whether a system call can succeed under the action.
func permits(action string) bool {
	return slices.Contains([]specs.LinuxSeccompAction{specs.ActAllow, specs.ActLog, specs.ActTrace, specs.ActNotify},
		specs.LinuxSeccompAction(action))
}

// withoutXDP returns a policy that allows nothing that the given one denies, and no AF_XDP socket. The result of two
// rules that overlap is not defined, so it also narrows the rules that permit these calls.
func withoutXDP(policy *api.LinuxSeccomp) *api.LinuxSeccomp {
	result := &api.LinuxSeccomp{
		DefaultAction: policy.DefaultAction, DefaultErrno: policy.DefaultErrno, Architectures: policy.Architectures,
		Flags: policy.Flags, ListenerPath: policy.ListenerPath, ListenerMetadata: policy.ListenerMetadata,
	}
	deniesAllSockets := false
	for _, rule := range policy.Syscalls {
		hasSocket := slices.Contains(rule.Names, "socket")
		names := slices.DeleteFunc(slices.Clone(rule.Names), func(name string) bool {
			return slices.Contains(indirect(), name) || name == "socket" && permits(rule.Action)
		})
		if len(names) > 0 {
			result.Syscalls = append(result.Syscalls,
				&api.LinuxSyscall{Names: names, Action: rule.Action, ErrnoRet: rule.ErrnoRet, Args: rule.Args})
		}
		if hasSocket && permits(rule.Action) {
			result.Syscalls = append(result.Syscalls, otherFamilies(rule)...)
		}
		deniesAllSockets = deniesAllSockets || hasSocket && !permits(rule.Action) && len(rule.Args) == 0
	}
	if added := denials(); permits(policy.DefaultAction) && !deniesAllSockets {
		result.Syscalls = append(result.Syscalls, added...)
	} else {
		result.Syscalls = append(result.Syscalls, added[1])
	}
	return result
}

// otherFamilies returns one rule for each address family but AF_XDP for which the rule permits a socket.
func otherFamilies(rule *api.LinuxSyscall) (rules []*api.LinuxSyscall) {
	isFamily := func(arg *api.LinuxSeccompArg) bool { return arg.Index == 0 }
	others := slices.DeleteFunc(slices.Clone(rule.Args), isFamily)
	for family := range uint64(unix.AF_MAX) {
		fails := func(arg *api.LinuxSeccompArg) bool { return isFamily(arg) && !holds(arg, family) }
		if family != unix.AF_XDP && !slices.ContainsFunc(rule.Args, fails) {
			rules = append(rules, &api.LinuxSyscall{
				Names: []string{"socket"}, Action: rule.Action, ErrnoRet: rule.ErrnoRet,
				Args: append([]*api.LinuxSeccompArg{{Op: string(specs.OpEqualTo), Value: family}}, others...),
			})
		}
	}
	return rules
}

// holds evaluates a condition for a value of its argument.
func holds(arg *api.LinuxSeccompArg, value uint64) bool {
	return map[specs.LinuxSeccompOperator]bool{
		specs.OpEqualTo: value == arg.Value, specs.OpNotEqual: value != arg.Value,
		specs.OpLessThan: value < arg.Value, specs.OpLessEqual: value <= arg.Value,
		specs.OpGreaterThan: value > arg.Value, specs.OpGreaterEqual: value >= arg.Value,
		specs.OpMaskedEqual: value&arg.Value == arg.ValueTwo,
	}[specs.LinuxSeccompOperator(arg.Op)]
}

// hasDenials reports whether a running container's policy is a result of [withoutXDP].
func hasDenials(policy *api.LinuxSeccomp) bool {
	return slices.ContainsFunc(policy.GetSyscalls(), func(rule *api.LinuxSyscall) bool {
		return rule.Action == actionErrno && slices.Equal(rule.Names, indirect())
	})
}
