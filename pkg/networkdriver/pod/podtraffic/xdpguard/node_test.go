// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package xdpguard

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const (
	roleVariable = "XDPGUARD_TEST_ROLE"
	bpffs        = "/sys/fs/bpf"
	// TestAdviceAndCapabilitiesAreThePublishedOnes compares these two with files that an emulated node lacks.
	removal       = "rm -r /sys/fs/bpf/cilium-network-driver"
	capabilities  = "capabilities: [NET_ADMIN, NET_BROADCAST, NET_RAW, SYS_ADMIN, SYS_PTRACE]"
	capabilitySet = 1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_NET_BROADCAST | 1<<unix.CAP_NET_RAW | 1<<unix.CAP_SYS_ADMIN |
		1<<unix.CAP_SYS_PTRACE
)

// TestMain runs the tests as the first process of a node with its own mounts, whose pins end with the node.
func TestMain(m *testing.M) {
	switch os.Getenv(roleVariable) {
	case "container":
		panic(enterContainer(os.Args[1]))
	case "agent":
		serveAsAgent()
		return
	case "node":
		// The new sysfs hides the machine's BPF file system.
		if err := errors.Join(unix.Mount("proc", "/proc", "proc", 0, ""), unix.Mount("sysfs", "/sys", "sysfs", 0, "")); err != nil {
			panic(err)
		}
	default:
		node := exec.Command("/proc/self/exe", os.Args[1:]...)
		node.Env = append(os.Environ(), roleVariable+"=node")
		node.Stdout = os.Stdout
		node.Stderr = os.Stderr
		node.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNET, Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL,
		}
		if _ = node.Run(); node.ProcessState != nil { // Otherwise, the tests lack their privileges and say so.
			os.Exit(node.ProcessState.ExitCode())
		}
	}
	os.Exit(m.Run())
}

// onNode keeps a test from mounting anything outside the node of [TestMain].
func onNode(t testing.TB) {
	testenv.Privileged(t)
	require.Equal(t, 1, os.Getpid(), "the test has no namespaces of its own")
}

func mountBPFFS(t *testing.T) {
	onNode(t)
	require.NoError(t, unix.Mount("bpffs", bpffs, "bpf", 0, "mode=700"))
	t.Cleanup(func() { require.NoError(t, unix.Unmount(bpffs, unix.MNT_DETACH)) })
}

// serveAsAgent denies the pod for each line with a namespace, sweeps for each empty line, and prints the pod's gap.
func serveAsAgent() {
	g := New(slog.New(slog.DiscardHandler), NodeBPFFS, bpffs)
	g.loader = loaderHere()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println(g.Gap("pod")) {
		if netns := lines.Text(); netns != "" {
			g.Deny("pod", netns)
		} else {
			g.Sweep(func() []kubetypes.UID { return []kubetypes.UID{"pod"} })
		}
	}
}

// enterContainer becomes an agent as the chart's container runs it: with the node's PIDs, a read-only sysfs of its own
// that gets no mount of the node, and only a set of capabilities.
func enterContainer(set string) error {
	runtime.LockOSThread()
	keep, err := strconv.ParseUint(set, 10, 64)
	err = errors.Join(err, unix.Unmount("/sys", unix.MNT_DETACH), unix.Mount("sysfs", "/sys", "sysfs", unix.MS_RDONLY, ""),
		unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), os.Setenv(roleVariable, "agent"))
	for c := range uintptr(unix.CAP_LAST_CAP + 1) {
		if keep&(1<<c) == 0 {
			err = errors.Join(err, unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0))
		}
	}
	if err != nil {
		return err
	}
	return unix.Exec("/proc/self/exe", os.Args[:1], os.Environ())
}

func startAgent(t *testing.T, set uint64) (ask func(line string) string, kill func()) {
	cmd := exec.Command("/proc/self/exe", strconv.FormatUint(set, 10))
	cmd.Env = append(os.Environ(), roleVariable+"=container")
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS}
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	kill = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	t.Cleanup(kill)
	answers := bufio.NewScanner(out)
	return func(line string) string {
		_, err := io.WriteString(in, line+"\n")
		require.NoError(t, err)
		require.True(t, answers.Scan(), "the agent has exited")
		return answers.Text()
	}, kill
}

func TestAdviceAndCapabilitiesAreThePublishedOnes(t *testing.T) {
	for file, line := range map[string]string{
		"Documentation/installation/requirements.md":     removal,
		"install/helm/cilium-network-driver/values.yaml": capabilities,
	} {
		text, err := os.ReadFile("../../../../../" + file)
		require.NoError(t, err)
		require.Contains(t, string(text), line+"\n")
	}
}

const noGap = "<nil>"

func TestFromTheChartsContainer(t *testing.T) {
	onNode(t)
	pod, control := testenv.NetNS(t), testenv.NetNS(t)
	ask, kill := startAgent(t, capabilitySet)
	require.Contains(t, ask(pod), "only while it runs, because it finds no BPF file system")
	require.True(t, isRefused(t, pod))
	require.False(t, isRefused(t, control))

	mountBPFFS(t) // as Cilium does, and as the message advises
	require.Equal(t, noGap, ask(""))
	attached := pinnedProgram(t)
	kill()
	require.True(t, isRefused(t, pod), "while the agent is down")
	require.False(t, isRefused(t, control))

	ask, kill = startAgent(t, capabilitySet&^(1<<unix.CAP_SYS_PTRACE))
	require.Contains(t, ask(pod), "only while it runs", "the node's first process is the only way to the pins")
	kill()
	ask, kill = startAgent(t, capabilitySet)
	require.Equal(t, noGap, ask(pod))
	require.Equal(t, attached, pinnedProgram(t), "the next agent takes the program over")
	kill()

	require.True(t, isRefused(t, pod))
	out, err := exec.Command("sh", "-ec", removal).CombinedOutput()
	require.NoError(t, err, "%s", out)
	requireGone(t, attached)
	require.False(t, isRefused(t, pod))
}
