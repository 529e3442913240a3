// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package testenv

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// Command returns a command that runs a program in the network namespace at the path. The program is killed when the
// test finishes.
func Command(tb testing.TB, netns string, args ...string) *exec.Cmd {
	return exec.CommandContext(tb.Context(), "nsenter", append([]string{"--net=" + netns}, args...)...)
}

var addsIPv6Address = regexp.MustCompile(`(?m)^\s*addr(ess)? (add|replace) \S*:.*$`)

// WithoutDAD makes a script of ip(8) add each IPv6 address with nodad, so that a socket can bind to it at once. Even
// with accept_dad=0, an address is otherwise tentative until the kernel's background work has run, which takes long on
// a busy machine.
func WithoutDAD(script string) string { return addsIPv6Address.ReplaceAllString(script, "$0 nodad") }

// IP runs commands of ip(8) in the network namespace at the path, after [WithoutDAD], and returns their output.
func IP(tb testing.TB, netns string, commands ...string) string {
	tb.Helper()
	cmd := Command(tb, netns, "ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(WithoutDAD(strings.Join(commands, "\n")) + "\n")
	out, err := cmd.CombinedOutput()
	if err != nil {
		tb.Fatalf("ip %q: %v: %s", commands, err, out)
	}
	return string(out)
}

// Segment creates two network namespaces on one L2 segment, and returns their paths. The interface of pod is net1, and
// that of peer is lan. Both are up.
func Segment(tb testing.TB) (pod, peer string) {
	tb.Helper()
	pod, peer = NetNS(tb), NetNS(tb)
	IP(tb, pod, "link add name net1 up type veth peer name lan netns "+peer)
	IP(tb, peer, "link set lan up")
	return pod, peer
}
