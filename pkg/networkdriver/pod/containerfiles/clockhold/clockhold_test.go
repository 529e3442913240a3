// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package clockhold

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == Option {
		Wait()
		return
	}
	os.Exit(m.Run())
}

func TestClockStaysOpenUntilContainerExits(t *testing.T) {
	root := t.TempDir()
	dir := root + "/class/ptp/ptp3"
	require.NoError(t, os.MkdirAll(dir, 0o755))
	require.NoError(t, os.WriteFile(root+"/ptp3", nil, 0o600))
	isOpen := func() bool { // the kernel grants a write lease only on a file that nobody else has open
		file, err := os.Open(root + "/ptp3")
		if err == nil {
			defer file.Close()
			_, err = unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
		}
		return err != nil
	}
	clock, err := Identify(root, "ptp3")
	require.NoError(t, err)
	clocks, others := Split([]string{"0000:03:00.1=15", clock.String()})
	require.Equal(t, []string{"0000:03:00.1=15"}, others)

	container := exec.CommandContext(t.Context(), "sleep", "600")
	require.NoError(t, container.Start())
	require.False(t, isOpen())
	require.NoError(t, Start(clocks, container.Process.Pid, root, root))
	isClosed := func() bool { return !isOpen() }
	require.Never(t, isClosed, 300*time.Millisecond, 20*time.Millisecond)
	require.NoError(t, container.Process.Kill())
	require.Error(t, container.Wait())
	require.Eventually(t, isClosed, time.Minute, 10*time.Millisecond)

	require.NoError(t, os.Rename(dir, dir+"-removed"))
	require.NoError(t, os.Mkdir(dir, 0o755))
	require.ErrorContains(t, Start(clocks, os.Getpid(), root, root), "ptp3 was recreated")
}
