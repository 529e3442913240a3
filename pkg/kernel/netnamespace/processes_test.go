// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netnamespace

import (
	"fmt"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// A pod runs as a user other than root, and its namespace has been unmounted. The namespace is reachable only through
// the pod's process, which requires CAP_SYS_PTRACE.
func TestNamespaceOfAnotherUsersProcess(t *testing.T) {
	testenv.Privileged(t)
	cmd := exec.CommandContext(t.Context(), "cat")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWNET, Credential: &syscall.Credential{Uid: 65534, Gid: 65534}, Pdeathsig: unix.SIGKILL,
	}
	input, err := cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	// Closing its input makes the process exit. Killing it would require another capability.
	defer func() {
		require.NoError(t, input.Close())
		require.NoError(t, cmd.Wait())
	}()
	var st unix.Stat_t
	path := fmt.Sprintf("/proc/%d/ns/net", cmd.Process.Pid)
	require.NoError(t, unix.Stat(path, &st), "stat the namespace of the process")
	require.Contains(t, all(t, Reachable(t.Context(), idOf(t, "/proc/thread-self/ns/net"))), ID{Dev: st.Dev,
		Ino: st.Ino})
}
