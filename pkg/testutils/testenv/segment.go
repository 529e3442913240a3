// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package testenv

import (
	"os/exec"
	"strings"
	"testing"
)

// Command returns a command that runs a program in the network namespace at the path. The program is killed when the
// test finishes.
func Command(tb testing.TB, netns string, args ...string) *exec.Cmd {
	return exec.CommandContext(tb.Context(), "nsenter", append([]string{"--net=" + netns}, args...)...)
}

// IP runs commands of ip(8) in the network namespace at the path, and returns their output.
func IP(tb testing.TB, netns string, commands ...string) string {
	tb.Helper()
	cmd := Command(tb, netns, "ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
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
