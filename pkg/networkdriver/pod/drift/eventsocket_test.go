// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drift

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// A node can be a container with a user namespace, as under unprivileged LXC.
func TestOpenInAUserNamespace(t *testing.T) {
	const inside = "NETWORKDRIVER_TEST_IN_USER_NAMESPACE"
	if os.Getenv(inside) != "" {
		socket, err := openEventSocket()
		require.NoError(t, err)
		socket.Close()
		return
	}
	testenv.Privileged(t)
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
	root := []syscall.SysProcIDMap{{Size: 1}}
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET, UidMappings: root, GidMappings: root,
	}
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
}
