// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// TestDown runs again in its own mount and network namespaces, because each case needs a /run that is still empty.
func TestDown(t *testing.T) {
	testenv.Privileged(t)
	const isolated = "NETWORKDRIVER_LAB_TEST_ISOLATED"
	if os.Getenv(isolated) == "" {
		again := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestDown$")
		again.Env = append(os.Environ(), isolated+"=1")
		again.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS | unix.CLONE_NEWNET}
		out, err := again.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	for name, script := range map[string]string{
		"after the first ip netns add": "ip netns add other && ip netns delete $NAME",
		"with a hidden mount":          "mount --make-private /run/netns && mount --rbind /run/netns /run/netns",
		"without mount and link":       "ip link delete $LINK && umount /run/netns/$NAME",
	} {
		t.Run(name, func(t *testing.T) {
			require.NoError(t, unix.Mount("run", "/run", "tmpfs", 0, ""))
			l := &Lab{state: t.TempDir()}
			var err error
			l.network, err = createNetwork(l.state)
			require.NoError(t, err)
			require.NoError(t, l.save())
			env := []string{"NAME=" + l.network.Namespace, "LINK=" + l.network.HostLink}
			require.NoError(t, run(t.Context(), "", env, "sh", "-c", script))
			require.NoError(t, Down(Options{State: l.state}))
			requireNothingLeft(t, l)
		})
	}
}
