// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package antispoof

import (
	"slices"
	"testing"

	"github.com/containerd/nri/pkg/api"
	specs "github.com/opencontainers/runtime-spec/specs-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// allows is true if any rule that matches a call permits it, because the result of overlapping rules is not defined.
func allows(policy *api.LinuxSeccomp, call string, args ...uint64) bool {
	matched := false
	for _, rule := range policy.Syscalls {
		fails := func(arg *api.LinuxSeccompArg) bool { return !holds(arg, args[arg.Index]) }
		if slices.Contains(rule.Names, call) && !slices.ContainsFunc(rule.Args, fails) {
			if matched = true; permits(rule.Action) {
				return true
			}
		}
	}
	return !matched && permits(policy.DefaultAction)
}

func TestPolicyLosesOnlyXDP(t *testing.T) {
	rule := func(action specs.LinuxSeccompAction, names []string, args ...specs.LinuxSeccompArg) specs.LinuxSyscall {
		return specs.LinuxSyscall{Names: names, Action: action, Args: args}
	}
	policy := func(otherwise specs.LinuxSeccompAction, rules ...specs.LinuxSyscall) *api.LinuxSeccomp {
		return api.FromOCILinuxSeccomp(&specs.LinuxSeccomp{DefaultAction: otherwise, Syscalls: rules})
	}
	socket, all := []string{"socket"}, []string{"read", "socket", "socketcall", "io_uring_setup"}
	is := func(op specs.LinuxSeccompOperator, index uint, value uint64) specs.LinuxSeccompArg {
		return specs.LinuxSeccompArg{Index: index, Op: op, Value: value}
	}
	for name, before := range map[string]*api.LinuxSeccomp{
		"unconfined": unconfined(),
		"list":       policy(specs.ActErrno, rule(specs.ActAllow, all)),
		"all but one family": policy(specs.ActErrno, rule(specs.ActAllow, all[:1]),
			rule(specs.ActAllow, socket, is(specs.OpNotEqual, 0, unix.AF_VSOCK))),
		"ranges": policy(specs.ActErrno, rule(specs.ActAllow, socket, is(specs.OpLessThan, 0, unix.AF_ALG)),
			rule(specs.ActAllow, socket, is(specs.OpGreaterThan, 0, unix.AF_VSOCK))),
		"second argument": policy(specs.ActKill, rule(specs.ActAllow, socket, is(specs.OpNotEqual, 2, 9))),
		"log":             policy(specs.ActLog, rule(specs.ActAllow, all), rule(specs.ActErrno, []string{"mount"})),
		"list of denials": policy(specs.ActAllow, rule(specs.ActErrno, socket, is(specs.OpEqualTo, 0, unix.AF_XDP))),
	} {
		after := withoutXDP(before)
		assert.True(t, allows(before, "socket", 1<<32|unix.AF_XDP, 0, 0), name)
		for _, protocol := range []uint64{0, 9} {
			assert.False(t, allows(after, "socket", 1<<32|unix.AF_XDP, 0, protocol), name)
			for family := range uint64(unix.AF_MAX) {
				assert.Equal(t, allows(before, "socket", family, 0, protocol) && family != unix.AF_XDP,
					allows(after, "socket", family, 0, protocol), "%s: family %d, protocol %d", name, family, protocol)
			}
		}
		for _, call := range []string{"read", "mount"} {
			assert.Equal(t, allows(before, call), allows(after, call), "%s: %s", name, call)
		}
		assert.False(t, allows(after, "socketcall") || allows(after, "io_uring_setup"), name)
		assert.True(t, hasDenials(after) && !hasDenials(before), name)
	}
}

func TestOnlyKnownPoliciesAreReplaced(t *testing.T) {
	s := types.Sandbox{PodUID: "pod"}
	container := func(policy *api.LinuxSeccomp, profile ...api.SecurityProfile_ProfileType) *api.Container {
		c := &api.Container{Name: "app", Linux: &api.LinuxContainer{SeccompPolicy: policy}}
		for _, kind := range profile {
			c.Linux.SeccompProfile = &api.SecurityProfile{ProfileType: kind}
		}
		return c
	}
	f, open := onSegment(t), container(nil, api.SecurityProfile_UNCONFINED)
	f.apply(true)
	require.True(t, allows(f.Confine(s, open), "mount"))
	strict := container(&api.LinuxSeccomp{DefaultAction: actionErrno}, api.SecurityProfile_UNCONFINED)
	require.False(t, allows(f.Confine(s, strict), "mount"))
	require.Nil(t, f.Confine(types.Sandbox{PodUID: "without devices"}, open))
	for _, reason := range []*bool{&f.exempt, &f.withoutNetRaw, &f.row.Config.Joined.AllowSpoofing} {
		*reason = true
		require.Nil(t, f.Confine(s, open))
		*reason = false
	}
	require.Zero(t, f.changes)

	for _, leaveOpen := range []func(){
		func() { require.Nil(t, f.Confine(s, container(nil))) },
		func() { require.Nil(t, f.Confine(s, container(nil, api.SecurityProfile_RUNTIME_DEFAULT))) },
		func() { f.Found(s, open) },
	} {
		leaveOpen()
		require.True(t, f.outdated())
		require.Equal(t, reasonXDPAllowed, f.apply(false).Reason)
		f.Found(s, container(f.Confine(s, open)))
		require.Empty(t, f.apply(false).Reason)
	}
	require.Equal(t, 6, f.changes)
}
